package rpc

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
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// cleaned has the leader note what it is told about acquires whose callers have gone. All of them were granted.
func (f *follower) cleaned() *[]string {
	said := &[]string{}
	f.forward = func(_ context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
		response := &peerv1.ForwardResponse{}
		for _, call := range r.GetCalls() {
			what := "release"
			result := &v1.OperationResult{Result: &v1.OperationResult_Release{Release: &v1.ReleaseResponse{}}}
			if abandon := call.GetAbandon(); abandon != nil {
				what = "cancel " + abandon.GetNonce()
				result.Result = &v1.OperationResult_Cancel{Cancel: &v1.CancelResponse{
					Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: &v1.Grant{Id: 7},
				}}
			}
			*said = append(*said, what)
			response.Replies = append(response.Replies, &peerv1.Reply{
				Reply: &peerv1.Reply_Operation{Operation: result}, AbandonedSessionId: 9,
			})
		}
		return response, nil
	}
	return said
}

// HF-4.12: whose caller has gone is cancelled, and released if it was granted and nobody can ask for it again.
func TestAcquiresWhoseCallersHaveGone(t *testing.T) {
	for _, nonce := range []string{"", "mine"} {
		synctest.Test(t, func(t *testing.T) {
			f := &follower{}
			f.leaderIs("n2")
			said := f.cleaned()
			f.await = func(ctx context.Context, r *peerv1.AwaitRequest) error {
				nonce = r.GetAcquire().GetNonce()
				<-ctx.Done()
				return ctx.Err()
			}
			want := []string{"cancel mine"}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			byNode := nonce == ""
			_, err := f.services().await(ctx, &v1.Operation{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: "a", Nonce: nonce, Wait: durationpb.New(time.Minute)},
			}})
			if byNode {
				want = []string{"cancel " + nonce, "release"}
			}
			if !slices.Equal(*said, want) {
				t.Errorf("the leader was told %q, want %q (%v)", *said, want, err)
			}
		})
	}
}

// Whose connection to the leader breaks asks again for the same, and nothing of it is cancelled or released.
func TestABrokenConnectionToTheLeaderDoesNotShow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{}
		f.leaderIs("n2")
		said := f.cleaned()
		var nonces []string
		f.await = func(_ context.Context, r *peerv1.AwaitRequest) error {
			nonces = append(nonces, r.GetAcquire().GetNonce())
			if len(nonces) == 1 {
				return errors.New("reset")
			}
			return nil
		}
		_, err := f.services().await(t.Context(), &v1.Operation{Operation: &v1.Operation_Acquire{
			Acquire: &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute)},
		}})
		if err != nil || len(nonces) != 2 || nonces[0] == "" || nonces[0] != nonces[1] || len(*said) > 0 {
			t.Errorf("asked for %q; the leader was told %q: %v", nonces, *said, err)
		}
	})
}

// HF-4.12: who is told that the outcome is not known, and cannot ask for it, leaves no lock behind, even if the leader
// takes nothing for a while.
func TestAcquiresOfUnknownOutcome(t *testing.T) {
	for _, nonce := range []string{"", "mine"} {
		synctest.Test(t, func(t *testing.T) {
			f := &follower{}
			f.leaderIs("n2")
			said := f.cleaned()
			answer, ready := f.forward, time.Now().Add(3*patience)
			f.forward = func(ctx context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
				if time.Now().Before(ready) {
					return nil, connectError(noQuorum())
				}
				return answer(ctx, r)
			}
			byNode := nonce == ""
			f.await = func(_ context.Context, r *peerv1.AwaitRequest) error {
				nonce = r.GetAcquire().GetNonce()
				return connectError(unknownOutcome(nil))
			}
			s := f.services()
			_, err := s.await(t.Context(), &v1.Operation{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: "a", Nonce: nonce},
			}})
			if got := reasonOf(t, err); got != v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN || time.Now().After(ready) {
				t.Errorf("the caller was told %v", got)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			var want []string
			if byNode {
				want = []string{"cancel " + nonce, "release"}
			}
			if !slices.Equal(*said, want) {
				t.Errorf("the leader was told %q, want %q", *said, want)
			}
		})
	}
}

// HF-10.3 An acquire stayed with a leader that had fallen silent until a ping failed, and by then its two seconds were over.
func TestAWaitGoesOnToTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{}
		f.cleaned()
		f.leaderIs("n2")
		f.await = func(ctx context.Context, _ *peerv1.AwaitRequest) error {
			if _, leader := f.Leader(); leader == "n3" {
				return nil
			}
			select {
			case <-ctx.Done():
			case <-time.After(patience):
			}
			return errors.New("no answer")
		}
		time.AfterFunc(700*time.Millisecond, func() { f.leaderIs("") })
		time.AfterFunc(time.Second, func() { f.leaderIs("n3") })
		begin := time.Now()
		_, err := f.services().await(t.Context(), &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a"}}})
		if took := time.Since(begin); err != nil || took > time.Second+lastWord {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// HF-4.12: the node learns the session of an abandoned grant from the lock table, so that it can release the grant.
func TestAbandonedGrantIsReleased(t *testing.T) {
	table := locktable.New()
	apply := func(commands ...locktable.Command) []locktable.Result {
		return table.Apply(locktable.Batch{Index: table.Index() + 1, Commands: commands}).Results
	}
	acquire := &locktable.Acquire{
		Namespace: "default", Nonce: "n", TTL: 30_000, Claims: []locktable.Claim{{Name: "a", Mode: locktable.X}},
	}
	if got := apply(acquire)[0].Outcome; got != locktable.Granted {
		t.Fatal(got)
	}
	f := &follower{submit: func(_ context.Context, b proposer.Batch) (proposer.Answer, error) {
		return proposer.Answer{Results: apply(b.Commands...)}, nil
	}}
	f.leads.Store(true)
	if done := f.services().tryAbandon(t.Context(), acquire, true); !done || table.Status().Grants != 0 {
		t.Errorf("done: %v; state:\n%s", done, table.Dump())
	}
}
