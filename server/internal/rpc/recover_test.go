package rpc

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// These tests cover request work on goroutines that connect.WithRecover does not protect.

func TestPanicInForwardedCallFailsOnlyThatCall(t *testing.T) {
	f := &follower{submit: func(_ context.Context, b proposer.Batch) (proposer.Answer, error) {
		if b.Session == 1 {
			panic("injected")
		}
		return proposer.Answer{Results: []locktable.Result{{Outcome: locktable.Done}}}, nil
	}}
	got, err := peerService{f.services()}.Forward(t.Context(), &peerv1.ForwardRequest{Calls: []*peerv1.Call{renewal(1), renewal(2)}})
	if err != nil {
		t.Fatal(err)
	}
	if r := got.GetReplies(); r[0].GetError().GetReason() != v1.ErrorReason_ERROR_REASON_INTERNAL || r[1].GetRenewSession() == nil {
		t.Errorf("got %v", got)
	}
}

func TestPanicWhileForwardingKeepsTheLaneUsable(t *testing.T) {
	f := &follower{forward: func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) { panic("injected") }}
	f.leaderIs("n2")
	s := f.services()
	for range forwardsInFlight + 1 {
		if _, err := s.bring(t.Context(), releaseCall(1)); reasonOf(t, err) != v1.ErrorReason_ERROR_REASON_INTERNAL {
			t.Errorf("got %v", err)
		}
	}
}

func TestPanicInReadIndexFailsTheRead(t *testing.T) {
	f := &follower{submit: func(context.Context, proposer.Batch) (proposer.Answer, error) { panic("injected") }}
	f.leads.Store(true)
	s := f.services()
	for range 2 {
		if err := s.view(t.Context(), false, nil); reasonOf(t, err) != v1.ErrorReason_ERROR_REASON_INTERNAL {
			t.Errorf("got %v", err)
		}
	}
}

func TestPanicInBackgroundCancelIsContained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cancels := make(chan struct{}, 1)
		f := &follower{
			await: func(context.Context, *peerv1.AwaitRequest) error { return errors.New("reset") },
			forward: func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
				return nil, ErrNotSent
			},
			submit: func(context.Context, proposer.Batch) (proposer.Answer, error) {
				cancels <- struct{}{}
				panic("injected")
			},
		}
		f.leaderIs("n2")
		_, err := f.services().await(t.Context(), &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a"}}})
		if reasonOf(t, err) != v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN {
			t.Fatal(err)
		}
		f.leads.Store(true)
		<-cancels
		time.Sleep(time.Second)
	})
}
