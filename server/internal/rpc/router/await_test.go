package router

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// If the connection to the leader breaks, the follower retries with the same nonce and cancels
// nothing.
func TestAwaitRetriesAfterBrokenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.SetLeader("n2")
		cleanup := recordCleanup(node)
		var nonces []string
		node.OnAwait = func(_ context.Context, req *peerv1.AwaitRequest) error {
			nonces = append(nonces, req.GetAcquire().GetNonce())
			if len(nonces) == 1 {
				return errors.New("reset")
			}
			return nil
		}
		_, err := newTestRouter(node).await(t.Context(), nil, &v1.Operation{Operation: &v1.Operation_Acquire{
			Acquire: &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute)},
		}})
		if err != nil || len(nonces) != 2 || nonces[0] == "" || nonces[0] != nonces[1] || len(*cleanup) > 0 {
			t.Errorf("got nonces %q, cleanup calls %q, error %v; want the same nonce twice and no cleanup", nonces, *cleanup, err)
		}
	})
}

// HF-10.3: an acquire moves to a new leader without waiting for the old connection to time out.
func TestAwaitMovesToNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		recordCleanup(node)
		node.SetLeader("n2")
		node.OnAwait = func(ctx context.Context, _ *peerv1.AwaitRequest) error {
			if _, leader := node.Leader(); leader == "n3" {
				return nil
			}
			select {
			case <-ctx.Done():
			case <-time.After(RequestTimeout):
			}
			return errors.New("timeout")
		}
		time.AfterFunc(700*time.Millisecond, func() { node.SetLeader("") })
		time.AfterFunc(time.Second, func() { node.SetLeader("n3") })
		start := time.Now()
		_, err := newTestRouter(node).await(t.Context(), nil, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a"}}})
		if elapsed := time.Since(start); err != nil || elapsed > time.Second+oldLeaderGracePeriod {
			t.Errorf("returned after %v with %v, want success right after the election", elapsed, err)
		}
	})
}

// HF-10.2: after losing the leader, only a call with a wait limit may take more than 2s in total.
func TestAwaitExtendsDeadlineOnlyWithWaitLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		recordCleanup(node)
		node.OnAwait = func(context.Context, *peerv1.AwaitRequest) error {
			time.AfterFunc(time.Second, func() { node.SetLeader("") })
			time.Sleep(1900 * time.Millisecond)
			return errors.New("ping timeout")
		}
		router := newTestRouter(node)
		for wait, limit := range map[time.Duration]time.Duration{0: RequestTimeout, time.Minute: time.Second + RequestTimeout} {
			node.SetLeader("n2")
			start := time.Now()
			_, err := router.await(t.Context(), nil, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{
				Name: "a", Wait: durationpb.New(wait),
			}}})
			elapsed := time.Since(start)
			if got := err.GetReason(); got != apierror.OutcomeUnknown ||
				elapsed > limit || elapsed < limit-maxBackoff {
				t.Errorf("wait %v: got %v after %v, want OUTCOME_UNKNOWN after %v", wait, got, elapsed, limit)
			}
		}
		node.SetLeader("n2")
		time.Sleep(2 * RequestTimeout) // Let the background cancellations finish.
	})
}

// HF-10.6: all followers forward their blocking calls to the leader, so it must apply its own
// budget.
func TestServeAwaitReservesBudget(t *testing.T) {
	router := newTestRouter(&rpctest.Node{})
	router.Budget = admission.NewBudget(admission.CallBytes)
	got := router.ServeAwait(t.Context(), &peerv1.AwaitRequest{Call: &peerv1.AwaitRequest_Acquire{
		Acquire: &v1.AcquireRequest{Name: "a", SessionId: 1, RequestId: 1, Wait: durationpb.New(time.Second)},
	}})
	if got.GetError().GetReason() != apierror.RateLimited {
		t.Errorf("got %v, want RATE_LIMITED", got)
	}
}
