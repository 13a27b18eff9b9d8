package locktable_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Regression tests for commands with quadratic cost, which would stall every node. They limit
// allocated bytes, which unlike time do not depend on the machine.

// applyWithAllocLimit applies a batch and fails the test if it allocates more than limit bytes.
func applyWithAllocLimit(f *tabletest.Fixture, t *testing.T, limit int, commands ...lockcmd.Command) lockcmd.Effects {
	t.Helper()
	before := tabletest.Allocated()
	effects := f.Send(commands)
	if bytes := tabletest.Allocated() - before; bytes > uint64(limit) {
		t.Errorf("allocated %d bytes, want at most %d", bytes, limit)
	}
	return effects
}

// HF-8.2, HF-8.6: a high-priority table request deadlocks with 1,000 row holders that wait for its
// owner directly or indirectly.
func TestOneRequestCausesManyVictims(t *testing.T) {
	const rows = 1000
	for _, wanted := range []string{"a", "b"} {
		f := tabletest.NewFixture(1)
		f.MustApply(t, f.AcquireX(1, "0500 requester", "a"), lockcmd.Granted)
		f.MustApply(t, f.AcquireX(1, "between", "b"), lockcmd.Granted)
		if wanted == "b" {
			f.MustApply(t, f.AcquireX(1, "between", "a"), lockcmd.Queued)
		}
		var want, victims []string
		for i := range rows {
			want = append(want, fmt.Sprintf("%04d", i))
			owner := fmt.Sprintf("%04d", i*7%rows)
			f.MustApply(t, f.AcquireX(1, owner, "table/"+owner), lockcmd.Granted)
			f.MustApply(t, f.AcquireIn(lockcmd.S, 1, owner, wanted), lockcmd.Queued)
		}
		table := f.AcquireX(1, "0500 requester", "table")
		table.Priority = 1
		for _, e := range applyWithAllocLimit(f, t, rows*10_000, table).Events {
			if e.Outcome != lockcmd.DeadlockVictim {
				continue
			}
			victims = append(victims, e.Owner)
			if e.Cycle[0].Owner != min(e.Owner, table.Owner) {
				t.Errorf("cycle does not start at its smallest owner: %v", e.Cycle)
			}
		}
		if !slices.Equal(victims, want) {
			t.Errorf("wrong victims or order: %v", victims)
		}
	}
}

// HF-8.3, HF-8.6: a row reader requests another row behind 200 table readers that indirectly wait
// for it. The resulting reorders must not each search all waiters.
func TestOneRequestCausesManyReorders(t *testing.T) {
	const readers, writers = 200, 1000
	f := tabletest.NewFixture(1)
	f.State().Tuning.Steps *= 5 // by default, the request would be aborted after 50 reorders (HF-8.7)
	f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "active", "table/read"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "writer", "table/written"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "waiter", "table/read"), lockcmd.Queued)
	for i := range writers {
		if i%(writers/readers) == 0 {
			f.MustApply(t, f.AcquireIn(lockcmd.S, 1, fmt.Sprint("reader ", i), "table"), lockcmd.Queued)
		}
		f.MustApply(t, f.AcquireX(1, fmt.Sprint("writer ", i), "table/written"), lockcmd.Queued)
	}
	reorders := 0
	for _, e := range applyWithAllocLimit(f, t, 20_000_000, f.AcquireX(1, "active", "table/next")).Events {
		if e.Kind == lockcmd.EventDeadlock && e.Victim == (lockcmd.Index{}) {
			reorders++
		}
	}
	if reorders < readers {
		t.Errorf("got %d reorders, want at least one per reader", reorders)
	}
}

// HF-8.3, HF-8.6: choosing 64 soft edges must not enumerate all pairs of waits.
func TestCycleOfOwnersWithManyWaits(t *testing.T) {
	const waits = 300
	f := tabletest.NewFixture(3)
	f.MustApply(t, f.AcquireX(1, "", "a"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(3, "", "b"), lockcmd.Granted)
	for i := range 2 * waits {
		f.MustApply(t, f.AcquireX(lockcmd.SessionID(2+i/waits), "", "a"), lockcmd.Queued)
	}
	if got := applyWithAllocLimit(f, t, waits*2000, f.AcquireX(2, "", "b")).Results[0]; got.Outcome != lockcmd.DeadlockVictim {
		t.Errorf("got %+v, want DeadlockVictim", got)
	}
}

// HF-5.2: a conversion updates only one path among the grant's roughly 2,000 holds.
func TestConvertOneOfManyDeepClaims(t *testing.T) {
	f := tabletest.NewFixture(1)
	all := f.AcquireX(1, "", "")
	all.Claims = nil
	for i := range 64 {
		all.Claims = append(all.Claims, lockcmd.Claim{Name: fmt.Sprint("root/", i, strings.Repeat("/a", 30)), Mode: lockcmd.S})
	}
	grant := f.MustApply(t, all, lockcmd.Granted).Grant.ID
	for _, mode := range []lockcmd.Mode{lockcmd.X, lockcmd.S, lockcmd.None} {
		convert := &lockcmd.Convert{Caller: f.Caller(1, 1000), Grant: grant, Name: all.Claims[1].Name, Mode: mode}
		if got := applyWithAllocLimit(f, t, 80_000, convert).Results[0]; got.Outcome != lockcmd.Granted {
			t.Errorf("got %+v, want Granted", got)
		}
	}
	if err := invariant.Check(f.Table); err != nil {
		t.Error(err)
	}
}

// HF-2.3a: a batch that leaves a backlog must not visit every namespace.
func TestBacklogCostIsIndependentOfNamespaces(t *testing.T) {
	const namespaces = 20_000
	f := &tabletest.Fixture{Table: locktable.NewWithTuning(lockcmd.Tuning{BatchWork: 1, PassLimit: 1, DedupEntries: 1, RetainedSessions: 1})}
	for i := range namespaces {
		f.Send([]lockcmd.Command{&lockcmd.OpenSession{Namespace: fmt.Sprint("n", i), TTL: tabletest.Day}})
	}
	for i := range 10 {
		f.MustApply(t, &lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1}, Claims: []lockcmd.Claim{{Name: fmt.Sprint(i), Mode: lockcmd.X}}}, lockcmd.Granted)
	}
	f.Send([]lockcmd.Command{&lockcmd.CloseSession{Session: 1}})
	if !applyWithAllocLimit(f, t, namespaces).Backlog {
		t.Error("backlog is empty")
	}
}

// timed returns a benchmark that measures step and excludes prepare.
func timed(prepare func(b *testing.B) (step func())) func(*testing.B) {
	return func(b *testing.B) {
		for range b.N {
			b.StopTimer()
			step := prepare(b)
			b.StartTimer()
			step()
		}
	}
}

// BenchmarkWorstCases covers potentially quadratic operations that an allocation limit cannot
// detect.
func BenchmarkWorstCases(b *testing.B) {
	b.Run("victims that lose their locks", timed(func(b *testing.B) func() {
		f := tabletest.NewFixture(1)
		f.MustApply(b, f.AcquireX(1, "requester", "a"), lockcmd.Granted)
		for i := range 10_000 {
			owner := strconv.Itoa(i)
			f.MustApply(b, f.AcquireX(1, owner, "table/"+owner), lockcmd.Granted)
			waits := f.AcquireIn(lockcmd.S, 1, owner, "a")
			waits.OnDeadlock = lockcmd.ReleaseOwner
			f.MustApply(b, waits, lockcmd.Queued)
		}
		table := f.AcquireX(1, "requester", "table")
		table.Priority = 1
		return func() { f.Send([]lockcmd.Command{table}) }
	}))
	b.Run("re-entries of a widely held name", func(b *testing.B) { // setup is slow, so the table is reused
		f := tabletest.NewFixture(101)
		for i := range 100_000 {
			f.MustApply(b, f.AcquireX(lockcmd.SessionID(2+i%100), "", "table/"+strconv.Itoa(i)), lockcmd.Granted)
		}
		f.MustApply(b, f.AcquireX(1, "", "table/x"), lockcmd.Granted)
		f.MustApply(b, f.AcquireX(1, "", "table/y"), lockcmd.Granted)
		for b.Loop() {
			for range 1024 {
				f.MustApply(b, f.AcquireIn(lockcmd.IX, 1, "", "table"), lockcmd.Granted)
			}
		}
	})
	b.Run("tombstones below one name", timed(func(b *testing.B) func() {
		f := tabletest.NewFixture(100)
		for i := range 100_000 {
			row := f.AcquireX(lockcmd.SessionID(1+i%100), "", "table/"+strconv.Itoa(i))
			row.LockDelay = 1000
			f.MustApply(b, row, lockcmd.Granted)
		}
		return func() {
			for f.LastIndex += uint64(tabletest.Day); f.State().GrantCount > 0 || len(f.State().Tombstones) > 0; {
				f.Send(nil)
			}
		}
	}))
}
