package controls

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// holdTTL is the longest TTL (HF-2.1). Only real time counts toward it, because the session is connected.
const holdTTL = 24 * time.Hour

// ownClient calls this node. It keeps no idle connections, which would outlive the node.
var ownClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// hold acquires a lock without waiting, in a session of its own, and returns the ID of that session.
func hold(ctx context.Context, node string, query url.Values) (string, error) {
	name, mode := query.Get("name"), v1.Mode_MODE_EXCLUSIVE
	if query.Get("shared") == "true" {
		mode = v1.Mode_MODE_SHARED
	}
	opened, err := holdfastv1connect.NewSessionServiceClient(rpcclient.New(ownClient, node)).OpenSession(ctx,
		&v1.OpenSessionRequest{Namespace: query.Get("namespace"), Ttl: durationpb.New(holdTTL), Metadata: "test server"})
	if err != nil {
		return "", fmt.Errorf("cannot hold %.128q: %w", name, err)
	}
	session := strconv.FormatUint(opened.GetSessionId(), 10)
	acquired, err := holdfastv1connect.NewLockServiceClient(rpcclient.New(ownClient, node)).Acquire(ctx,
		&v1.AcquireRequest{SessionId: opened.GetSessionId(), RequestId: 1, Name: name, Mode: mode})
	if err == nil && acquired.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		err = fmt.Errorf("it is not free (%s)", acquired.GetOutcome())
	}
	if err != nil {
		_ = release(context.WithoutCancel(ctx), node, session) // on failure, the session expires
		return "", fmt.Errorf("cannot hold %.128q: %w", name, err)
	}
	return session, nil
}

// release closes a session that hold has opened. It succeeds if the session has already ended.
func release(ctx context.Context, node, session string) error {
	id, err := strconv.ParseUint(session, 10, 64)
	if err != nil {
		return fmt.Errorf("invalid session ID %.64q", session)
	}
	_, err = holdfastv1connect.NewSessionServiceClient(rpcclient.New(ownClient, node)).CloseSession(ctx,
		&v1.CloseSessionRequest{SessionId: id})
	if reason := apierror.Detail(err).GetReason(); reason == apierror.SessionExpired || reason == apierror.SessionNotFound {
		return nil
	}
	return err
}
