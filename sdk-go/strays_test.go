package holdfast

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// createOrphan leaves an orphaned grant on "a". It returns a handle on "b" with the same owner.
func createOrphan(t *testing.T, f *fakeCluster, c *Client, opts ...AcquireOption) *Handle {
	t.Helper()
	f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Events"} })
	a := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
	b := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	errs := make(chan error)
	go func() {
		_, err := c.Lock("a", WithOwner(b.Owner())).Acquire(ctx, opts...)
		errs <- err
	}()
	synctest.Wait()
	_ = a.Release(t.Context())
	f.evictDedupEntries()
	cancel()
	wantErr(t, <-errs, context.Canceled)
	synctest.Wait()
	if f.held() != 2 {
		t.Fatal("the test wants it to be granted")
	}
	return b
}

// HF-7.5, HF-11.6: the sweep survives a failed read, and stops once the orphan is released.
func TestStrayIsReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		b := createOrphan(t, f, c)
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Events" || k.method == "GetLock" && k.n == 1} })
		time.Sleep(20 * orphanSweepInterval)
		if f.held() != 1 || b.Check() != nil {
			t.Fatalf("%d are held", f.held())
		}
		reads := f.count("GetLock")
		time.Sleep(20 * orphanSweepInterval)
		if more := f.count("GetLock") - reads; more > 0 {
			t.Errorf("%d reads after the orphan was released", more)
		}
	})
}

// The sweep must not release the grant while the re-entry is in flight or its handle is held.
func TestStrayThatIsReentered(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		b := createOrphan(t, f, c)
		next := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == next {
				return fault{responseDelay: 5 * orphanSweepInterval / 2}
			}
			return fault{hang: k.method == "Events"}
		})
		a := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(b.Owner())))
		time.Sleep(10 * orphanSweepInterval)
		if f.held() != 2 || a.Check() != nil {
			t.Fatal("what its owner has acquired again was released")
		}
		if err := a.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * orphanSweepInterval)
		if f.held() != 1 {
			t.Error("the lock is held for ever")
		}
	})
}

// An acquire that re-enters an expiring orphan is retried. It must back off, because the sweep
// needs the owner to be idle.
func TestStrayThatRunsOutIsNotAskedForWithoutEnd(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		b := createOrphan(t, f, c, WithMaxHold(time.Hour))
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Events", requestDelay: 7 * time.Millisecond} })
		ctx, cancel := context.WithTimeout(b.Context(), 30*orphanSweepInterval)
		defer cancel()
		calls := f.count("Execute")
		_, err := c.Lock("a").Acquire(ctx, WithOwner(b.Owner()))
		if calls = f.count("Execute") - calls; err != nil || calls > 100 {
			t.Errorf("after %d calls: %v", calls, err)
		}
	})
}
