package holdfast

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.12: the last calls queue for longer than the attempt timeout, yet none is retried.
func TestCallsTakeTurns(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(fakeCall) fault { return fault{requestDelay: time.Second} })
		start, errs := time.Now(), make([]error, 5*transport.ConcurrencyLimit)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() { _, errs[i] = c.GetLock(t.Context(), "a") })
		}
		all.Wait()
		if took, err := time.Since(start), errors.Join(errs...); took != 5*time.Second || f.count("GetLock") != len(errs) || err != nil {
			t.Errorf("%d calls in %v, %v; want %d in 5s", f.count("GetLock"), took, err, len(errs))
		}
	})
}

// HF-11.12
func TestFullLanesHoldUpNobodyElseAndAreLeftWithOneReason(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "GetLock" || k.method == "Renew"} })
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
		if reads, renewals := f.count("GetLock"), f.count("Renew"); reads != transport.ConcurrencyLimit || renewals != transport.ConcurrencyLimit {
			t.Errorf("%d reads and %d renewals are in flight", reads, renewals)
		}
		all.Wait()
		for _, err := range errs {
			if reasonOf(err) != ReasonUnavailable || !errors.Is(err, ctx.Err()) {
				t.Fatalf("got %v (%v), want UNAVAILABLE", reasonOf(err), err)
			}
		}
		f.inject(nil)
		must[*LockInfo](t)(c.GetLock(t.Context(), "a"))
	})
}

func TestReadsThatAreCancelledBlameNobody(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(fakeCall) fault { return fault{hang: true} })
		ctx, cancel := context.WithCancel(t.Context())
		errs := make([]error, 2*transport.ConcurrencyLimit)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() { _, errs[i] = c.GetLock(ctx, "a") })
		}
		synctest.Wait()
		cancel()
		all.Wait()
		f.inject(nil)
		for _, err := range errs {
			if reasonOf(err) != ReasonCancelled || !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnavailable) {
				t.Fatalf("got %v (%v), want CANCELLED", reasonOf(err), err)
			}
		}
	})
}

// HF-11.9, HF-11.12: a release ignores cancellation, so the end of its grace period counts as a
// timeout.
func TestReleasesWhoseGraceIsOverAreUnavailable(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(fakeCall) fault { return fault{hang: true} })
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		errs := make([]error, 3*transport.ConcurrencyLimit)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() { _, errs[i] = c.ReleaseDetached(ctx, GrantRef{SessionID: 1, GrantID: 1}) })
		}
		all.Wait()
		f.inject(nil)
		for _, err := range errs {
			if reasonOf(err) != ReasonUnavailable {
				t.Fatalf("got %v (%v), want UNAVAILABLE", reasonOf(err), err)
			}
		}
	})
}
