package locktable

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-28.9, HF-29.7: a job that keeps its locks until another one wants them must hear of a deferred request.
func TestDeferredRequestAsksForRelease(t *testing.T) {
	for _, names := range [][]string{{"a", "b"}, {"b", "a"}} {
		f := newFixture(1)
		holder := f.declared("p", "a", "b")
		holder.NotifyContention = true
		f.mustApply(t, holder, lockcmd.Granted)
		f.mustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace}, lockcmd.Done)
		f.mustApply(t, f.declared("q", names...), lockcmd.Queued)
		if got := f.ReleaseRequests(1, 0); got != nil {
			t.Errorf("a frozen request for %s caused %+v", names[0], got)
		}
		f.mustApply(t, &lockcmd.Thaw{Namespace: lockcmd.DefaultNamespace}, lockcmd.Done)
		if got := f.ReleaseRequests(1, 0); len(got) != 1 {
			t.Errorf("a deferred request for %s caused %d release requests, want 1", names[0], len(got))
		}
	}
}

// HF-29.7: the batches of other tenants do not pay for deferred requests.
func TestUnchangedDeferredRequestsAreNotExamined(t *testing.T) {
	f := newFixture(1)
	f.mustApply(t, f.acquireX(1, "undeclared", "a"), lockcmd.Granted)
	for i := range lockcmd.MaxDeclarations {
		f.mustApply(t, f.declared(fmt.Sprint(i), "a"), lockcmd.Queued)
	}
	if allocs := testing.AllocsPerRun(10, func() { f.apply(nil) }); allocs > 0 {
		t.Errorf("an empty batch made %v allocations, want 0", allocs)
	}
}

// HF-29.8: an undeclared grant exposes a deferred request although no job or queue changes.
func TestUndeclaredGrantExposesDeferredRequest(t *testing.T) {
	f := newFixture(1)
	f.mustApply(t, f.acquireX(1, "undeclared", "a"), lockcmd.Granted)
	f.mustApply(t, f.declared("p", "a", "b"), lockcmd.Queued)
	f.mustApply(t, f.declared("q", "b", "a"), lockcmd.Queued)
	f.mustApply(t, f.acquireX(1, "q", "c"), lockcmd.Granted)
	f.mustHold(t, 3)
}

// HF-29.6, HF-29.10: the only unsafe request closes a chain through all jobs.
func TestSafetyAtTheDeclarationLimit(t *testing.T) {
	f := newFixture(1)
	for i := range lockcmd.MaxDeclarations - 1 {
		f.mustApply(t, f.declared(fmt.Sprint(i), fmt.Sprint(i), fmt.Sprint(i+1)), lockcmd.Granted)
	}
	last := fmt.Sprint(lockcmd.MaxDeclarations - 1)
	f.mustApply(t, f.declared("last", "free", last, "0"), lockcmd.Granted)
	f.mustApply(t, f.declared("last", last, "free", "0"), lockcmd.Queued)
	f.mustApply(t, f.declared("excess", last, "0"), lockcmd.Rejected)
}

// HF-27.7, HF-28.8: a thaw reveals many deadlocks at once.
func TestThawCausesManyPermitVictims(t *testing.T) {
	const owners = 200
	f := newFixture(1)
	takeAll := func(want lockcmd.Outcome) {
		for i := range owners {
			a := f.acquireIn(lockcmd.IX, 1, fmt.Sprint(i), fmt.Sprint("pool", i))
			a.Claims[0].Permits, a.Claims[0].Take = 1, 1
			f.mustApply(t, a, want)
		}
	}
	takeAll(lockcmd.Granted)
	f.mustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace}, lockcmd.Done)
	if got := f.Status().Freezes; got != 1 {
		t.Errorf("the status has %d freezes, want 1", got)
	}
	takeAll(lockcmd.Queued)
	effects := f.applyWithAllocLimit(t, owners*200_000, &lockcmd.Thaw{Namespace: lockcmd.DefaultNamespace})
	events := slices.Clone(effects.Events)
	if effects.Backlog { // the review continues (HF-4.13)
		events = append(events, f.applyWithAllocLimit(t, owners*200_000).Events...)
	}
	if victims := slices.DeleteFunc(events, func(e lockcmd.Event) bool { return e.Outcome != lockcmd.DeadlockVictim }); len(victims) != owners {
		t.Errorf("got %d victims, want %d", len(victims), owners)
	}
}

// BenchmarkListeners checks 2,000 listeners against 1,000 waiters of their own owner (HF-28.9).
func BenchmarkListeners(b *testing.B) {
	f := newFixture(1)
	f.mustApply(b, f.acquireX(1, "other", "t/other"), lockcmd.Granted)
	for i := range 2000 {
		a := f.acquireX(1, "owner", fmt.Sprint("t/", i))
		a.NotifyContention = true
		f.mustApply(b, a, lockcmd.Granted)
	}
	var waits []lockcmd.Command
	for range 1000 {
		waits = append(waits, f.acquireX(1, "owner", "t"))
	}
	f.apply(waits)
	used := cpuTime()
	for b.Loop() {
		f.noteWaiter(f.namespaces[lockcmd.DefaultNamespace].order.First)
		f.apply(nil)
	}
	b.ReportMetric(float64(cpuTime()-used)/float64(b.N), "cpu-ns/op")
}
