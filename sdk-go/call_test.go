package holdfast

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.7: each timeout doubles the next one, up to 12s. Fast responses reverse that.
func TestAttemptTimeoutAdapts(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		var starts []time.Time
		hang := func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" {
				starts = append(starts, time.Now())
			}
			return fakecluster.Fault{Hang: call.Method == "Execute"}
		}
		wantGaps := func(want ...time.Duration) {
			t.Helper()
			for i, lower := range want {
				if gap := starts[i+1].Sub(starts[i]); gap < lower || gap > lower+300*time.Millisecond {
					t.Errorf("attempt %d ended after %v, want %v", i+1, gap, lower)
				}
			}
			starts = nil
		}
		f.Inject(hang)
		got := acquireAsync(c, "b")
		time.Sleep(35 * time.Second)
		f.Inject(nil)
		wantGaps(3*time.Second, 6*time.Second, 12*time.Second)
		if a := <-got; a.err != nil {
			t.Fatal(a.err)
		}
		for range 2 {
			if err := must[*Handle](t)(c.Lock("c").Acquire(t.Context())).Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if level := c.transport.Timeouts.Level.Load(); level != 0 {
			t.Errorf("level %d after four fast responses, want 0", level)
		}
		for range 10 { // refills the retry budget
			_ = must[*Handle](t)(c.Lock("c").Acquire(t.Context())).Release(t.Context())
		}
		f.Inject(hang)
		got = acquireAsync(c, "d")
		time.Sleep(10 * time.Second)
		f.Inject(nil)
		wantGaps(3*time.Second, 6*time.Second)
		<-got
	}, WithTTL(10*time.Minute)) // avoids renewals, whose fast responses would lower the timeout
}

func TestStreamOpenTimeoutAdapts(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait() // until its stream is open
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Events" {
				return fakecluster.Fault{RequestDelay: 8 * time.Second}
			}
			return fakecluster.Fault{}
		})
		before := f.Count("Events")
		f.BreakStreams()
		time.Sleep(9 * time.Second)
		if calls := f.Count("Events") - before; calls != 1 {
			t.Errorf("opened %d streams, want 1", calls)
		}
	})
}

func TestCancelledCallDoesNotLowerTimeout(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "GetLock"}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := c.GetLock(ctx, "a"); err == nil || c.transport.Timeouts.Level.Load() != transport.MaxTimeoutLevel {
			t.Error(err, c.transport.Timeouts.Level.Load())
		}
	})
}

// Even at the highest timeout level, a read has time to try a second endpoint.
func TestReadFailsOverWithinCallTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		firstHost := ""
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			firstHost = cmp.Or(firstHost, call.Host)
			return fakecluster.Fault{Hang: call.Host == firstHost}
		})
		if _, err := c.GetLock(t.Context(), "a"); err != nil {
			t.Errorf("no failover from %s: %v", firstHost, err)
		}
	})
}

// HF-11.12
func TestFullLimitersAreIndependentAndTimeOutAsUnavailable(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "GetLock" || call.Method == "Renew"}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		errs := make([]error, 4*transport.ConcurrencyLimit)
		var all sync.WaitGroup
		for i := range len(errs) / 2 {
			all.Go(func() { _, errs[2*i] = c.GetLock(ctx, "a") })
			all.Go(func() { _, errs[2*i+1] = c.RenewDetached(ctx, GrantRef{SessionID: 1, GrantID: 1}) })
		}
		synctest.Wait()
		must[*Handle](t)(c.Lock("a").Acquire(ctx))
		if reads, renewals := f.Count("GetLock"), f.Count("Renew"); reads != transport.ConcurrencyLimit || renewals != transport.ConcurrencyLimit {
			t.Errorf("%d reads and %d renewals are in flight", reads, renewals)
		}
		all.Wait()
		for i, err := range errs {
			sentRenewal := i%2 == 1 && reasonOf(err) == ErrOutcomeUnknown
			if reasonOf(err) != ErrUnavailable && !sentRenewal || !errors.Is(err, ctx.Err()) {
				t.Fatalf("got %v (%v), want UNAVAILABLE", reasonOf(err), err)
			}
		}
		f.Inject(nil)
		must[*LockInfo](t)(c.GetLock(t.Context(), "a"))
	})
}

func TestCancelledReadsAreNotUnavailable(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: true} })
		ctx, cancel := context.WithCancel(t.Context())
		errs := make([]error, 2*transport.ConcurrencyLimit)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() { _, errs[i] = c.GetLock(ctx, "a") })
		}
		synctest.Wait()
		cancel()
		all.Wait()
		f.Inject(nil)
		for _, err := range errs {
			if reasonOf(err) != ErrCancelled || !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnavailable) {
				t.Fatalf("got %v (%v), want CANCELLED", reasonOf(err), err)
			}
		}
	})
}

// HF-11.9, HF-11.12: a release ignores cancellation, so the end of its grace period counts as a
// timeout.
func TestDetachedReleaseTimesOutAsUnavailable(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: true} })
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		errs := make([]error, 3*transport.ConcurrencyLimit)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() { _, errs[i] = c.ReleaseDetached(ctx, GrantRef{SessionID: 1, GrantID: 1}) })
		}
		all.Wait()
		f.Inject(nil)
		for _, err := range errs {
			if reasonOf(err) != ErrUnavailable && reasonOf(err) != ErrOutcomeUnknown { // the latter if it was sent
				t.Fatalf("got %v (%v), want UNAVAILABLE", reasonOf(err), err)
			}
		}
	})
}

// An errgroup cancels its context with the error of another call.
func TestForeignCancelCauseIsNotReturnedAsResult(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(&Error{Reason: ErrHeld, Message: "another is held"})
		_, _, err := c.Lock("free").TryAcquire(ctx)
		wantErr(t, err, context.Canceled)
	})
}

// The error names the earlier failure, not the attempt that the deadline interrupted.
func TestDeadlineErrorIncludesLastFailure(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		calls := 0
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method != "GetLock" {
				return fakecluster.Fault{}
			}
			calls++
			if calls == 1 {
				return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeUnavailable, &v1.Error{
					Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM, Message: "there is no quorum"})}
			}
			return fakecluster.Fault{Hang: true}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.GetLock(ctx, "a")
		if calls != 2 || err == nil || !strings.Contains(err.Error(), "there is no quorum") {
			t.Fatal(calls, err)
		}
		f.Inject(nil)
	})
}
