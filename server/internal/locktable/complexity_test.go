package locktable

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Commands that each stopped all nodes for seconds, since their work grew with the square of something. The memory that they
// allocate grew with it, and is the same on any machine.

// applyWithin applies a batch, which may allocate so many bytes.
func (w *world) applyWithin(t *testing.T, most int, commands ...Command) Effects {
	t.Helper()
	before := allocated()
	effects := w.apply(commands)
	if bytes := allocated() - before; bytes > uint64(most) {
		t.Errorf("%d bytes were allocated, not %d at most", bytes, most)
	}
	return effects
}

// HF-8.2, HF-8.6 One asks with priority for a table, whose rows are held by many who wait for it, perhaps by way of another.
func TestManyVictimsOfOneRequest(t *testing.T) {
	const rows = 1000
	for _, wanted := range []string{"a", "b"} {
		w := opened(1)
		w.do(t, w.wants(1, "0500 asks", "a"), Granted)
		w.do(t, w.wants(1, "between", "b"), Granted)
		if wanted == "b" {
			w.do(t, w.wants(1, "between", "a"), Queued)
		}
		var want, victims []string
		for i := range rows {
			want = append(want, fmt.Sprintf("%04d", i))
			owner := fmt.Sprintf("%04d", i*7%rows)
			w.do(t, w.wants(1, owner, "table/"+owner), Granted)
			w.do(t, w.wantsIn(S, 1, owner, wanted), Queued)
		}
		table := w.wants(1, "0500 asks", "table")
		table.Priority = 1
		for _, e := range w.applyWithin(t, rows*10_000, table).Events {
			if e.Outcome != DeadlockVictim {
				continue
			}
			if victims = append(victims, e.Owner); e.Cycle[0].Owner != min(e.Owner, table.Owner) {
				t.Errorf("a cycle is written %v", e.Cycle)
			}
		}
		if !slices.Equal(victims, want) {
			t.Errorf("the victims are %v", victims)
		}
	}
}

// HF-8.3, HF-8.6 A reader of a row goes on to write another, behind many who wait to read the table, behind one who waits for its row.
// Each of them is turned, and each turn took two searches through all waiters.
func TestManyTurnsOfOneRequest(t *testing.T) {
	const readers, writers = 200, 1000
	w := opened(1)
	w.do(t, w.wantsIn(S, 1, "goes on", "table/read"), Granted)
	w.do(t, w.wants(1, "writes", "table/written"), Granted)
	w.do(t, w.wants(1, "waits", "table/read"), Queued)
	for i := range writers {
		if i%(writers/readers) == 0 {
			w.do(t, w.wantsIn(S, 1, fmt.Sprint("reader ", i), "table"), Queued)
		}
		w.do(t, w.wants(1, fmt.Sprint("writer ", i), "table/written"), Queued)
	}
	turns := 0
	for _, e := range w.applyWithin(t, 20_000_000, w.wants(1, "goes on", "table/next")).Events {
		if e.Kind == EventDeadlock && e.Victim == (Index{}) {
			turns++
		}
	}
	if turns < readers {
		t.Errorf("%d turns", turns)
	}
}

// HF-8.3, HF-8.6 All pairs were listed, to try 64 of them.
func TestACycleOfOwnersWithManyWaits(t *testing.T) {
	const waits = 300
	w := opened(3)
	w.do(t, w.wants(1, "", "a"), Granted)
	w.do(t, w.wants(3, "", "b"), Granted)
	for i := range 2 * waits {
		w.do(t, w.wants(SessionID(2+i/waits), "", "a"), Queued)
	}
	if got := w.applyWithin(t, waits*2000, w.wants(2, "", "b")).Results[0]; got.Outcome != DeadlockVictim {
		t.Errorf("%+v", got)
	}
}

// HF-5.2 Only the name of a conversion and its ancestors change, of the two thousand that a grant may hold.
func TestAConversionOfOneDeepClaimAmongMany(t *testing.T) {
	w := opened(1)
	all := w.wants(1, "", "")
	all.Claims = nil
	for i := range 64 {
		all.Claims = append(all.Claims, Claim{fmt.Sprint("root/", i, strings.Repeat("/a", 30)), S})
	}
	grant := w.do(t, all, Granted).Grant.ID
	for _, mode := range []Mode{X, S, None} {
		convert := &Convert{Caller: w.caller(1, 1000), Grant: grant, Name: all.Claims[1].Name, Mode: mode}
		if got := w.applyWithin(t, 80_000, convert).Results[0]; got.Outcome != Granted {
			t.Errorf("%+v", got)
		}
	}
	if err := w.CheckInvariants(); err != nil {
		t.Error(err)
	}
}

// HF-2.3a Each batch that left a backlog sorted all namespaces.
func TestABacklogBesideManyNamespaces(t *testing.T) {
	const namespaces = 20_000
	w := &world{Table: NewWithTuning(Tuning{BatchWork: 1, PassLimit: 1, DedupEntries: 1, RetainedSessions: 1})}
	for i := range namespaces {
		w.apply([]Command{&OpenSession{Namespace: fmt.Sprint("n", i), TTL: day}})
	}
	for i := range 10 {
		w.do(t, &Acquire{Caller: Caller{Session: 1}, Claims: []Claim{{fmt.Sprint(i), X}}}, Granted)
	}
	w.apply([]Command{&CloseSession{Session: 1}})
	if !w.applyWithin(t, namespaces).Backlog {
		t.Error("no backlog is left")
	}
}

// timed measures one step in a table that is made anew for it each time.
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

// Work by the square that allocates nothing.
func BenchmarkSquares(b *testing.B) {
	b.Run("victims that lose their locks", timed(func(b *testing.B) func() {
		w := opened(1)
		w.do(b, w.wants(1, "asks", "a"), Granted)
		for i := range 10_000 {
			owner := strconv.Itoa(i)
			w.do(b, w.wants(1, owner, "table/"+owner), Granted)
			waits := w.wantsIn(S, 1, owner, "a")
			waits.OnDeadlock = ReleaseOwner
			w.do(b, waits, Queued)
		}
		table := w.wants(1, "asks", "table")
		table.Priority = 1
		return func() { w.apply([]Command{table}) }
	}))
	b.Run("re-entries of a crowded name", func(b *testing.B) { // they take far less time than their table
		w := opened(101)
		for i := range 100_000 {
			w.do(b, w.wants(SessionID(2+i%100), "", "table/"+strconv.Itoa(i)), Granted)
		}
		w.do(b, w.wants(1, "", "table/x"), Granted)
		w.do(b, w.wants(1, "", "table/y"), Granted)
		for b.Loop() {
			for range 1024 {
				w.do(b, w.wantsIn(IX, 1, "", "table"), Granted)
			}
		}
	})
	b.Run("tombstones below one name", timed(func(b *testing.B) func() {
		w := opened(100)
		for i := range 100_000 {
			row := w.wants(SessionID(1+i%100), "", "table/"+strconv.Itoa(i))
			row.LockDelay = 1000
			w.do(b, row, Granted)
		}
		return func() {
			for w.index += uint64(day); w.live > 0 || len(w.tombstones) > 0; {
				w.apply(nil)
			}
		}
	}))
}
