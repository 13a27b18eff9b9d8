package rpc

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectinprocess"
	"google.golang.org/protobuf/types/known/emptypb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

func TestErrorsReachTheClientUnchanged(t *testing.T) {
	fromPeer, _ := errors.AsType[*connect.Error](apierror.ToConnect(router.NoQuorumError()))
	for _, test := range []struct {
		err    error
		text   string
		reason v1.ErrorReason
	}{
		{err: errors.New("plain"), text: "unknown: plain"},
		{err: context.Canceled, text: "canceled: context canceled"},
		{err: context.DeadlineExceeded, text: "deadline_exceeded: context deadline exceeded"},
		{err: fromPeer.WithRemote(), text: fromPeer.Error(), reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM},
	} {
		spec := connect.Spec{Procedure: "/test.Service/Fail"}
		server := connect.NewServer(errorInterceptor(slog.New(slog.DiscardHandler)))
		server.Register(connect.Method{Spec: spec, Handler: func(context.Context, connect.Spec, connect.ServerStream) error { return test.err }})
		err := connect.NewClient(connectinprocess.New(server)).CallUnary(t.Context(), spec, &emptypb.Empty{}, &emptypb.Empty{})
		if err == nil || err.Error() != test.text || apierror.Detail(err).GetReason() != test.reason {
			t.Errorf("got %v with %v, want %q with %v", err, apierror.Detail(err), test.text, test.reason)
		}
	}
}

func TestServicesAnswerInProcess(t *testing.T) {
	client := connect.NewClient(connectinprocess.New(New(testConfig(panickingNode{})).apiServer()))
	_, err := holdfastv1connect.NewLockServiceClient(client).Acquire(t.Context(), &v1.AcquireRequest{})
	if connect.CodeOf(err) != connect.CodeInvalidArgument || apierror.Detail(err).GetField() != "name" {
		t.Errorf("got %v, want the name to be rejected", err)
	}
}
