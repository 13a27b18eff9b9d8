package holdfast

import (
	"context"
	"testing"
	"time"
)

func TestOwnerOutlivesItsSession(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("outer").Acquire(t.Context()))
		old := must[*Handle](t)(c.Lock("a").Acquire(outer.Context()))
		f.SetDown("n1", true)
		<-old.Lost()
		f.SetDown("n1", false)
		lock := c.Lock("a", WithOwner(old.Owner()))
		first, second := must[*Handle](t)(lock.Acquire(t.Context())), must[*Handle](t)(lock.Acquire(t.Context()))
		if first.SessionID() == old.SessionID() || first.GrantID() != second.GrantID() {
			t.Errorf("session %d, grants %d and %d", first.SessionID(), first.GrantID(), second.GrantID())
		}
	})
}

// HF-11.5
func TestInheritedTokenFollowsTheLeaseOfItsParent(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		parent := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(2*time.Second)))
		wantErr(t, c.ReentrantLock("a").Do(parent.Context(), func(ctx context.Context, h *Handle) error {
			for range 5 {
				time.Sleep(time.Second)
				wantErr(t, h.Renew(ctx), nil)
			}
			if h.Remaining() != parent.Remaining() {
				t.Errorf("%v remain, but only %v of the parent", h.Remaining(), parent.Remaining())
			}
			time.Sleep(5 * time.Second)
			if last := f.LastOperation(); h.LostReason() != LostExpired || last.GetRelease().GetGrantId() != h.GrantID() {
				t.Errorf("lost reason %q, last operation %v", h.LostReason(), last)
			}
			return nil
		}), ErrLost)
	})
}
