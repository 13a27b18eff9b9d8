package session

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// An abandoned stale request must not block acknowledgements. If an event later reports its grant,
// the session sends exactly one release, because the owner may have re-entered the grant.
func TestLateGrantOfStaleRequestIsReleased(t *testing.T) {
	for _, entered := range []bool{false, true} {
		withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
			h := mustAcquire(t, s.NewOwner(), "a", Options{})
			other := mustAcquire(t, s.NewOwner(), "b", Options{})
			synctest.Wait()
			f.Mute(true)
			f.BreakStreams()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			errs := make(chan error)
			go func() {
				_, err := acquire(ctx, other.Owner(), "a", Options{})
				errs <- err
			}()
			synctest.Wait()
			_ = h.Release(t.Context(), nil, func() {})
			f.EvictDedupEntries()
			wantInterrupted(t, <-errs)
			synctest.Wait()
			s.lock()
			if s.unfinished.len != 0 || len(s.waits) != 0 || s.ackedLocked() != s.lastID {
				t.Errorf("%d operations are unfinished", s.unfinished.len)
			}
			s.unlock()
			if f.Held() != 2 {
				t.Fatal("setup: the server must have granted the lock")
			}
			if entered {
				h = mustAcquire(t, other.Owner(), "a", Options{})
			}
			f.Mute(false)
			time.Sleep(2 * transport.StreamIdleTimeout)
			if entered && (f.Held() != 2 || h.Check() != nil) {
				t.Error("the re-entered grant was released")
			}
			_ = h.Release(t.Context(), nil, func() {})
			if f.Held() != 1 {
				t.Error("the grant was leaked")
			}
		})
	}
}

// A stale wait succeeds if the stream resumes. Otherwise it fails, and a late grant is released.
func TestStaleWait(t *testing.T) {
	const resumed, hanging, restarted = "stream resumes", "stream hangs", "stream restarts"
	for _, events := range []string{resumed, hanging, restarted} {
		t.Run(events, func(t *testing.T) {
			withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
				h := mustAcquire(t, s.NewOwner(), "a", Options{})
				synctest.Wait()
				var waiter Reference
				got := make(chan error, 1)
				go func() { got <- s.NewOwner().Acquire(t.Context(), &waiter, exclusive("a"), &noOptions, nil) }()
				synctest.Wait()
				f.Inject(func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: call.Method == "Events"} })
				f.BreakStreams()
				_ = h.Release(t.Context(), nil, func() {})
				f.EvictDedupEntries()
				calls := f.Count("Execute")
				time.Sleep(2 * transport.StreamOpenTimeout)
				if f.Count("Execute") == calls {
					t.Error("setup: the wait must be resent")
				}
				if events != resumed {
					f.Compact()
				}
				f.Inject(func(call fakecluster.Call) fakecluster.Fault {
					switch {
					case events == hanging && call.Method == "Events":
						return fakecluster.Fault{Hang: !f.Compacted}
					case events == restarted && call.Method == "Execute":
						return fakecluster.Fault{RequestDelay: 2 * time.Second} // the stream restarts before the response
					}
					return fakecluster.Fault{}
				})
				err := <-got
				if events == resumed {
					if err != nil || waiter.Check() != nil {
						t.Error(err)
					}
					return
				}
				wantReason(t, err, apierror.StaleRequest)
				f.Mu.Lock()
				emitted := f.Sessions[s.id].Events
				f.Mu.Unlock()
				s.handleEvent(emitted[len(emitted)-1], false)
				time.Sleep(10 * time.Second)
				if f.Held() != 0 {
					t.Error("the grant was leaked")
				}
			})
		})
	}
}

// createOrphan leaves an orphaned grant on "a". It returns a reference to "b" with the same owner.
func createOrphan(t *testing.T, f *fakecluster.Cluster, s *Session, opts Options) *Reference {
	t.Helper()
	f.Inject(func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: call.Method == "Events"} })
	a := mustAcquire(t, s.NewOwner(), "a", Options{})
	b := mustAcquire(t, s.NewOwner(), "b", Options{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	errs := make(chan error)
	go func() {
		_, err := acquire(ctx, b.Owner(), "a", opts)
		errs <- err
	}()
	synctest.Wait()
	_ = a.Release(t.Context(), nil, func() {})
	f.EvictDedupEntries()
	cancel()
	wantInterrupted(t, <-errs)
	synctest.Wait()
	if f.Held() != 2 {
		t.Fatal("setup: the server must have granted the lock")
	}
	return b
}

// HF-7.5, HF-11.6: the sweep survives a failed read, and stops once the orphan is released.
func TestOrphanIsReleased(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		b := createOrphan(t, f, s, Options{})
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Events" || call.Method == "GetLock" && call.N == 1}
		})
		time.Sleep(20 * orphanSweepInterval)
		if f.Held() != 1 || b.Check() != nil {
			t.Fatalf("%d grants remain", f.Held())
		}
		reads := f.Count("GetLock")
		time.Sleep(20 * orphanSweepInterval)
		if more := f.Count("GetLock") - reads; more > 0 {
			t.Errorf("%d reads after the orphan was released", more)
		}
	})
}

// An acquire that re-enters an expiring orphan is retried. It must back off, because the sweep
// needs the owner to be idle.
func TestExpiringOrphanDoesNotLivelockAcquire(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		b := createOrphan(t, f, s, Options{MaxHold: time.Hour})
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Events", RequestDelay: 7 * time.Millisecond}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 30*orphanSweepInterval)
		defer cancel()
		calls := f.Count("Execute")
		_, err := acquire(ctx, b.Owner(), "a", Options{})
		calls = f.Count("Execute") - calls
		if err != nil || calls > 100 {
			t.Errorf("after %d calls: %v", calls, err)
		}
	})
}
