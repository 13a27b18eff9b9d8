package holdfast

import (
	"context"
	"testing"
	"time"
)

// HF-11.5
func TestRunUsesItsOwnerUnlessNamesOverlap(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			first := must[*Handle](t)(c.All(c.Lock("a/b"), c.Lock("dropped")).Shared().Acquire(ctx))
			wantErr(t, first.Drop(ctx, "dropped"), nil)
			for name, want := range map[string]bool{"a": false, "a/b": false, "a/b/c": false, "a/bc": true, "dropped": true} {
				h := must[*Handle](t)(c.Lock(name).Shared().Acquire(ctx))
				if got := h.hold.owner == first.hold.owner; got != want {
					t.Errorf("%s: uses the Run's owner: %v, want %v", name, got, want)
				}
				wantErr(t, h.Release(ctx), nil)
			}
			again := must[*Handle](t)(c.Lock("a/b").Shared().Acquire(ctx, WithOwner(c.RunOwner(ctx))))
			if again.GrantID() != first.GrantID() {
				t.Error("RunOwner did not re-enter")
			}
			_, err := c.Lock("").Acquire(ctx)
			wantErr(t, err, ErrInvalidName)
			wantErr(t, first.Release(ctx), nil)
			wantErr(t, again.Release(ctx), nil)
			if left := first.hold.owner.reserved; len(left) > 0 {
				t.Errorf("still reserved: %v", left)
			}
			return nil
		}), nil)
	})
}

// HF-11.7
func TestRunRetriesAfterLosingALockOfAnotherOwnerInside(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		attempts := 0
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			return c.Lock("a").Do(ctx, func(ctx context.Context, h *Handle) error {
				attempts++
				if attempts == 1 {
					f.endAsVictim(h.GrantID())
					<-ctx.Done()
				}
				return nil
			}, WithoutReentry())
		}), nil)
	})
}

func TestOwnerOutlivesItsSession(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("outer").Acquire(t.Context()))
		old := must[*Handle](t)(c.Lock("a").Acquire(outer.Context()))
		f.setDown("n1", true)
		<-old.Lost()
		f.setDown("n1", false)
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
		wantErr(t, c.Lock("a").Do(parent.Context(), func(ctx context.Context, h *Handle) error {
			for range 5 {
				time.Sleep(time.Second)
				wantErr(t, h.Renew(ctx), nil)
			}
			if h.Remaining() != parent.Remaining() {
				t.Errorf("%v remain, but only %v of the parent", h.Remaining(), parent.Remaining())
			}
			time.Sleep(5 * time.Second)
			if last := f.lastOperation(); h.LostReason() != LostExpired || last.GetRelease().GetGrantId() != h.GrantID() {
				t.Errorf("lost reason %q, last operation %v", h.LostReason(), last)
			}
			return nil
		}), ErrLost)
	})
}
