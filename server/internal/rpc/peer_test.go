package rpc

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// A current read at a follower took 25 ms of a quiet cluster: it had the marker, and did not know that it was committed.
func TestTheMarkerOfAnotherNodeIsAnnounced(t *testing.T) {
	f := &follower{}
	f.leads.Store(true)
	f.submit = func(context.Context, proposer.Batch) (proposer.Answer, error) {
		if f.announced.Load() > 0 {
			t.Error("announced before the marker was committed, or for a read of the leader's own")
		}
		return proposer.Answer{Index: 7}, nil
	}
	s := f.services()
	if _, detail := s.fetchIndex(t.Context()); detail != nil {
		t.Fatal(detail)
	}
	got, err := peerService{s}.ReadIndex(t.Context(), &peerv1.ReadIndexRequest{})
	if err != nil || got.GetIndex() != 7 || f.announced.Load() != 1 {
		t.Errorf("got %v, %v; announced %d times", got, err, f.announced.Load())
	}
}

// HF-10.6 Each follower lets in as many waits as its memory holds, and all of them come to the leader.
func TestWaitsOfOtherNodesCountAtTheLeader(t *testing.T) {
	s := New(Config{Node: unreachable{}, Budget: NewBudget(callBytes)})
	got, err := peerService{s}.Await(t.Context(), &peerv1.AwaitRequest{Call: &peerv1.AwaitRequest_Acquire{
		Acquire: &v1.AcquireRequest{Name: "a", SessionId: 1, RequestId: 1, Wait: durationpb.New(time.Second)},
	}})
	if err != nil || got.GetError().GetReason() != v1.ErrorReason_ERROR_REASON_RATE_LIMITED {
		t.Errorf("got %v, %v", got, err)
	}
}
