package scenario

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// Protocol is a way to call the API without an SDK.
type Protocol struct {
	Name    string
	http2   bool
	options []connecthttp.Option
}

// Protocols lists the protocols of Unary.
var Protocols = []Protocol{
	{Name: "JSON over HTTP/1.1", options: []connecthttp.Option{connecthttp.WithProtoJSON()}},
	{Name: "Connect over HTTP/1.1"},
	{Name: "Connect over HTTP/2", http2: true},
	{Name: "gRPC", http2: true, options: []connecthttp.Option{connecthttp.WithGRPC()}},
}

func (p Protocol) String() string { return p.Name }

// unaryTTL outlasts a run, so that the sessions need no renewals.
const unaryTTL = time.Hour

// Unary sends each operation to a plaintext URL as a separate RPC, which bypasses the SDK's batching.
// Each caller has its own session and its own lock.
func Unary(ctx context.Context, url string, protocol Protocol, callers int) (Scenario, error) {
	transport := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true, MaxIdleConnsPerHost: callers}
	transport.Protocols.SetHTTP1(!protocol.http2)
	transport.Protocols.SetUnencryptedHTTP2(protocol.http2)
	client := &http.Client{Transport: transport}
	options := append([]connecthttp.Option{connecthttp.WithCompressors()}, protocol.options...)
	rpc := connect.NewClient(connecthttp.NewTransport(client, url, options...))
	sessions := holdfastv1connect.NewSessionServiceClient(rpc)
	locks := holdfastv1connect.NewLockServiceClient(rpc)

	s := Scenario{Callers: make([]load.Acquire, callers), Finish: func(context.Context, results.Values) error {
		transport.CloseIdleConnections()
		return nil
	}}
	err := load.Each(callers, func(i int) error {
		res, err := sessions.OpenSession(ctx, &v1.OpenSessionRequest{Ttl: durationpb.New(unaryTTL)})
		s.Callers[i] = (&unarySession{locks: locks, id: res.GetSessionId(), name: fmt.Sprintf("%s/%d", root, i)}).acquire
		return err
	})
	return s, err
}

// unarySession has one call in flight at a time, so each request can acknowledge all earlier ones.
type unarySession struct {
	locks   holdfastv1connect.LockServiceClient
	id      uint64
	request uint64
	name    string
	tokens  tokenChecker
}

func (s *unarySession) acquire(ctx context.Context, _ string) (load.Release, error) {
	s.request++
	res, err := s.locks.Acquire(ctx, &v1.AcquireRequest{Name: s.name, SessionId: s.id, RequestId: s.request, Acked: s.request - 1})
	if err != nil {
		return nil, err
	}
	if res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		return nil, fmt.Errorf("%s: %s", s.name, res.GetOutcome())
	}
	return func(ctx context.Context) error {
		s.request++
		_, err := s.locks.Release(ctx, &v1.ReleaseRequest{GrantId: res.GetGrant().GetId(), SessionId: s.id, RequestId: s.request, Acked: s.request - 1})
		return err
	}, s.tokens.granted(s.name, res.GetGrant().GetToken())
}
