package proxy

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// node is a server that counts what arrives.
type node struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	calls atomic.Int64
	url   string
}

func (n *node) Release(context.Context, *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
	refusal := connect.NewError(connect.CodeUnavailable, errors.New("this node does not lead"))
	detail, err := connect.NewErrorDetail(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: n.url})
	refusal.AddDetail(detail)
	return nil, cmp.Or(err, error(refusal))
}

func (n *node) Execute(_ context.Context, r *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	n.calls.Add(1)
	out := &v1.ExecuteResponse{Cluster: &v1.ClusterRef{Leader: n.url}}
	for range r.GetOperations() {
		out.Results = append(out.Results, &v1.OperationResult{Result: &v1.OperationResult_Acquire{
			Acquire: &v1.AcquireResponse{Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: &v1.Grant{Token: 7}}}})
	}
	return out, nil
}

func (n *node) WatchLocks(_ context.Context, _ *v1.WatchLocksRequest, s *connect.ServerStream[v1.WatchLocksResponse]) error {
	for _, k := range []v1.LockEventKind{v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, v1.LockEventKind_LOCK_EVENT_KIND_GRANTED} {
		if err := s.Send(&v1.WatchLocksResponse{Kind: k}); err != nil {
			return err
		}
	}
	return nil
}

// protocols are the ways in which SDKs talk.
var protocols = map[string][]connect.ClientOption{
	"connect": nil, "connect json": {connect.WithProtoJSON()}, "grpc": {connect.WithGRPC()}, "grpc-web": {connect.WithGRPCWeb()},
	"gzip": {connect.WithSendGzip()},
}

func setup(t *testing.T, options []connect.ClientOption) (*node, *Link, holdfastv1connect.LockServiceClient) {
	t.Helper()
	n := &node{}
	_, handler := holdfastv1connect.NewLockServiceHandler(n)
	both := &http.Protocols{}
	both.SetHTTP1(true)
	both.SetUnencryptedHTTP2(true)
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = both
	server.Start()
	t.Cleanup(server.Close)
	n.url = server.URL
	l, err := NewLink(map[string]string{"n1": server.URL}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	h2 := &http.Protocols{}
	h2.SetUnencryptedHTTP2(true)
	through := &http.Client{Transport: &http.Transport{Protocols: h2}}
	return n, l, holdfastv1connect.NewLockServiceClient(through, l.URL("n1"), options...)
}

func acquire() *v1.ExecuteRequest {
	return &v1.ExecuteRequest{SessionId: 4, Operations: []*v1.Operation{{Operation: &v1.Operation_Acquire{
		Acquire: &v1.AcquireRequest{Name: "orders/42", RequestId: 9}}}}}
}

func TestCallsPassInEveryProtocolAndAreUnderstood(t *testing.T) {
	for name, options := range protocols {
		t.Run(name, func(t *testing.T) {
			_, l, c := setup(t, options)
			answer, err := c.Execute(t.Context(), acquire())
			if err != nil {
				t.Fatal(err)
			}
			if answer.GetCluster().GetLeader() != l.URL("n1") {
				t.Errorf("the leader's address is %s, not that of its front", answer.GetCluster().GetLeader())
			}
			call := l.Calls()[0]
			if call.Ops[0].String() != "acquire orders/42 (request 9)" || call.Session != 4 || call.Answer != "GRANTED #7" {
				t.Errorf("%+v", call)
			}
			stream, err := c.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
			if err != nil {
				t.Fatal(err)
			}
			events := 0
			for stream.Receive() {
				events++
			}
			if err := stream.Close(); err != nil || stream.Err() != nil || events != 2 {
				t.Errorf("%d events, %v, %v", events, stream.Err(), err)
			}
		})
	}
}

func TestHarmToCalls(t *testing.T) {
	for name, options := range protocols {
		for _, c := range []struct {
			rule    Rule
			arrived int64
			fails   connect.Code // 0: it does not
		}{
			{Rule{Op: "acquire", Action: "lose-request", Times: 1}, 0, connect.CodeUnavailable},
			{Rule{Op: "acquire", Action: "lose-reply", Times: 1}, 1, connect.CodeUnavailable},
			{Rule{Op: "acquire", Action: "twice", Times: 1}, 2, 0},
			{Rule{Op: "release", Action: "lose-request", Times: 1}, 1, 0},
			{Rule{Op: "any", Action: "answer", Reason: "NO_QUORUM", Times: 1}, 0, connect.CodeUnavailable},
			{Rule{Op: "acquire", Action: "lose-request", Skip: 1, Times: 1}, 1, 0},
		} {
			t.Run(name+"/"+c.rule.Action, func(t *testing.T) {
				n, l, client := setup(t, options)
				l.Add(c.rule)
				_, err := client.Execute(t.Context(), acquire())
				if n.calls.Load() != c.arrived || (err != nil) != (c.fails != 0) {
					t.Fatalf("%d arrived, %v", n.calls.Load(), err)
				}
				if c.rule.Skip > 0 {
					return
				}
				if _, err := client.Execute(t.Context(), acquire()); err != nil {
					t.Errorf("the next call: %v", err)
				}
			})
		}
	}
}

func TestARefusalCarriesItsReason(t *testing.T) {
	for name, options := range protocols {
		_, l, client := setup(t, options)
		l.Add(Rule{Op: "acquire", Action: "answer", Reason: "NOT_LEADER", Leader: "n1", Times: 1})
		_, err := client.Execute(t.Context(), acquire())
		wantSentTo(t, name, err, l.URL("n1"))
	}
}

// A node that had just ceased to lead told the address of the next one, where no case could harm or see a call.
func TestANodeSendsNobodyPastTheProxy(t *testing.T) {
	for name, options := range protocols {
		_, l, client := setup(t, options)
		_, err := client.Release(t.Context(), &v1.ReleaseRequest{})
		wantSentTo(t, name, err, l.URL("n1"))
	}
}

func wantSentTo(t *testing.T, protocol string, err error, url string) {
	t.Helper()
	var e *connect.Error
	if !errors.As(err, &e) || len(e.Details()) != 1 {
		t.Fatalf("%s: %v", protocol, err)
	}
	detail, err := e.Details()[0].Value()
	if told, ok := detail.(*v1.Error); err != nil || !ok || told.GetReason() != v1.ErrorReason_ERROR_REASON_NOT_LEADER ||
		told.GetLeader() != url {
		t.Errorf("%s: %v %v", protocol, detail, err)
	}
}

// These rules counted as applied, and the stream went on as if there were none.
func TestHarmToStreams(t *testing.T) {
	const delay = 100 * time.Millisecond
	_, l, client := setup(t, nil)
	watch := func() error {
		stream, err := client.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
		if err != nil {
			return err
		}
		stream.Receive()
		return errors.Join(stream.Err(), stream.Close())
	}
	l.Add(Rule{Op: "watch", Action: "lose-reply", Times: 1})
	if watch() == nil {
		t.Error("the stream was not lost")
	}
	l.Add(Rule{Op: "watch", Action: "late", Delay: delay, Times: 1})
	began := time.Now()
	if err := watch(); err != nil || time.Since(began) < delay {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}

func TestWhatIsFrozenGoesOnAfterwards(t *testing.T) {
	n, l, client := setup(t, nil)
	l.Freeze(nil)
	done := make(chan error)
	go func() {
		_, err := client.Execute(t.Context(), acquire())
		done <- err
	}()
	select {
	case err := <-done:
		t.Fatalf("it got through: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	if n.calls.Load() != 0 {
		t.Error("it arrived")
	}
	l.Heal()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestAFrozenStreamTellsNothingWhileCallsPass(t *testing.T) {
	for name, options := range protocols {
		t.Run(name, func(t *testing.T) {
			_, l, client := setup(t, options)
			l.FreezeStreams(nil)
			told := make(chan bool)
			go func() {
				stream, err := client.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
				told <- err == nil && stream.Receive()
			}()
			if _, err := client.Execute(t.Context(), acquire()); err != nil {
				t.Error(err)
			}
			select {
			case <-told:
				t.Fatal("it told something")
			case <-time.After(50 * time.Millisecond):
			}
			l.Heal()
			if !<-told {
				t.Error("it tells nothing afterwards")
			}
		})
	}
}

func TestWhatIsCutFailsAtOnce(t *testing.T) {
	_, l, client := setup(t, nil)
	if _, err := client.Execute(t.Context(), acquire()); err != nil {
		t.Fatal(err)
	}
	l.Cut([]string{"n1"})
	if _, err := client.Execute(t.Context(), acquire()); err == nil {
		t.Error("it got through while cut")
	}
	l.Heal()
	if _, err := client.Execute(t.Context(), acquire()); err != nil {
		t.Errorf("healed: %v", err)
	}
}

func TestEveryReasonThatAServerGivesIsKnown(t *testing.T) {
	for name := range v1.ErrorReason_value {
		reason := strings.TrimPrefix(name, "ERROR_REASON_")
		switch reason {
		case "UNSPECIFIED", "NOT_HOLDER", "CONVERSION_WAITING", "INVALID_NAME", "INVALID_MODE", "INVALID_TTL", "INVALID_ARGUMENT":
			continue // real servers give these for good reason
		}
		if !Known(reason) {
			t.Errorf("%s cannot be answered", reason)
		}
	}
}

// A client that calls without end must not take the machine's memory: the trace is bounded, and says so.
func TestTheTraceIsBounded(t *testing.T) {
	l := &Link{}
	for range callsMost {
		l.begin(&Call{Ops: []Op{{Kind: "read"}}})
	}
	if l.Wild() || len(l.Calls()) != callsMost {
		t.Errorf("%d calls, wild %t", len(l.Calls()), l.Wild())
	}
	l.begin(&Call{})
	if !l.Wild() || len(l.Calls()) != callsMost {
		t.Errorf("one more: %d calls, wild %t", len(l.Calls()), l.Wild())
	}
	f, c := &Front{link: l}, &Call{}
	for range 10_000 {
		f.noteEvent(c, &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED})
	}
	if len(c.Answer) > answerMost+100 {
		t.Errorf("%d bytes of one stream's answers", len(c.Answer))
	}
	if _, err := readFrame(strings.NewReader("\x00\xff\xff\xff\xff")); err == nil || !strings.Contains(err.Error(), "bytes") {
		t.Errorf("a message without end: %v", err)
	}
}
