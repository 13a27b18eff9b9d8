package locktable_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// orderedJob acquires its claims one after another, and then releases them in reverse order.
type orderedJob struct {
	id     int
	claims []lockcmd.Claim
	held   []lockcmd.GrantRef
}

// runOrderedJobs runs n jobs at once, and fails the test unless all of them finish. Like an SDK, it makes each
// acquire a new owner and lists the job's grants as enclosing. It returns the steps of the most expensive batch, and of all.
func runOrderedJobs(t *testing.T, n int, claimsOf func(job int) []lockcmd.Claim) (worst, total int) {
	t.Helper()
	const sessions = 16
	f, waiting := tabletest.NewFixture(sessions), map[string]*orderedJob{}
	var runnable []*orderedJob
	for i := range n {
		runnable = append(runnable, &orderedJob{id: i, claims: claimsOf(i)})
	}
	granted := func(j *orderedJob, outcome lockcmd.Outcome, id lockcmd.GrantID) {
		if outcome != lockcmd.Granted {
			t.Fatalf("job %d has the outcome %v on %v", j.id, outcome, j.claims[len(j.held)])
		}
		j.held, runnable = append(j.held, lockcmd.GrantRef{Grant: id}), append(runnable, j)
	}
	apply := func(c lockcmd.Command) lockcmd.Result {
		effects := f.Send([]lockcmd.Command{c})
		result := effects.Results[0]
		for ; ; effects = f.Send(nil) {
			worst, total = max(worst, effects.Steps), total+effects.Steps
			for _, e := range effects.Events {
				if j := waiting[e.Owner]; j != nil && e.Kind == lockcmd.EventOutcome {
					delete(waiting, e.Owner)
					granted(j, e.Outcome, e.Grant.ID)
				}
			}
			if !effects.Backlog {
				return result
			}
		}
	}
	for ; len(runnable) > 0; runnable = runnable[1:] {
		j := runnable[0]
		caller := lockcmd.Caller{Session: lockcmd.SessionID(1 + j.id%sessions)}
		if len(j.held) == len(j.claims) {
			for i := range j.held {
				apply(&lockcmd.Release{Caller: caller, Grant: j.held[len(j.held)-1-i].Grant})
			}
			continue
		}
		a := &lockcmd.Acquire{Caller: caller, Owner: fmt.Sprint(j.id, "-", len(j.held)), Claims: []lockcmd.Claim{j.claims[len(j.held)]}, Enclosing: j.held, WaitLimit: tabletest.Day}
		if r := apply(a); r.Outcome == lockcmd.Queued {
			waiting[a.Owner] = j
		} else {
			granted(j, r.Outcome, r.Grant.ID)
		}
	}
	if len(waiting) > 0 {
		t.Fatalf("%d jobs never finished", len(waiting))
	}
	return worst, total
}

// HF-5.5, HF-8.7: thousands of jobs that wait for one lock while each holds another stay far from the search limit,
// and do not scan its queue.
func TestEnclosingGrantsKeepSearchesShort(t *testing.T) {
	const n = 2000
	x := func(name ...any) lockcmd.Claim { return lockcmd.Claim{Name: fmt.Sprint(name...), Mode: lockcmd.X} }
	for name, claimsOf := range map[string]func(int) []lockcmd.Claim{
		"own outer lock":       func(i int) []lockcmd.Claim { return []lockcmd.Claim{x("orders/", i), x("ledger")} },
		"contended outer lock": func(i int) []lockcmd.Claim { return []lockcmd.Claim{x("orders/", i/2), x("ledger")} },
		"shared outer lock": func(i int) []lockcmd.Claim {
			if i == n/2 {
				return []lockcmd.Claim{x("config")}
			}
			return []lockcmd.Claim{{Name: "config", Mode: lockcmd.S}, x("ledger")}
		},
		"outer permit": func(i int) []lockcmd.Claim {
			return []lockcmd.Claim{{Name: "pool", Mode: lockcmd.IX, Take: 1, Permits: n / 2}, x("ledger")}
		},
		"table lock": func(i int) []lockcmd.Claim {
			if i == n/2 {
				return []lockcmd.Claim{x("orders")}
			}
			return []lockcmd.Claim{x("orders/", i), x("ledger")}
		},
	} {
		t.Run(name, func(t *testing.T) {
			worst, total := runOrderedJobs(t, n, claimsOf)
			if worst > lockcmd.DefaultTuning.Steps/3 || total > 500*n {
				t.Errorf("the worst batch took %d steps, and a job %d", worst, total/n)
			}
		})
	}
}
