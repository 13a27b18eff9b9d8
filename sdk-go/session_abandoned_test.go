package holdfast

import (
	"context"
	"runtime"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// dropped is must without the reference that it keeps.
func dropped(h *Handle, err error) *Handle {
	if err != nil {
		panic(err)
	}
	return h
}

// collectGarbage runs the real collector, and the cleanups that it queues. No virtual time passes.
func collectGarbage() {
	for range 10 { // a cleanup or a goroutine that is ending may refer to a handle for another cycle
		synctest.Wait()
		runtime.GC()
		cleanups := []metrics.Sample{{Name: "/gc/cleanups/queued:cleanups"}, {Name: "/gc/cleanups/executed:cleanups"}}
		for metrics.Read(cleanups); cleanups[1].Value.Uint64() < cleanups[0].Value.Uint64(); metrics.Read(cleanups) {
			runtime.Gosched()
		}
	}
}

// awaitWarnings expects n warnings that name this file.
func (b *logBuffer) awaitWarnings(t *testing.T, n int) {
	t.Helper()
	time.Sleep(2 * time.Second) // the session looks for collected handles every second
	if got := len(b.matching("session_abandoned_test.go:")); got != n {
		t.Fatalf("got %d warnings with the place of the acquire, want %d: %q", got, n, b.matching(""))
	}
}

// HF-11.37, HF-32.16: the only test with the real collector, because it is about which handles stay reachable.
func TestRuntimeCollectsOnlyAbandonedHandles(t *testing.T) {
	runtime.GC() // collectGarbage should not wait for the cleanups of earlier tests
	testCollectedHit(t, func(*Handle) {}, collectGarbage)
	var log logBuffer
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		kept := must[*Handle](t)(c.Lock("kept").Acquire(t.Context()))
		lost := dropped(c.Lock("observed by its channel").Acquire(t.Context())).Lost()
		done := dropped(c.Lock("observed by its context").Acquire(t.Context())).Context().Done()
		dropped(c.Lock("plain").Acquire(t.Context()))
		dropped(c.Lock("delayed").Acquire(t.Context(), WithLockDelay(time.Minute)))
		dropped(c.Election("election").Campaign(t.Context(), ""))
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			_, _, err := c.Lock("in a run").TryAcquire(ctx)
			return err
		}), nil)
		collectGarbage()
		log.awaitWarnings(t, 4)

		for _, step := range []struct {
			after time.Duration
			held  int
		}{{defaultTTL - 5*time.Second, 7}, {5 * time.Second, 4}, {time.Minute, 3}} {
			time.Sleep(step.after)
			if got := f.Held(); got != step.held {
				t.Fatalf("%d locks are held, want %d", got, step.held)
			}
		}
		if kept.Check() != nil || isClosed(lost) || isClosed(done) {
			t.Error("a handle that was still in use has ended")
		}
	}, log.option())
}

// HF-11.37
func TestCollectedHandleIsReleasedAtTheSessionDeadline(t *testing.T) {
	var log logBuffer
	var collector session.Collector
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		collector.Collect(dropped(c.Lock("plain").Acquire(t.Context())).reference())
		collector.Collect(dropped(c.Lock("delayed").Acquire(t.Context(), WithLockDelay(time.Minute))).reference())
		log.awaitWarnings(t, 2)
		for _, step := range []struct {
			after time.Duration
			held  int
		}{{defaultTTL - 5*time.Second, 2}, {5 * time.Second, 1}, {time.Minute, 0}} {
			time.Sleep(step.after)
			wantEqual(t, "grants", f.Held(), step.held)
		}
	}, log.option(), func(c *config) { c.collector = &collector })
}

// HF-11.37
func TestCollectedHandleDoesNotDelayClose(t *testing.T) {
	var log logBuffer
	var collector session.Collector
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		collector.Collect(dropped(c.Lock("a").Acquire(t.Context())).reference())
		log.awaitWarnings(t, 1)
		start := time.Now()
		wantErr(t, c.Close(t.Context()), nil)
		if took := time.Since(start); took > time.Second || f.Held() != 1 {
			t.Errorf("Close took %v and left %d locks, want no wait and a lock that expires", took, f.Held())
		}
	}, log.option(), func(c *config) { c.collector = &collector })
}
