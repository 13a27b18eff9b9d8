package sdkgo

import (
	"testing"
	"testing/synctest"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HF-11.26, HF-11.27, HF-11.29: an operator drains a prefix and reopens it.
func TestOperatorControls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()), holdfast.WithNamespace("ops"))
		ctx, admin, lock := testContext(t), c.Admin(), c.Lock("jobs/report", holdfast.WithWaitLimit(0))
		h, err := lock.Acquire(ctx, holdfast.WithMinHold(time.Hour))
		wantErr(t, err, nil)

		wantErr(t, admin.Freeze(ctx, "jobs", "migration"), nil)
		if got, err := admin.Freezes(ctx); len(got) != 1 || got[0].Prefix != "jobs" || got[0].Reason != "migration" {
			t.Errorf("Freezes = %v, %v; want the freeze of jobs", got, err)
		}
		// HF-4.14, HF-11.29
		_, _, err = c.Lock("jobs/free").TryAcquire(ctx)
		wantErr(t, err, holdfast.ErrSuspended)
		wantErr(t, err, holdfast.ErrUnavailable)
		_, err = c.AcquireDetached(ctx, c.Lock("jobs/free"), holdfast.WithWaitLimit(time.Millisecond))
		wantErr(t, err, holdfast.ErrSuspended)
		wantErr(t, c.Election("jobs/leader", holdfast.WithWaitLimit(0)).Lead(ctx, "", nil), holdfast.ErrSuspended)

		wantErr(t, admin.RequestRelease(ctx, h.Ref(), "drain", time.Hour), nil)
		select {
		case <-h.ReleaseRequested():
		case <-ctx.Done():
		}
		if r, _ := h.ReleaseRequest(); r.Reason != "drain" || time.Until(r.Deadline).Round(time.Hour) != time.Hour {
			t.Errorf("ReleaseRequest = %+v, want the reason and a deadline in an hour", r)
		}
		wantErr(t, h.Release(ctx), nil)
		wantErr(t, admin.Thaw(ctx, "jobs"), nil)

		_, err = lock.Acquire(ctx)
		wantErr(t, err, holdfast.ErrHeld)
		wantErr(t, admin.ClearTombstone(ctx, h.Name(), h.GrantID()), nil)
		wantErr(t, admin.ClearTombstone(ctx, h.Name(), h.GrantID()), holdfast.ErrInvalidArgument)
		_, err = lock.Acquire(ctx)
		wantErr(t, err, nil)
	})
}

// HF-11.25: a count of 0 must not turn a semaphore into an intention lock, which excludes nobody.
func TestInvalidPermitCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		for _, lock := range []*holdfast.Semaphore{c.Semaphore("s", holdfast.PolicyPermits).Take(0), c.Semaphore("s", -1), c.Semaphore("s", 1<<32+1)} {
			_, err := lock.Acquire(testContext(t))
			wantErr(t, err, holdfast.ErrInvalidArgument)
		}
	})
}

// HF-11.28
func TestOuterDeclarationApplies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		ctx := c.Declare(c.Declare(testContext(t), c.Lock("outer")), c.Lock("inner"))
		_, err := c.Lock("inner").Acquire(ctx)
		wantErr(t, err, holdfast.ErrDeclarationViolated)
	})
}
