package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

var admins = []string{policy.AdminGroup}

// HF-20.1, HF-20.2
func TestHoldsWaitsAndEnds(t *testing.T) {
	n := newNode(t)
	a, b := n.session("a"), n.session("b")
	tree := n.acquire(a, lockcmd.S, "db") // entry 4
	multi := n.acquire(b, lockcmd.S, "db/t", "log")
	n.apply(&lockcmd.Convert{Caller: b, Grant: multi, Name: "db/t", Mode: lockcmd.X, WaitLimit: day})
	n.apply(&lockcmd.RevokeGrant{Principal: "operator", Groups: admins, Grant: tree, Reason: "stuck"})
	n.cycle(b, "db/t", 1) // a re-entry
	n.apply(&lockcmd.Convert{Caller: b, Grant: multi, Name: "db/t", Mode: lockcmd.None})
	n.acquire(a, lockcmd.IX, "db")
	n.acquire(a, lockcmd.X, "log")

	n.want(Query{Name: "db/t", Limit: 1},
		"4-7 a holds [db:S] revoked operator stuck",
		"5-7 b holds [db/t:S log:S] converted",
		"7-10 b holds [db/t:X log:S] converted",
		"6-7 b waits [db/t:X] granted")
	n.want(n.instant("db/t/row", 8), "7-10 b holds [db/t:X log:S] converted")
	n.want(n.instant("db/t", 11))
	n.want(n.instant("log", 12), "10- b holds [log:S]", "12- a waits [log:X]")
	n.want(Query{Name: "db/t", Namespace: "other"})
	n.want(Query{Name: "d", Subtree: true})
	n.want(n.instant("db/t", 13), "12- not applied")
	n.want(Query{Name: "unused", Stale: true}, "12- not applied")
}

// HF-20.4: a wait that began in an earlier block is found although it is in no queue.
func TestWaitsOutsideTheQueue(t *testing.T) {
	n := newNode(t, func(c *Config) { c.blockBytes = 0 })
	a, b := n.session("a"), n.session("b")
	n.apply(&lockcmd.Freeze{Groups: admins, Namespace: namespace, Prefix: "db"})
	n.acquire(a, lockcmd.X, "db") // entry 5
	n.flush()
	n.cycle(b, "other", 2)
	n.want(n.instant("db/t", 9), "5- a waits [db:X]")

	// The backlog ends the wait only after the grants of the other session.
	n.acquireMany(b, 1500, "")
	n.apply(&lockcmd.CloseSession{Session: b.Session}, &lockcmd.CloseSession{Session: a.Session})
	n.want(n.instant("db/t", 11), "5- a waits [db:X]")
}

// HF-20.1: the backlog ends these grants over several entries.
func TestRevokerOfLargeSession(t *testing.T) {
	n := newNode(t, func(c *Config) { c.blockBytes = 0 })
	a := n.session("a")
	n.acquireMany(a, 1500, "")
	n.apply(&lockcmd.RevokeSession{Principal: "operator", Groups: admins, Session: a.Session, Reason: "runaway"})
	n.apply()
	n.want(Query{Name: "many/1499"}, "3-5 a holds [many/1499:X] revoked operator runaway")
}

// HF-20.1: the revoker is the operator who set the deadline, not one who repeated the request.
func TestRevokerOfReleaseRequest(t *testing.T) {
	n := newNode(t)
	a, b := n.session("a"), n.session("b")
	grant := n.acquire(a, lockcmd.S, "db")
	n.acquire(b, lockcmd.S, "db")
	n.apply(&lockcmd.Convert{Caller: a, Grant: grant, Mode: lockcmd.X, WaitLimit: 60_000})
	n.apply(&lockcmd.RequestRelease{Principal: "first", Groups: admins, Grant: grant, Reason: "deploy", RevokeAfter: 2000})
	n.apply(&lockcmd.RequestRelease{Principal: "second", Groups: admins, Grant: grant, Reason: "deploy", RevokeAfter: 9000})
	n.apply()
	n.want(Query{Name: "db"}, "4-9 a holds [db:S] revoked first deploy", "5- b holds [db:S]", "6-9 a waits [db:X] cancelled first deploy")
}

func (n *node) acquireMany(caller lockcmd.Caller, count int, metadata string) {
	var commands []lockcmd.Command
	for i := range count {
		c := acquire(caller, lockcmd.X, fmt.Sprint("many/", i))
		c.Metadata = metadata
		commands = append(commands, c)
	}
	n.apply(commands...)
}

// HF-20.4
func TestIntervalsAcrossGaps(t *testing.T) {
	n := newNode(t)
	a := n.session("a")
	ends, converts := n.acquire(a, lockcmd.X, "ends"), n.acquire(a, lockcmd.S, "converts")
	n.acquire(a, lockcmd.X, "stays")
	n.flush()
	n.apply() // entry 6
	var starts, hidden lockcmd.GrantID
	n.miss(func() {
		n.release(a, ends)
		n.apply(&lockcmd.Convert{Caller: a, Grant: converts, Mode: lockcmd.X})
		starts, hidden = n.acquire(a, lockcmd.X, "starts"), n.acquire(a, lockcmd.X, "hidden")
	})
	n.apply()
	n.release(a, starts)
	n.want(n.instant("ends", 5.5), "3-6 a holds [ends:X] unknown")
	n.want(n.instant("ends", 8), "3-6 a holds [ends:X] unknown", "6-10 snapshot")
	n.want(n.instant("ends", 11))
	n.want(n.instant("stays", 8), "5- a holds [stays:X]", "6-10 snapshot")
	n.want(n.instant("starts", 11), "~9-12 a holds [starts:X] released")
	n.want(n.instant("hidden", 11), "~10- a holds [hidden:X]")
	n.want(Query{Name: "converts"}, "4-6 a holds [converts:S] unknown", "~10- a holds [converts:X]", "6-10 snapshot")

	n.miss(func() { n.release(a, hidden) })
	n.apply()
	n.want(n.instant("hidden", 11), "6-10 snapshot", "12-13 snapshot")
}

// After a restart without a quorum, the table is older than the history.
func TestHistoryAheadOfTable(t *testing.T) {
	n := newNode(t)
	a := n.session("a")
	n.cycle(a, "x", 1)
	n.flush()
	n.acquire(a, lockcmd.S, "x")
	n.flush()
	n.apply()
	n.entries = n.entries[:3]
	n.restart(3)
	n.want(n.instant("x", 6), "5- a holds [x:S]")
}

// HF-20.2
func TestPagesAreBoundedAndLoseNothing(t *testing.T) {
	const holds = 6000 // more than Table.HoldRecords returns
	n := newNode(t, func(c *Config) { c.blockBytes = 256 << 10 })
	a := n.session("a")
	n.acquireMany(a, holds, strings.Repeat("m", 900))
	q := Query{Name: "many", Subtree: true}
	first := n.page(q)
	if len(first.Intervals) == 0 || len(first.Intervals) >= 1000 || first.OpenTruncated {
		t.Fatalf("got %d intervals, truncated: %v; want 1 MiB of them", len(first.Intervals), first.OpenTruncated)
	}
	n.miss(func() { n.apply() })
	if !n.page(q).OpenTruncated {
		t.Error("a gap with too many open intervals is not reported")
	}
	n.apply(&lockcmd.CloseSession{Session: a.Session})
	for range holds / lockcmd.DefaultTuning.BatchWork {
		n.apply()
	}
	q.After = first.Next
	all := append(first.Intervals, n.all(q).Intervals...)
	for i, in := range all {
		if in.Grant != lockcmd.GrantID(holds-i) || len(all) != holds {
			t.Fatalf("interval %d of %d has grant %d, want %d of %d", i, len(all), in.Grant, holds-i, holds)
		}
	}
}

// A query does not notice the damage to records that its filters let it skip.
func TestSearchSkipsUnrelatedBlocks(t *testing.T) {
	n := newNode(t)
	a := n.session("a")
	grant := n.acquire(a, lockcmd.X, "jobs/quiet")
	n.cycle(a, "jobs/busy", 900)
	n.release(a, grant)
	n.flush()
	if first, all := n.page(Query{Name: "jobs/busy"}), n.all(Query{Name: "jobs/busy"}); len(first.Intervals) == 900 || len(all.Intervals) != 900 {
		t.Errorf("got %d intervals on the first page and %d in all, want 900 on several pages", len(first.Intervals), len(all.Intervals))
	}
	for _, b := range n.blocks[1 : len(n.blocks)-1] {
		n.flipBit(b.segment.path, b.offset+b.size()-1)
	}
	n.want(Query{Name: "jobs/quiet"}, "3-1804 a holds [jobs/quiet:X] released")
	n.want(n.instant("jobs/busy", 4.5), "4-5 a holds [jobs/busy:X] released")
}

var names = []string{"a", "a/b", "a/b/c", "a/d", "e"}

// state returns the table's grants and requests, using a view that the history does not depend on.
func (n *node) state() map[string]lockcmd.HoldRecord {
	state := map[string]lockcmd.HoldRecord{}
	for _, name := range names {
		lock := view.Lock(n.table, namespace, name)
		for _, h := range lock.Holders {
			t := lockcmd.HoldRecord{Session: h.Session, Owner: h.Owner, Metadata: h.Metadata, Grant: h.Grant.ID, Token: h.Grant.Token, Claims: h.Grant.Claims}
			state[identify(&t)] = t
		}
		for _, w := range lock.Waiters {
			t := lockcmd.HoldRecord{Session: w.Session, Owner: w.Owner, Metadata: w.Metadata, Arrival: w.Arrival, Claims: w.Claims}
			state[identify(&t)] = t
		}
	}
	return state
}

func identify(t *lockcmd.HoldRecord) string {
	return fmt.Sprintln(t.Session, t.Owner, t.Metadata, t.Token, t.Arrival, t.Claims)
}

func (n *node) randomCommand(rng *rand.Rand, callers []lockcmd.Caller) lockcmd.Command {
	mode, i := lockcmd.Mode(1+rng.IntN(5)), rng.IntN(len(names))
	if holders := view.Lock(n.table, namespace, names[i]).Holders; len(holders) > 0 && rng.IntN(2) == 0 {
		h := holders[rng.IntN(len(holders))]
		if rng.IntN(2) == 0 {
			return &lockcmd.Release{Caller: lockcmd.Caller{Session: h.Session}, Grant: h.Grant.ID}
		}
		return &lockcmd.Convert{Caller: lockcmd.Caller{Session: h.Session}, Grant: h.Grant.ID, Name: names[i], Mode: lockcmd.Mode(rng.IntN(6)), WaitLimit: 9000}
	}
	c := acquire(callers[rng.IntN(len(callers))], mode, names[i:min(len(names), i+1+rng.IntN(2))]...)
	if mode == lockcmd.IX && i%2 == 0 {
		c.Claims[0].Permits, c.Claims[0].Take = 5, 2
	}
	c.Owner, c.Metadata, c.WaitLimit, c.MaxHold = fmt.Sprint(rng.IntN(2)), fmt.Sprint(rng.IntN(99)), rng.Int64N(9000), rng.Int64N(60_000)
	return c
}

// HF-20.2, HF-20.4: an answer without gaps is exactly what the lock table contained at that time.
func TestCompleteAnswersMatchTable(t *testing.T) {
	compared := 0
	for seed := range uint64(24) {
		rng := rand.New(rand.NewPCG(seed, 0))
		n := newNode(t, func(c *Config) { c.MaxBytes, c.blockBytes = []int64{1 << 30, 1 << 30, 12 << 10}[seed%3], 600 })
		callers := []lockcmd.Caller{n.session("a"), n.session("b"), n.session("c")}
		states := slices.Repeat([]map[string]lockcmd.HoldRecord{nil}, len(n.entries)+1) // by log index
		run := func(entries int) {
			for range entries {
				n.apply(n.randomCommand(rng, callers), n.randomCommand(rng, callers))
				states = append(states, n.state())
			}
		}
		run(80)
		n.restart(rng.IntN(80))
		run(40)
		if seed%4 == 1 {
			n.miss(func() { run(1 + rng.IntN(10)) })
		}
		run(60)
		if b := n.blocks[rng.IntN(len(n.blocks))]; seed%4 == 2 {
			n.flipBit(b.segment.path, b.offset+frameBytes)
		}
		for second, state := range states {
			q := n.instant(names[rng.IntN(len(names))], float64(second)+0.5)
			q.Subtree, q.Limit = rng.IntN(2) == 0, 1+rng.IntN(10)
			if n.matchesState(q, state, fmt.Sprintf("seed %d, entry %d", seed, second)) {
				compared++
			}
		}
	}
	if compared < 3000 {
		t.Errorf("only %d answers were complete, want at least 3000", compared)
	}
}

// matchesState checks an answer, unless it is incomplete.
func (n *node) matchesState(q Query, state map[string]lockcmd.HoldRecord, where string) (complete bool) {
	page := n.all(q)
	var got, want []string
	for _, in := range page.Intervals {
		got = append(got, identify(&in.HoldRecord))
	}
	for id, record := range state {
		if slices.ContainsFunc(record.Claims, q.Matches) {
			want = append(want, id)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if len(page.Gaps) == 0 && !slices.Equal(got, want) {
		n.t.Fatalf("%s, %+v:\ngot  %q\nwant %q\n%q", where, q, got, want, n.describe(page))
	}
	return len(page.Gaps) == 0
}

// HF-20.4, HF-30.7
func TestTimeBeforeMoveIsGap(t *testing.T) {
	n := newNode(t)
	n.apply(&lockcmd.EnableSharding{Name: "west"}, &lockcmd.Reconcile{})
	n.apply(&lockcmd.SetPlacement{Placement: lockcmd.Placement{Namespace: namespace, Generation: 1, State: lockcmd.Serving}}) // entry 3
	n.flush()
	n.cycle(n.session("a"), "job", 1)

	n.want(Query{Name: "job"}, "5-6 a holds [job:X] released", "-3 moved")
	n.want(n.instant("job", 2), "-3 moved")
	n.want(n.instant("job", 4))
}
