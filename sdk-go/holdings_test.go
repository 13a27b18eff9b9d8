package holdfast

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// awaitEventStream opens the session and its event stream, so that later grants need no
// verification RPCs.
func awaitEventStream(t *testing.T, c *Client) {
	t.Helper()
	must[uint64](t)(c.SessionID(t.Context()))
	synctest.Wait()
}

// HF-11.5: re-entry needs neither an RPC nor a scan of the owner's other holds.
func TestReentryAmongManyHolds(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		first := must[*Handle](t)(c.Lock("first").Acquire(t.Context()))
		ctx, holds := first.Context(), &first.hold.owner.holds
		row := func(i int) *Lock { return c.All(c.Lock("schema").Shared(), c.Lock(itemName(i))) }
		var rows []*Handle
		for i := range 100 {
			rows = append(rows, must[*Handle](t)(row(i).Acquire(ctx, WithOwner(first.Owner()))))
		}
		reenter := func(l *Lock, want *Handle) {
			t.Helper()
			calls := f.count("Execute")
			h := must[*Handle](t)(l.Acquire(ctx, WithOwner(first.Owner())))
			if h.GrantID() != want.GrantID() || h.Release(ctx) != nil || f.count("Execute") != calls {
				t.Errorf("%s: grant %d for %d, with %d calls", l.label(), h.GrantID(), want.GrantID(), f.count("Execute")-calls)
			}
		}
		for i, h := range rows {
			reenter(row(i), h)
			reenter(c.Lock(itemName(i)), h)
			if n := len(holds.candidates(nil, row(i).claims)); n > maxUnindexedHolds+1 {
				t.Fatalf("%d candidates were scanned", n)
			}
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
		if len(holds.unindexed) != 1 || len(holds.byName) != 0 {
			t.Errorf("%d holds and %d names are left", len(holds.unindexed), len(holds.byName))
		}
	})
}

// countingClock counts how often it is read.
type countingClock struct {
	clock.Clock
	reads atomic.Int64
}

func (c *countingClock) Now() time.Duration {
	c.reads.Add(1)
	return c.Clock.Now()
}

// HF-11.2: each lease expires on time, without a scan of all the others.
func TestManyLeasesRunOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const leases = 300
		f := newFakeCluster(t)
		c := f.client(nil)
		defer f.stop(c)
		clk := &countingClock{Clock: c.cfg.clock}
		c.cfg.clock = clk
		awaitEventStream(t, c)
		var lost atomic.Int64
		hold := func(i int, lease time.Duration) *Handle {
			h := must[*Handle](t)(c.Lock(itemName(i)).Acquire(t.Context(), WithLease(lease)))
			context.AfterFunc(h.Context(), func() {
				if h.LostReason() == "" {
					return
				}
				lost.Add(1)
				h.hold.s.lock()
				defer h.hold.s.unlock()
				if late := clk.Now() - h.hold.validUntilLocked(); late < 0 || late > time.Millisecond {
					t.Errorf("%s was lost %v after its deadline", itemName(i), late)
				}
			})
			return h
		}
		var held []*Handle
		for i := range leases {
			held = append(held, hold(i, 2*time.Second+time.Duration(i*7%leases)*10*time.Millisecond))
		}
		time.Sleep(1500 * time.Millisecond)
		for i := 0; i < leases; i += 3 {
			if held[i].Renew(t.Context()) != nil || held[i+1].Release(t.Context()) != nil {
				t.Fatal("lost too soon")
			}
		}
		before := clk.reads.Load()
		time.Sleep(5 * time.Second)
		if reads := clk.reads.Load() - before; lost.Load() != leases*2/3 || reads > 10*leases {
			t.Errorf("%d leases lost, %d clock reads", lost.Load(), reads)
		}
	})
}

func TestManyLeasesAreLookedAt(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		var held []*Handle
		for i := range 30 {
			held = append(held, must[*Handle](t)(c.Lock(itemName(i)).Acquire(t.Context(), WithLease(time.Hour))))
		}
		for round := range 2 {
			synctest.Wait()
			f.compact()
			f.breakStreams()
			f.releaseAtServer(held[round].GrantID())
			<-held[round].Lost()
		}
		synctest.Wait()
		if n := f.count("GetLock"); n != 30+29 {
			t.Errorf("%d reads", n)
		}
	})
}
