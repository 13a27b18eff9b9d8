package locktable_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// HF-28.9, HF-29.7: a job that keeps its locks until another one wants them must hear of a deferred request.
func TestDeferredRequestAsksForRelease(t *testing.T) {
	for _, names := range [][]string{{"a", "b"}, {"b", "a"}} {
		f := tabletest.NewFixture(1)
		holder := f.Declared("p", "a", "b")
		holder.NotifyContention = true
		f.MustApply(t, holder, lockcmd.Granted)
		f.MustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace}, lockcmd.Done)
		f.MustApply(t, f.Declared("q", names...), lockcmd.Queued)
		if got := view.ReleaseRequests(f.Table, 1, 0); got != nil {
			t.Errorf("a frozen request for %s caused %+v", names[0], got)
		}
		f.MustApply(t, &lockcmd.Thaw{Namespace: lockcmd.DefaultNamespace}, lockcmd.Done)
		if got := view.ReleaseRequests(f.Table, 1, 0); len(got) != 1 {
			t.Errorf("a deferred request for %s caused %d release requests, want 1", names[0], len(got))
		}
	}
}

// HF-29.7: the batches of other tenants do not pay for deferred requests.
func TestUnchangedDeferredRequestsAreNotExamined(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, f.AcquireX(1, "undeclared", "a"), lockcmd.Granted)
	for i := range lockcmd.MaxDeclarations {
		f.MustApply(t, f.Declared(fmt.Sprint(i), "a"), lockcmd.Queued)
	}
	if allocs := testing.AllocsPerRun(10, func() { f.Send(nil) }); allocs > 0 {
		t.Errorf("an empty batch made %v allocations, want 0", allocs)
	}
}

// HF-29.8: an undeclared grant exposes a deferred request although no job or queue changes.
func TestUndeclaredGrantExposesDeferredRequest(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, f.AcquireX(1, "undeclared", "a"), lockcmd.Granted)
	f.MustApply(t, f.Declared("p", "a", "b"), lockcmd.Queued)
	f.MustApply(t, f.Declared("q", "b", "a"), lockcmd.Queued)
	f.MustApply(t, f.AcquireX(1, "q", "c"), lockcmd.Granted)
	tabletest.MustHold(f.Table, t, 3)
}

// HF-29.6, HF-29.10: the only unsafe request closes a chain through all jobs.
func TestSafetyAtTheDeclarationLimit(t *testing.T) {
	f := tabletest.NewFixture(1)
	for i := range lockcmd.MaxDeclarations - 1 {
		f.MustApply(t, f.Declared(fmt.Sprint(i), fmt.Sprint(i), fmt.Sprint(i+1)), lockcmd.Granted)
	}
	last := fmt.Sprint(lockcmd.MaxDeclarations - 1)
	f.MustApply(t, f.Declared("last", "free", last, "0"), lockcmd.Granted)
	f.MustApply(t, f.Declared("last", last, "free", "0"), lockcmd.Queued)
	f.MustApply(t, f.Declared("excess", last, "0"), lockcmd.Rejected)
}

// HF-27.7, HF-28.8: a thaw reveals many deadlocks at once.
func TestThawCausesManyPermitVictims(t *testing.T) {
	const owners = 200
	f := tabletest.NewFixture(1)
	takeAll := func(want lockcmd.Outcome) {
		for i := range owners {
			a := f.AcquireIn(lockcmd.IX, 1, fmt.Sprint(i), fmt.Sprint("pool", i))
			a.Claims[0].Permits, a.Claims[0].Take = 1, 1
			f.MustApply(t, a, want)
		}
	}
	takeAll(lockcmd.Granted)
	f.MustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace}, lockcmd.Done)
	if got := f.Status().Freezes; got != 1 {
		t.Errorf("the status has %d freezes, want 1", got)
	}
	takeAll(lockcmd.Queued)
	effects := applyWithAllocLimit(f, t, owners*200_000, &lockcmd.Thaw{Namespace: lockcmd.DefaultNamespace})
	events := slices.Clone(effects.Events)
	if effects.Backlog { // the review continues (HF-4.13)
		events = append(events, applyWithAllocLimit(f, t, owners*200_000).Events...)
	}
	if victims := slices.DeleteFunc(events, func(e lockcmd.Event) bool { return e.Outcome != lockcmd.DeadlockVictim }); len(victims) != owners {
		t.Errorf("got %d victims, want %d", len(victims), owners)
	}
}

// BenchmarkListeners checks 2,000 listeners against 1,000 waiters of their own owner (HF-28.9).
func BenchmarkListeners(b *testing.B) {
	f := tabletest.NewFixture(1)
	f.MustApply(b, f.AcquireX(1, "other", "t/other"), lockcmd.Granted)
	for i := range 2000 {
		a := f.AcquireX(1, "owner", fmt.Sprint("t/", i))
		a.NotifyContention = true
		f.MustApply(b, a, lockcmd.Granted)
	}
	var waits []lockcmd.Command
	for range 1000 {
		waits = append(waits, f.AcquireX(1, "owner", "t"))
	}
	f.Send(waits)
	used := tabletest.CpuTime()
	for b.Loop() {
		f.State().NoteWaiter(f.State().Namespaces[lockcmd.DefaultNamespace].Order.First)
		f.Send(nil)
	}
	b.ReportMetric(float64(tabletest.CpuTime()-used)/float64(b.N), "cpu-ns/op")
}
