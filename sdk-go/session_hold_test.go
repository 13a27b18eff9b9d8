package holdfast

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// HF-11.5: re-entry needs no RPC.
func TestReentryAmongManyHolds(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		first := must[*Handle](t)(c.Lock("first").Acquire(t.Context()))
		ctx := first.Context()
		row := func(i int) *Lock { return c.All(c.Lock("schema").Shared(), c.Lock(itemName(i))) }
		var rows []*Handle
		for i := range 100 {
			rows = append(rows, must[*Handle](t)(row(i).Acquire(ctx, WithOwner(first.Owner()))))
		}
		reenter := func(l *Lock, want *Handle) {
			t.Helper()
			calls := f.Count("Execute")
			h := must[*Handle](t)(l.Acquire(ctx, WithOwner(first.Owner())))
			if h.GrantID() != want.GrantID() || h.Release(ctx) != nil || f.Count("Execute") != calls {
				t.Errorf("%s: grant %d for %d, with %d calls", l.label(), h.GrantID(), want.GrantID(), f.Count("Execute")-calls)
			}
		}
		for i, h := range rows {
			reenter(row(i), h)
			reenter(c.Lock(itemName(i)), h)
		}

		if err := rows[99].Drop(ctx, itemName(99)); err != nil {
			t.Fatal(err)
		}
		dropped := must[*Handle](t)(c.Lock(itemName(99)).Acquire(ctx, WithOwner(first.Owner())))
		if dropped.GrantID() == rows[99].GrantID() {
			t.Error("re-entered a dropped name")
		}
		wantErr(t, dropped.Release(ctx), nil)
		for _, h := range rows { // re-entry picks the lowest remaining grant ID
			reenter(c.Lock("schema").Shared(), h)
			if err := h.Release(ctx); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// The client expires a grant slightly before the server does. An acquire in that gap must not
// inherit the old deadline.
func TestReacquireAfterExpiryGetsNewDeadline(t *testing.T) {
	lease, maxHold, none := WithLease(4*time.Second), WithMaxHold(4*time.Second), WithPriority(0)
	for _, limits := range [][2]AcquireOption{{lease, none}, {lease, lease}, {maxHold, maxHold}} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			other := must[*Handle](t)(c.Lock("other").Acquire(t.Context()))
			first := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner()), limits[0]))
			<-first.Lost()
			if f.Held() != 2 {
				t.Fatal("setup: the server must still hold the grant")
			}
			again := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner()), limits[1]))
			time.Sleep(3 * time.Second)
			if err := again.Check(); err != nil {
				t.Fatal(err)
			}
			if err := again.Release(t.Context()); err != nil || f.Held() != 1 {
				t.Fatalf("%d grants remain after the release: %v", f.Held(), err)
			}
		})
	}
}

// A LOST event can overtake the response that carries the grant.
func TestLossBeforeGrantResponse(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		f.DelayBatches(time.Second)
		got := acquireAsync(c, "a")
		time.Sleep(500 * time.Millisecond)
		f.Mu.Lock()
		id := f.LastGrant
		f.Mu.Unlock()
		f.Revoke(id, "")
		r := <-got
		if r.err != nil {
			wantErr(t, r.err, ErrLost)
			return
		}
		wantErr(t, r.h.Check(), ErrLost)
	})
}

// The server omits the claims when it replays the result for an ended grant.
func TestReplayedEndedGrantKeepsClaims(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		lost := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && call.N == lost {
				f.Muted = true
				return fakecluster.Fault{DropResponse: true}
			}
			return fakecluster.Fault{RequestDelay: time.Second}
		})
		f.BreakStreams()
		got := acquireAsync(c, "a")
		synctest.Wait()
		f.Mu.Lock()
		id := f.LastGrant
		f.Mu.Unlock()
		f.ReleaseAtServer(id)
		r := <-got
		if r.err != nil {
			t.Fatal(r.err)
		}
		wantErr(t, r.h.Check(), ErrLost)
		if r.h.Name() != "a" {
			t.Fatal(r.h.Claims())
		}
	})
}
