package router

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newTestRouter returns the router of node "n1".
func newTestRouter(node *rpctest.Node) *Router {
	open := guard.New(guard.Config{})
	return New(Config{
		NodeID: "n1", Node: node, Proposer: node, Peers: node,
		Observer: rpctest.NopObserver{},
		Logger:   slog.New(slog.DiscardHandler),
		Guard:    open,
		Limits:   ratelimit.New(open.Policy, node.View),
		Budget:   admission.NewBudget(0),
		Cluster:  func() (string, uint32) { return "c", 0 },
		View:     node.View,
	})
}

func renewSessionCall(session uint64) *peerv1.Call {
	return &peerv1.Call{Call: &peerv1.Call_RenewSession{RenewSession: &v1.RenewSessionRequest{SessionId: session}}}
}

func releaseCall(request uint64) *peerv1.Call {
	return &peerv1.Call{Call: &peerv1.Call_Operation{Operation: &v1.Operation{
		Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{GrantId: 1, SessionId: 1, RequestId: request}},
	}}}
}

func executeCall(session uint64, operations []*v1.Operation) *peerv1.Call {
	return &peerv1.Call{Call: &peerv1.Call_Execute{Execute: &v1.ExecuteRequest{
		SessionId: session, Operations: operations,
	}}}
}

// successReplies returns a successful release result for each forwarded call.
func successReplies(req *peerv1.ForwardRequest) *peerv1.ForwardResponse {
	resp := &peerv1.ForwardResponse{}
	for range req.GetCalls() {
		resp.Replies = append(resp.Replies, &peerv1.Reply{Reply: &peerv1.Reply_Operation{
			Operation: &v1.OperationResult{Result: &v1.OperationResult_Release{Release: &v1.ReleaseResponse{}}},
		}})
	}
	return resp
}

// timedRequest makes a request and returns its error reason (0 on success) and its duration.
type timedRequest func(*testing.T) (v1.ErrorReason, time.Duration)

// newLeaderlessNode returns a node without a leader, and one request of each kind that needs one.
func newLeaderlessNode() (*rpctest.Node, map[string]timedRequest) {
	node := &rpctest.Node{}
	node.OnForward = func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
		return successReplies(req), nil
	}
	router := newTestRouter(node)
	timed := func(send func(context.Context) *v1.Error) timedRequest {
		return func(t *testing.T) (v1.ErrorReason, time.Duration) {
			start := time.Now()
			err := send(t.Context())
			return err.GetReason(), time.Since(start)
		}
	}
	return node, map[string]timedRequest{
		"command": timed(func(ctx context.Context) *v1.Error {
			_, err := router.RouteToLeader(ctx, releaseCall(1))
			return err
		}),
		"wait": timed(func(ctx context.Context) *v1.Error {
			_, err := router.await(ctx, nil, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a"}}})
			return err
		}),
		"read": timed(func(ctx context.Context) *v1.Error {
			return router.WaitLinearizable(ctx)
		}),
		"membership change": timed(func(ctx context.Context) *v1.Error {
			_, err := router.RouteMembershipChange(ctx, &peerv1.AdminRequest{Call: &peerv1.AdminRequest_TransferLeadership{}})
			return err
		}),
	}
}

// HF-10.2: a request resumes as soon as a leader is elected, and fails with NO_QUORUM if that takes
// more than 2s.
func TestRequestsWaitForElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, requests := newLeaderlessNode()
		for name, send := range requests {
			node.SetLeader("")
			time.AfterFunc(1500*time.Millisecond, func() { node.SetLeader("n2") })
			if got, elapsed := send(t); got != 0 || elapsed != 1500*time.Millisecond {
				t.Errorf("%s: got %v after %v", name, got, elapsed)
			}
			node.SetLeader("")
			if got, elapsed := send(t); got != apierror.NoQuorum ||
				elapsed < RequestTimeout-maxBackoff || elapsed > RequestTimeout {
				t.Errorf("%s: got %v after %v", name, got, elapsed)
			}
		}
	})
}

// HF-10.2: the 2s are counted from the loss of the leader, not per request. After that, requests
// fail immediately until a leader is elected.
func TestRequestsFailFastWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, requests := newLeaderlessNode()
		for name, send := range requests {
			node.SetLeader("")
			time.Sleep(1500 * time.Millisecond)
			for _, limit := range []time.Duration{500 * time.Millisecond, maxBackoff, maxBackoff} {
				if got, elapsed := send(t); got != apierror.NoQuorum || elapsed > limit {
					t.Errorf("%s: got %v after %v, want NO_QUORUM within %v", name, got, elapsed, limit)
				}
			}
			time.Sleep(time.Hour)
			if got, elapsed := send(t); got != apierror.NoQuorum || elapsed != 0 {
				t.Errorf("%s: an hour later: got %v after %v", name, got, elapsed)
			}
			node.SetLeader("n2")
			if got, elapsed := send(t); got != 0 || elapsed != 0 {
				t.Errorf("%s: with a leader: got %v after %v", name, got, elapsed)
			}
			node.SetLeader("") // The timeout restarts for each election.
			time.AfterFunc(time.Second, func() { node.SetLeader("n3") })
			if got, elapsed := send(t); got != 0 || elapsed != time.Second {
				t.Errorf("%s: another election: got %v after %v", name, got, elapsed)
			}
		}
	})
}

// A request that reaches a newly elected leader waits until that leader accepts proposals.
func TestForwardedRequestWaitsUntilLeaderIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		router := newTestRouter(node)
		node.SetLeader(router.NodeID)
		responses := make(chan *peerv1.AdminResponse, 1)
		go func() { responses <- router.ServeMembershipChange(t.Context(), &peerv1.AdminRequest{}) }()
		synctest.Wait()
		if len(responses) > 0 {
			t.Fatalf("got %v before the leader was ready", <-responses)
		}
		node.Leading.Store(true)
		node.Notify()
		if resp := <-responses; resp.GetError().GetReason() != apierror.InvalidArgument {
			t.Errorf("on the leader: got %v, want INVALID_ARGUMENT for the empty request", resp)
		}
		node.Leading.Store(false)
		node.SetLeader("n2")
		resp := router.ServeMembershipChange(t.Context(), &peerv1.AdminRequest{})
		if resp.GetError().GetReason() != apierror.NotLeader {
			t.Errorf("on a follower: got %v, want NOT_LEADER", resp)
		}
	})
}

// HF-14.6
func TestDenialsMentionOmittedGroups(t *testing.T) {
	for _, omitted := range []bool{false, true} {
		denial := func() *v1.Error { return &v1.Error{Reason: apierror.PermissionDenied, Message: "denied"} }
		call, single, batched := denial(), denial(), denial()
		ctx := auth.NewContext(t.Context(), &auth.Identity{Principal: "oidc:corp:ann", GroupsOmitted: omitted})
		explainDenials(ctx, &peerv1.Reply{Reply: &peerv1.Reply_Error{Error: call}})
		explainDenials(ctx, &peerv1.Reply{Reply: &peerv1.Reply_Operation{Operation: &v1.OperationResult{Result: &v1.OperationResult_Error{Error: single}}}})
		explainDenials(ctx, &peerv1.Reply{Reply: &peerv1.Reply_Execute{Execute: &v1.ExecuteResponse{
			Results: []*v1.OperationResult{{}, {Result: &v1.OperationResult_Error{Error: batched}}}}}})
		for _, err := range []*v1.Error{call, single, batched, guard.New(guard.Config{}).Deny(ctx, guard.Requirement{}, "denied")} {
			if strings.Contains(err.GetMessage(), "_claim_names") != omitted {
				t.Errorf("with GroupsOmitted %v: got %q", omitted, err.GetMessage())
			}
		}
	}
}
