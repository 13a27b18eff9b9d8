package holdfast

import (
	"context"
	"testing"
	"time"
)

// HF-11.48
func TestAcquireFailsIfParentWasLost(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		parent := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		child := must[*Handle](t)(c.Lock("b").Acquire(t.Context(), WithParent(parent)))
		f.Revoke(parent.GrantID(), "test")
		<-parent.Lost()
		_, err := c.ReentrantLock("a").Acquire(context.WithoutCancel(parent.Context()))
		wantLoss(t, err, LostRevoked)
		for _, opt := range []AcquireOption{WithParent(parent), WithParent(child), WithOwner(child.Owner())} {
			_, err = c.Lock("a").Acquire(t.Context(), opt)
			wantLoss(t, err, LostRevoked)
		}
		wantErr(t, parent.Release(t.Context()), nil)
		_, err = c.Lock("a").Acquire(t.Context(), WithParent(parent))
		wantLoss(t, err, LostRevoked)
	})
}

func TestWaitEndsIfParentIsLostButNotIfReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		blocker := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		lost := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		time.AfterFunc(time.Second, func() { f.Revoke(lost.GrantID(), "test") })
		_, err := c.Lock("b").Acquire(t.Context(), WithParent(lost), WithWaitLimit(time.Minute))
		wantLoss(t, err, LostRevoked)
		time.Sleep(time.Second)
		if f.Waiting() != 0 {
			t.Errorf("%d requests still wait, want 0", f.Waiting())
		}

		released := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		time.AfterFunc(time.Second, func() { _ = released.Release(t.Context()) })
		time.AfterFunc(2*time.Second, func() { _ = blocker.Release(t.Context()) })
		must[*Handle](t)(c.Lock("b").Acquire(t.Context(), WithParent(released)))
	})
}
