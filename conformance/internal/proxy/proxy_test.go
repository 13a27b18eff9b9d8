package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// fakeNode is a server that counts Execute calls.
type fakeNode struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	calls atomic.Int64
	url   string
}

func (n *fakeNode) Release(context.Context, *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
	notLeader := connect.NewError(connect.CodeUnavailable, "not the leader")
	detail, err := connectproto.NewErrorDetail(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: n.url})
	notLeader = notLeader.WithDetail(detail)
	return nil, cmp.Or(err, error(notLeader))
}

func (n *fakeNode) Execute(_ context.Context, r *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	n.calls.Add(1)
	out := &v1.ExecuteResponse{Cluster: &v1.ClusterRef{Leader: n.url}}
	for range r.GetOperations() {
		out.Results = append(out.Results, &v1.OperationResult{Result: &v1.OperationResult_Acquire{
			Acquire: &v1.AcquireResponse{Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: &v1.Grant{Token: 7}}}})
	}
	return out, nil
}

func (n *fakeNode) WatchLocks(_ context.Context, _ *v1.WatchLocksRequest, s holdfastv1connect.LockServiceWatchLocksServerStream) error {
	for _, k := range []v1.LockEventKind{v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, v1.LockEventKind_LOCK_EVENT_KIND_GRANTED} {
		if err := s.Send(&v1.WatchLocksResponse{Kind: k}); err != nil {
			return err
		}
	}
	return nil
}

// protocols lists the wire formats that an SDK may use.
var protocols = map[string][]connecthttp.Option{
	"connect": nil, "connect json": {connecthttp.WithProtoJSON()}, "grpc": {connecthttp.WithGRPC()}, "grpc-web": {connecthttp.WithGRPCWeb()},
	"gzip": {connecthttp.WithSendGzip()},
}

func setup(t *testing.T, options []connecthttp.Option) (*fakeNode, *Link, holdfastv1connect.LockServiceClient) {
	t.Helper()
	n := &fakeNode{}
	services, handler := connect.NewServer(), http.NewServeMux()
	holdfastv1connect.RegisterLockServiceHandler(services, n)
	connecthttp.Mount(handler, services)
	serverProtocols := &http.Protocols{}
	serverProtocols.SetHTTP1(true)
	serverProtocols.SetUnencryptedHTTP2(true)
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = serverProtocols
	server.Start()
	t.Cleanup(server.Close)
	n.url = server.URL
	l, err := NewLink(map[string]string{"n1": server.URL}, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	h2 := &http.Protocols{}
	h2.SetUnencryptedHTTP2(true)
	httpClient := &http.Client{Transport: &http.Transport{Protocols: h2}}
	return n, l, holdfastv1connect.NewLockServiceClient(connect.NewClient(connecthttp.NewTransport(httpClient, l.URL("n1"), options...)))
}

func acquire() *v1.ExecuteRequest {
	return &v1.ExecuteRequest{SessionId: 4, Operations: []*v1.Operation{{Operation: &v1.Operation_Acquire{
		Acquire: &v1.AcquireRequest{Name: "orders/42", RequestId: 9}}}}}
}

func TestForwardsAndTracesEveryProtocol(t *testing.T) {
	for name, options := range protocols {
		t.Run(name, func(t *testing.T) {
			_, l, c := setup(t, options)
			resp, err := c.Execute(t.Context(), acquire())
			if err != nil {
				t.Fatal(err)
			}
			if resp.GetCluster().GetLeader() != l.URL("n1") {
				t.Errorf("leader address = %s, want the proxy's address", resp.GetCluster().GetLeader())
			}
			call := l.Calls()[0]
			if call.Ops[0].String() != "acquire orders/42 (request 9)" || call.Session != 4 || call.Response != "GRANTED #7" {
				t.Errorf("unexpected trace record: %+v", call)
			}
			stream, err := c.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
			if err != nil {
				t.Fatal(err)
			}
			events := 0
			_, end := stream.Receive()
			for ; end == nil; _, end = stream.Receive() {
				events++
			}
			if err := stream.Close(); err != nil || !errors.Is(end, io.EOF) || events != 2 {
				t.Errorf("got %d events, want 2 (stream error: %v, close error: %v)", events, end, err)
			}
		})
	}
}

func TestUnaryFaults(t *testing.T) {
	for name, options := range protocols {
		for _, c := range []struct {
			rule    Rule
			arrived int64
			fails   connect.Code // 0 means success
		}{
			{Rule{Op: "acquire", Action: "drop-request", Times: 1}, 0, connect.CodeUnavailable},
			{Rule{Op: "acquire", Action: "drop-response", Times: 1}, 1, connect.CodeUnavailable},
			{Rule{Op: "acquire", Action: "duplicate", Times: 1}, 2, 0},
			{Rule{Op: "release", Action: "drop-request", Times: 1}, 1, 0},
			{Rule{Op: "any", Action: "error", Reason: "NO_QUORUM", Times: 1}, 0, connect.CodeUnavailable},
			{Rule{Op: "acquire", Action: "drop-request", Skip: 1, Times: 1}, 1, 0},
		} {
			t.Run(name+"/"+c.rule.Action, func(t *testing.T) {
				n, l, client := setup(t, options)
				l.Add(c.rule)
				_, err := client.Execute(t.Context(), acquire())
				if n.calls.Load() != c.arrived || (err != nil) != (c.fails != 0) {
					t.Fatalf("unexpected outcome: server received %d calls, client got error %v", n.calls.Load(), err)
				}
				if c.rule.Skip > 0 {
					return
				}
				if _, err := client.Execute(t.Context(), acquire()); err != nil {
					t.Errorf("call after the rule was used up: %v", err)
				}
			})
		}
	}
}

func TestInjectedErrorHasDetails(t *testing.T) {
	for name, options := range protocols {
		_, l, client := setup(t, options)
		l.Add(Rule{Op: "acquire", Action: "error", Reason: "NOT_LEADER", Leader: "n1", Times: 1})
		_, err := client.Execute(t.Context(), acquire())
		assertRedirect(t, name, err, l.URL("n1"))
	}
}

// The address in a real NOT_LEADER error must be rewritten, or the client would bypass the proxy.
func TestNotLeaderAddressIsRewritten(t *testing.T) {
	for name, options := range protocols {
		_, l, client := setup(t, options)
		_, err := client.Release(t.Context(), &v1.ReleaseRequest{})
		assertRedirect(t, name, err, l.URL("n1"))
	}
}

func assertRedirect(t *testing.T, protocol string, err error, url string) {
	t.Helper()
	var e *connect.Error
	if !errors.As(err, &e) || len(e.Details()) != 1 {
		t.Fatalf("%s: got %v, want an error with one detail", protocol, err)
	}
	detail, err := connectproto.UnmarshalErrorDetail(e.Details()[0])
	if msg, ok := detail.(*v1.Error); err != nil || !ok || msg.GetReason() != v1.ErrorReason_ERROR_REASON_NOT_LEADER ||
		msg.GetLeader() != url {
		t.Errorf("%s: detail = %v, %v; want NOT_LEADER with the proxy's address", protocol, detail, err)
	}
}

func TestStreamFaults(t *testing.T) {
	const delay = 100 * time.Millisecond
	_, l, client := setup(t, nil)
	watch := func() error {
		stream, err := client.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
		if err != nil {
			return err
		}
		_, err = stream.Receive()
		return errors.Join(err, stream.Close())
	}
	l.Add(Rule{Op: "watch", Action: "drop-response", Times: 1})
	if watch() == nil {
		t.Error("stream was not dropped")
	}
	l.Add(Rule{Op: "watch", Action: "delay-response", Delay: delay, Times: 1})
	start := time.Now()
	if err := watch(); err != nil || time.Since(start) < delay {
		t.Errorf("stream started after %v with error %v, want a delayed success", time.Since(start), err)
	}
}

func TestFreezeBlocksCallsUntilHeal(t *testing.T) {
	n, l, client := setup(t, nil)
	l.Freeze(nil)
	done := make(chan error)
	go func() {
		_, err := client.Execute(t.Context(), acquire())
		done <- err
	}()
	select {
	case err := <-done:
		t.Fatalf("call completed on a frozen link: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	if n.calls.Load() != 0 {
		t.Error("server received a call over a frozen link")
	}
	l.Heal()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestFreezeStreamsAllowsUnaryCalls(t *testing.T) {
	for name, options := range protocols {
		t.Run(name, func(t *testing.T) {
			_, l, client := setup(t, options)
			l.FreezeStreams(nil)
			received := make(chan bool)
			go func() {
				stream, err := client.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
				if err == nil {
					_, err = stream.Receive()
				}
				received <- err == nil
			}()
			if _, err := client.Execute(t.Context(), acquire()); err != nil {
				t.Error(err)
			}
			select {
			case <-received:
				t.Fatal("frozen stream delivered a message")
			case <-time.After(50 * time.Millisecond):
			}
			l.Heal()
			if !<-received {
				t.Error("stream did not resume after Heal")
			}
		})
	}
}

func TestCutFailsCallsUntilHeal(t *testing.T) {
	_, l, client := setup(t, nil)
	if _, err := client.Execute(t.Context(), acquire()); err != nil {
		t.Fatal(err)
	}
	l.Cut([]string{"n1"})
	if _, err := client.Execute(t.Context(), acquire()); err == nil {
		t.Error("call succeeded on a cut link")
	}
	l.Heal()
	if _, err := client.Execute(t.Context(), acquire()); err != nil {
		t.Errorf("call after Heal: %v", err)
	}
}

// A runaway client must not exhaust the runner's memory.
func TestTraceIsBounded(t *testing.T) {
	l := &Link{}
	for range maxTracedCalls {
		l.begin(&Call{Ops: []Op{{Kind: "read"}}})
	}
	if l.Overflowed() || len(l.Calls()) != maxTracedCalls {
		t.Errorf("at the limit: %d calls traced, overflowed = %t", len(l.Calls()), l.Overflowed())
	}
	l.begin(&Call{})
	if !l.Overflowed() || len(l.Calls()) != maxTracedCalls {
		t.Errorf("above the limit: %d calls traced, overflowed = %t", len(l.Calls()), l.Overflowed())
	}
	ep, c := &endpoint{link: l}, &Call{}
	for range 10_000 {
		ep.recordEvent(c, &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED})
	}
	if len(c.Response) > maxSummaryBytes+100 {
		t.Errorf("stream summary grew to %d bytes", len(c.Response))
	}
	if _, err := readFrame(strings.NewReader("\x00\xff\xff\xff\xff")); err == nil || !strings.Contains(err.Error(), "bytes") {
		t.Errorf("oversized message: got %v, want a size error", err)
	}
}
