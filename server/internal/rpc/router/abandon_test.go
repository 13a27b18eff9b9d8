package router

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// recordCleanup makes the fake leader record the cancel and release calls that it receives. It
// reports every canceled acquire as already granted.
func recordCleanup(node *rpctest.Node) *[]string {
	cleanup := &[]string{}
	node.OnForward = func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
		resp := &peerv1.ForwardResponse{}
		for _, call := range req.GetCalls() {
			entry := "release"
			result := &v1.OperationResult{Result: &v1.OperationResult_Release{Release: &v1.ReleaseResponse{}}}
			if abandon := call.GetAbandon(); abandon != nil {
				entry = "cancel " + abandon.GetNonce()
				result.Result = &v1.OperationResult_Cancel{Cancel: &v1.CancelResponse{
					Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: &v1.Grant{Id: 7},
				}}
			}
			*cleanup = append(*cleanup, entry)
			resp.Replies = append(resp.Replies, &peerv1.Reply{
				Reply: &peerv1.Reply_Operation{Operation: result}, AbandonedSessionId: 9,
			})
		}
		return resp, nil
	}
	return cleanup
}

// HF-4.12: a disconnect cancels the acquire. The grant is released only if the server generated the
// nonce, because the client then cannot recover it.
func TestAcquireIsAbandonedOnDisconnect(t *testing.T) {
	for _, nonce := range []string{"", "mine"} {
		synctest.Test(t, func(t *testing.T) {
			node := &rpctest.Node{}
			node.SetLeader("n2")
			cleanup := recordCleanup(node)
			node.OnAwait = func(ctx context.Context, req *peerv1.AwaitRequest) error {
				nonce = req.GetAcquire().GetNonce()
				<-ctx.Done()
				return ctx.Err()
			}
			want := []string{"cancel mine"}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			generatedNonce := nonce == ""
			_, err := newTestRouter(node).await(ctx, nil, &v1.Operation{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: "a", Nonce: nonce, Wait: durationpb.New(time.Minute)},
			}})
			if generatedNonce {
				want = []string{"cancel " + nonce, "release"}
			}
			if !slices.Equal(*cleanup, want) {
				t.Errorf("cleanup calls = %q, want %q (%v)", *cleanup, want, err)
			}
		})
	}
}

// HF-4.12: a client that receives OUTCOME_UNKNOWN and has no nonce leaves no lock behind, even if
// the leader stays unavailable for a while.
func TestAcquireIsAbandonedOnUnknownOutcome(t *testing.T) {
	for _, nonce := range []string{"", "mine"} {
		synctest.Test(t, func(t *testing.T) {
			node := &rpctest.Node{}
			node.SetLeader("n2")
			cleanup := recordCleanup(node)
			record, ready := node.OnForward, time.Now().Add(3*RequestTimeout)
			node.OnForward = func(ctx context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
				if time.Now().Before(ready) {
					return nil, apierror.ToConnect(NoQuorumError())
				}
				return record(ctx, req)
			}
			generatedNonce := nonce == ""
			node.OnAwait = func(_ context.Context, req *peerv1.AwaitRequest) error {
				nonce = req.GetAcquire().GetNonce()
				return apierror.ToConnect(OutcomeUnknownError(nil))
			}
			router := newTestRouter(node)
			_, err := router.await(t.Context(), nil, &v1.Operation{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: "a", Nonce: nonce},
			}})
			if got := err.GetReason(); got != apierror.OutcomeUnknown || time.Now().After(ready) {
				t.Errorf("got %v, want OUTCOME_UNKNOWN without waiting for the cleanup", got)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			var want []string
			if generatedNonce {
				want = []string{"cancel " + nonce, "release"}
			}
			if !slices.Equal(*cleanup, want) {
				t.Errorf("cleanup calls = %q, want %q", *cleanup, want)
			}
		})
	}
}

// HF-4.12: the reply to an abandon call includes the session ID that is needed to release the
// grant.
func TestAbandonedGrantIsReleased(t *testing.T) {
	table := locktable.New()
	apply := func(commands ...lockcmd.Command) []lockcmd.Result {
		return table.Apply(lockcmd.Batch{Index: table.Index() + 1, Commands: commands}).Results
	}
	acquire := &lockcmd.Acquire{
		Namespace: "default", Nonce: "n", TTL: 30_000, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}},
	}
	if got := apply(acquire)[0].Outcome; got != lockcmd.Granted {
		t.Fatal(got)
	}
	node := &rpctest.Node{OnSubmit: func(_ context.Context, b proposer.Batch) (proposer.Response, error) {
		return proposer.Response{Results: apply(b.Commands...)}, nil
	}}
	node.Leading.Store(true)
	if ok := newTestRouter(node).tryAbandon(t.Context(), acquire, true); !ok || table.Status().Grants != 0 {
		t.Errorf("tryAbandon() = %v, want true and no grants; state:\n%s", ok, view.Dump(table))
	}
}

func TestPanicInBackgroundCancelIsContained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cancels := make(chan struct{}, 1)
		node := &rpctest.Node{
			OnAwait: func(context.Context, *peerv1.AwaitRequest) error { return errors.New("reset") },
			OnForward: func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
				return nil, ErrNotSent
			},
			OnSubmit: func(context.Context, proposer.Batch) (proposer.Response, error) {
				cancels <- struct{}{}
				panic("injected")
			},
		}
		node.SetLeader("n2")
		_, err := newTestRouter(node).await(t.Context(), nil, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a"}}})
		if err.GetReason() != apierror.OutcomeUnknown {
			t.Fatal(err)
		}
		node.Leading.Store(true)
		<-cancels
		time.Sleep(time.Second)
	})
}
