package view_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// sleep advances cluster time.
func sleep(f *tabletest.Fixture, d lockcmd.Millis) {
	f.LastIndex += uint64(d) - 1
	f.Send(nil)
}

// run executes steps such as "1 X a" (session 1 acquires a in mode X as a new owner), "1 2/3 p" (it takes two
// of three permits), "release 1" (the grant of the first step) and "sleep 500" (ms).
func run(f *tabletest.Fixture, t *testing.T, script string) {
	t.Helper()
	var results []lockcmd.Result
	for step := range strings.SplitSeq(script, ", ") {
		var n int
		var mode, name string
		var result lockcmd.Result
		if _, err := fmt.Sscanf(step, "sleep %d", &n); err == nil {
			sleep(f, lockcmd.Millis(n))
		} else if _, err := fmt.Sscanf(step, "release %d", &n); err == nil {
			held := results[n-1]
			result = f.Send([]lockcmd.Command{&lockcmd.Release{Caller: f.Caller(held.Session, 1000), Grant: held.Grant.ID}}).Results[0]
		} else if _, err := fmt.Sscanf(step, "%d %s %s", &n, &mode, &name); err == nil {
			c := f.AcquireIn(map[string]lockcmd.Mode{"S": lockcmd.S, "X": lockcmd.X}[mode], lockcmd.SessionID(n), fmt.Sprint(f.LastIndex), name)
			if _, err := fmt.Sscanf(mode, "%d/%d", &c.Claims[0].Take, &c.Claims[0].Permits); err == nil {
				c.Claims[0].Mode = lockcmd.IX
			}
			result = f.Send([]lockcmd.Command{c}).Results[0]
		} else {
			t.Fatalf("invalid step %q", step)
		}
		if result.Rejection != lockcmd.NoRejection {
			t.Fatalf("%s: %+v", step, result)
		}
		results = append(results, result)
	}
}

func formatSuspected(found []view.SuspectedDeadlock) string {
	var cycles []string
	for _, d := range found {
		var sessions []string
		for _, s := range d.Sessions {
			verb := map[bool]string{false: "wants", true: "queues for"}[s.BehindWaiter]
			sessions = append(sessions, fmt.Sprintf("%d holds %s %s %s", s.ID, s.Held.Name, verb, s.Wanted.Name))
		}
		cycles = append(cycles, strings.Join(sessions, ", "))
	}
	return strings.Join(cycles, "; ")
}

// HF-8.8: old cycles between sessions are suspected, and ordinary contention is not.
func TestSuspectedDeadlocks(t *testing.T) {
	const transfers, both = "1 X a, 2 X b, 1 X b, 2 X a", "1 holds a wants b, 2 holds b wants a"
	for _, test := range []struct{ name, script, want string }{
		{"opposite transfers", transfers + ", sleep 10000", both},
		{"just below the threshold", transfers + ", sleep 9999", ""},
		{"after a release", transfers + ", sleep 10000, release 1, sleep 1", ""},
		{"transfers in one session", "1 X a, 1 X b, 1 X b, 1 X a, sleep 10000", "1 holds b wants b"},
		{"three sessions", "1 X a, 2 X b, 3 X c, 3 X a, 2 X c, 1 X b, sleep 10000", "1 holds a wants b, 2 holds b wants c, 3 holds c wants a"},
		{"a chain", "1 X a, 2 X b, 3 X c, 1 X b, 2 X c, sleep 10000", ""},
		{"a conflict on an ancestor", "1 X a/1, 1 S a, sleep 10000", "1 holds a wants a"},
		{"one of several readers", "3 S a, 1 S a, 2 X b, 1 X b, 2 X a, sleep 10000", both},
		{"behind a waiter that its grant blocks", "1 S a, 2 X a, 1 S a, sleep 10000", "1 holds a queues for a"},
		{"behind a waiter for an ancestor", "1 X a/1, 2 X a, 1 X a/2, sleep 10000", "1 holds a queues for a"},
		{"behind a waiter whose session waits for it", "3 X a, 1 X b, 2 X c, 2 X a, 1 X a, 2 X b, sleep 10000", ""},
		{"ahead of a waiter that its grant blocks", "3 X a/1, 1 X a/2, 1 S a/1, 2 S a, sleep 10000", ""},
		{"a queue that moves", "1 X a, 1 X a, 1 X a, sleep 60000, release 1, sleep 9999", ""},
		{"a queue that has stopped", "1 X a, 1 X a, 1 X a, sleep 60000, release 1, sleep 10000", "1 holds a wants a"},
		{"a new request for an old grant", "1 S a, 2 X a, sleep 60000, 1 S a, sleep 9999", ""},
		{"a session that also waits for itself", "1 X a, 2 X b, 1 X a, 2 X b, 1 X b, 2 X a, sleep 10000", both},
		{
			"several sessions first, then oldest first", "4 X d, 3 X c, 4 X d, 3 X c, " + transfers + ", sleep 10000",
			both + "; 4 holds d wants d; 3 holds c wants c",
		},
		{"permits that any holder can free", "1 1/2 p, 2 1/2 p, 1 1/2 p, 2 1/2 p, sleep 10000", ""},
		{"permits that only one holder can free", "1 2/3 p, 2 X b, 1 X b, 2 2/3 p, sleep 10000", "1 holds p wants b, 2 holds b wants p"},
		{"behind a waiter for its permits", "1 1/3 p, 2 3/3 p, 1 1/3 p, sleep 10000", "1 holds p queues for p"},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := tabletest.NewFixture(4)
			run(f, t, test.script)
			for _, table := range []locktable.Table{f.Table, f.Restored(t)} {
				found, complete := view.SuspectedDeadlocks(table, lockcmd.DefaultNamespace)
				if got := formatSuspected(found); got != test.want || !complete {
					t.Errorf("got %q (complete: %t), want %q", got, complete, test.want)
				}
			}
		})
	}
}

// HF-8.8: a long queue does not use up the steps, so a cycle behind it is found.
func TestSuspectedDeadlockBehindLongQueue(t *testing.T) {
	f := tabletest.NewFixture(3)
	run(f, t, "3 X hot")
	for range 50 {
		var commands []lockcmd.Command
		for range 1000 {
			commands = append(commands, f.AcquireX(3, fmt.Sprint("w", f.Requests[3]), "hot"))
		}
		f.Send(commands)
	}
	run(f, t, "1 X a, 2 X b, 1 X b, 2 X a, sleep 10000")
	found, complete := view.SuspectedDeadlocks(f.Table, lockcmd.DefaultNamespace)
	const want = "1 holds a wants b, 2 holds b wants a; 3 holds hot wants hot"
	if got := formatSuspected(found); got != want || !complete || f.State().WaiterCount != 50_002 {
		t.Errorf("got %q with %d waiters (complete: %t), want %q", got, f.State().WaiterCount, complete, want)
	}
}

// HF-8.8: a long cycle is truncated, and a search that reaches its limit returns what it has found.
func TestSuspectedDeadlockLimits(t *testing.T) {
	const ring, chain = 150, 1000
	f := tabletest.NewFixture(ring + chain)
	var holds, waits []string
	for s := 1; s <= ring+chain; s++ {
		holds = append(holds, fmt.Sprintf("%d X n%d", s, s))
		next := s + 1
		if s == ring {
			next = 1
		}
		waits = append(waits, fmt.Sprintf("%d X n%d", s, next))
	}
	run(f, t, strings.Join(slices.Concat(holds, waits, []string{"sleep 10000"}), ", "))
	found, complete := view.SuspectedDeadlocks(f.Table, lockcmd.DefaultNamespace)
	if len(found) != 1 || len(found[0].Sessions) != lockcmd.MaxCycleSteps || complete {
		t.Errorf("got %q (complete: %t), want the start of the ring from an incomplete search", formatSuspected(found), complete)
	}
}
