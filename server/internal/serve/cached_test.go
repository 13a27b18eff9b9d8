package serve_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// HF-32.4, HF-32.5, HF-32.6, HF-32.7: a follower serves the requests that meet a cached grant, whose holder responds late.
func TestCachedGrantThroughFollower(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		c := newClient(t, startCluster(t).Follower().URL())
		waitFor(t, "the cluster marks grants", func() bool {
			status, err := c.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{})
			return err == nil && status.GetSemanticsVersion() >= lockcmd.Version5
		})
		holder, other := c.openSession(), c.openSession()
		grant := c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: holder, Cached: true}).GetGrant()
		if !grant.GetCached() {
			t.Fatalf("got %v, want a marked grant", grant)
		}

		// Had an earlier attempt been stored, the first response would be a replay.
		try := &v1.AcquireRequest{Name: "a", SessionId: other, RequestId: 1}
		first := c.wantOutcome(try, v1.Outcome_OUTCOME_SUSPENDED)
		if !first.GetRecalling() || first.GetFirstIndex() != 0 || len(first.GetBlockers()) != 1 || !first.GetBlockers()[0].GetCached() {
			t.Errorf("got %v, want a new result that is recalling a cached blocker", first)
		}
		if retry := c.wantOutcome(try, v1.Outcome_OUTCOME_SUSPENDED); !retry.GetRecalling() || retry.GetFirstIndex() != first.GetStamp().GetIndex() {
			t.Errorf("a retry got %v, want a replay of %v", retry, first)
		}
		wait := &v1.AcquireRequest{Name: "a", SessionId: other, RequestId: 2, Wait: durationpb.New(time.Millisecond)}
		if expired := c.wantOutcome(wait, v1.Outcome_OUTCOME_SUSPENDED); !expired.GetRecalling() {
			t.Errorf("an expired wait got %v, want recalling", expired)
		}
		read, err := c.GetLock(t.Context(), &v1.GetLockRequest{Name: "a"})
		if holders := read.GetLock().GetHolders(); err != nil || len(holders) != 1 || !holders[0].GetGrant().GetCached() ||
			holders[0].GetGrant().GetReleaseRequested().GetCause() != v1.ReleaseCause_RELEASE_CAUSE_CONTENTION {
			t.Errorf("got %v, %v; want a marked grant that has been recalled", read, err)
		}
		_, err = c.Acquire(t.Context(), &v1.AcquireRequest{Name: "a", Parents: []*v1.GrantRef{{GrantId: grant.GetId(), SessionId: holder}}})
		if detail := errorDetail(t, err); detail.GetReason() != v1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT || detail.GetField() != "parents" {
			t.Errorf("entering the grant got %v, want an invalid argument in parents", detail)
		}

		renewed, err := c.Renew(t.Context(), &v1.RenewRequest{SessionId: holder, GrantId: grant.GetId()})
		if err != nil || renewed.GetGrant().GetCached() {
			t.Errorf("got %v, %v; want a grant without the mark", renewed, err)
		}
		c.wantOutcome(&v1.AcquireRequest{Name: "a"}, v1.Outcome_OUTCOME_HELD)
	})
}
