package session

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// A late response must not put a released hold back into the deadline heap.
func TestRenewalResponseAfterRelease(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		h := mustAcquire(t, s.NewOwner(), "a", Options{Lease: time.Minute})
		slow := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && call.N == slow {
				return fakecluster.Fault{ResponseDelay: time.Second}
			}
			return fakecluster.Fault{}
		})
		go func() { _ = h.Renew(t.Context(), &noOptions, nil) }()
		synctest.Wait()
		if err := h.Release(t.Context(), nil, func() {}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.timed) != 0 {
			t.Error("the released hold is in the deadline heap")
		}
	})
}

// HF-2.6: while cluster time is stalled, a lease can expire locally but not at the server.
// Acquiring it again re-enters the old grant, so the lost handle's share of it must be released
// too.
func TestReacquireLocallyExpiredLease(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		other := mustAcquire(t, s.NewOwner(), "b", Options{})
		first := mustAcquire(t, other.Owner(), "a", Options{Lease: time.Hour})
		s.lock()
		first.hold.markLostLocked(LostExpired, "expired locally")
		s.unlock()
		again := mustAcquire(t, other.Owner(), "a", Options{Lease: time.Hour})
		if again.GrantID() != first.GrantID() {
			t.Fatal("setup: the acquire must re-enter the grant")
		}
		time.Sleep(time.Second)
		if f.Held() != 2 || again.Check() != nil {
			t.Fatal("the re-entered grant was released", f.Held(), again.Check())
		}
		if err := again.Release(t.Context(), nil, func() {}); err != nil || f.Held() != 1 {
			t.Fatalf("%d grants remain after the release: %v", f.Held(), err)
		}
	})
}

func TestCancelledReacquireReleasesExpiredLease(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		other := mustAcquire(t, s.NewOwner(), "b", Options{})
		first := mustAcquire(t, other.Owner(), "a", Options{Lease: time.Hour})
		s.lock()
		first.hold.markLostLocked(LostExpired, "expired locally")
		s.unlock()
		f.DelayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := acquire(ctx, other.Owner(), "a", Options{Lease: time.Hour})
		wantInterrupted(t, err)
		time.Sleep(10 * time.Second)
		if f.Held() != 1 {
			t.Errorf("%d grants remain", f.Held())
		}
	})
}

// The responses of concurrent batches can arrive out of order.
func TestOlderResponseDoesNotOverwriteClaims(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		h := mustAcquire(t, s.NewOwner(), "a", Options{})
		update := func(mode v1.Mode, index uint64) {
			s.lock()
			defer s.unlock()
			h.hold.updateLocked(&v1.Grant{Claims: []*v1.Claim{{Name: "a", Mode: mode}}}, &v1.Stamp{Index: index})
		}
		update(v1.Mode_MODE_SHARED, 1000)
		update(v1.Mode_MODE_EXCLUSIVE, 999)
		if h.State().Claims[0].Mode != v1.Mode_MODE_SHARED {
			t.Error("the older response overwrote the mode")
		}
	})
}

// earlyEvents must not grow without bound while batches are always in flight.
func TestEarlyLossesAreBounded(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		mustAcquire(t, s.NewOwner(), "first", Options{})
		f.DelayBatches(100 * time.Millisecond)
		for i := range 100 {
			mustAcquire(t, s.NewOwner(), itemName(i), Options{Lease: 550 * time.Millisecond})
		}
		s.lock()
		defer s.unlock()
		if len(s.earlyEvents) > 2 {
			t.Errorf("%d losses are kept", len(s.earlyEvents))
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
func TestManyLeasesExpireOnTime(t *testing.T) {
	withSession(t, func(t *testing.T, _ *fakecluster.Cluster, s *Session) {
		const leases = 300
		synctest.Wait() // for the event stream
		clk := &countingClock{Clock: s.clock}
		s.lock()
		s.clock = clk
		s.unlock()
		var lost atomic.Int64
		hold := func(i int, lease time.Duration) *Reference {
			h := mustAcquire(t, s.NewOwner(), itemName(i), Options{Lease: lease})
			h.OnLoss(func(LossReason, error) {
				lost.Add(1)
				s.lock()
				defer s.unlock()
				if late := clk.Now() - h.hold.validUntilLocked(); late < 0 || late > time.Millisecond {
					t.Errorf("%s was lost %v after its deadline", itemName(i), late)
				}
			})
			return h
		}
		var held []*Reference
		for i := range leases {
			held = append(held, hold(i, 2*time.Second+time.Duration(i*7%leases)*10*time.Millisecond))
		}
		time.Sleep(1500 * time.Millisecond)
		for i := 0; i < leases; i += 3 {
			if held[i].Renew(t.Context(), &noOptions, nil) != nil || held[i+1].Release(t.Context(), nil, func() {}) != nil {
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
