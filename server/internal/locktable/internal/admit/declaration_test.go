package admit_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// diner is a job that acquires its steps one at a time, and then releases them all.
type diner struct {
	declaration *lockcmd.Declaration
	steps       []lockcmd.Claim
	held        []lockcmd.GrantRef
	waiting     bool
	aborted     bool
	meals       int
}

// dine runs the jobs in a random interleaving until each has finished 5 times, and returns the number of
// victims. It fails if all remaining jobs wait. With nested set, each acquire has its own owner.
func dine(t *testing.T, rng *rand.Rand, diners []*diner, nested bool) (victims int) {
	t.Helper()
	return dineUntil(t, rng, tabletest.NewFixture(len(diners)), diners, nested, func(*tabletest.Fixture) bool {
		return !slices.ContainsFunc(diners, func(d *diner) bool { return d.meals < 5 })
	})
}

// dineUntil is dine for a given table. It calls done before each batch, which must imply that nothing is held.
func dineUntil(t *testing.T, rng *rand.Rand, f *tabletest.Fixture, diners []*diner, nested bool, done func(*tabletest.Fixture) bool) (victims int) {
	t.Helper()
	for idle := 0; !done(f); {
		var commands []lockcmd.Command
		for _, i := range rng.Perm(len(diners)) {
			if d := diners[i]; !d.waiting && d.meals < 5 && (commands == nil || rng.IntN(2) == 0) {
				commands = append(commands, d.next(lockcmd.SessionID(i+1), nested)...)
			}
		}
		idle++
		if commands != nil {
			idle = 0
		} else if idle > len(diners) {
			t.Fatalf("undetected deadlock:\n%s", view.Dump(f.Table))
		}
		effects := f.Send(commands)
		if i := slices.IndexFunc(effects.Results, func(r lockcmd.Result) bool { return r.Outcome == lockcmd.Rejected }); i >= 0 {
			t.Fatalf("%+v returned %+v", commands[i], effects.Results[i])
		}
		victims += observe(diners, effects.Events)
		if f.LastIndex%16 == 0 {
			f.Table = f.Restored(t)
		}
	}
	tabletest.MustHold(f.Table, t, 0)
	return victims
}

// observe passes the outcomes of requests to their jobs, and returns the number of victims.
func observe(diners []*diner, events []lockcmd.Event) (victims int) {
	for _, e := range events {
		if e.Kind != lockcmd.EventGranted && e.Kind != lockcmd.EventOutcome {
			continue
		}
		d := diners[e.Session-1]
		d.waiting, d.aborted = false, e.Outcome == lockcmd.DeadlockVictim
		if d.aborted {
			victims++
		} else {
			d.held = append(d.held, lockcmd.GrantRef{Grant: e.Grant.ID})
		}
	}
	return victims
}

func (d *diner) next(s lockcmd.SessionID, nested bool) (commands []lockcmd.Command) {
	if n := len(d.held); n < len(d.steps) && !d.aborted {
		a := &lockcmd.Acquire{Caller: lockcmd.Caller{Session: s}, Claims: d.steps[n : n+1], WaitLimit: tabletest.Day}
		a.Declaration, d.waiting = d.declaration, true
		if nested {
			a.Owner, a.Parents = fmt.Sprint(n), d.held
		}
		return []lockcmd.Command{a}
	}
	for _, ref := range d.held {
		commands = append(commands, &lockcmd.Release{Caller: lockcmd.Caller{Session: s}, Grant: ref.Grant})
	}
	if !d.aborted {
		d.meals++
	}
	d.held, d.aborted = nil, false
	return commands
}

// HF-29.9
func TestDiningPhilosophers(t *testing.T) {
	for _, declared := range []bool{true, false} {
		victims := 0
		for seed := range 60 {
			diners := make([]*diner, 2+seed%5)
			for i := range diners {
				forks := []lockcmd.Claim{{Name: fmt.Sprint("forks/", i), Mode: lockcmd.X}, {Name: fmt.Sprint("forks/", (i+1)%len(diners)), Mode: lockcmd.X}}
				diners[i] = (&diner{steps: forks})
				if declared {
					diners[i].declaration = &lockcmd.Declaration{ID: fmt.Sprint(i), Claims: forks}
				}
			}
			victims += dine(t, rand.New(rand.NewPCG(uint64(seed), 1)), diners, seed%2 == 0)
		}
		t.Logf("declared=%v: %d victims", declared, victims)
		if (victims == 0) != declared {
			t.Error("want victims only without declarations")
		}
	}
}

// randomDiners returns jobs that use all modes, a hierarchy and two semaphores, and declare what they use.
func randomDiners(rng *rand.Rand, n int) (diners []*diner) {
	for i := range n {
		d := &diner{declaration: &lockcmd.Declaration{ID: fmt.Sprint(i)}}
		declared := map[string]lockcmd.Claim{}
		for range 2 + rng.IntN(3) {
			c := lockcmd.Claim{Name: []string{"a", "a/1", "a/2", "b", "c"}[rng.IntN(5)], Mode: []lockcmd.Mode{lockcmd.X, lockcmd.X, lockcmd.S, lockcmd.S, lockcmd.IS, lockcmd.IX, lockcmd.SIX}[rng.IntN(7)]}
			if rng.IntN(2) == 0 {
				c = []lockcmd.Claim{{Name: "pool", Mode: lockcmd.IX, Permits: 4}, {Name: "c/pool", Mode: lockcmd.IX, Permits: 3}}[rng.IntN(2)]
				c.Take = 1 + rng.Uint32N(2)
			}
			if old := declared[c.Name]; old.Take+c.Take <= c.Permits {
				d.steps = append(d.steps, c)
				c.Mode, c.Take = c.Mode.Join(old.Mode), c.Take+old.Take
				declared[c.Name] = c
			}
		}
		for _, c := range declared {
			d.declaration.Claims = append(d.declaration.Claims, c)
		}
		diners = append(diners, d)
	}
	return diners
}

// HF-29.9
func TestDeclaredJobsHaveNoVictims(t *testing.T) {
	for seed := range 200 {
		rng := rand.New(rand.NewPCG(uint64(seed), 2))
		if victims := dine(t, rng, randomDiners(rng, 2+seed%5), seed%2 == 0); victims > 0 {
			t.Fatalf("seed %d: %d victims", seed, victims)
		}
	}
}

// HF-29.9, HF-30.4: the jobs that a drain holds back, including those that were deferred or admitted before it
// started, never keep a holder from finishing.
func TestDeclaredJobsFinishDuringDrain(t *testing.T) {
	for seed := range 200 {
		rng := rand.New(rand.NewPCG(uint64(seed), 5))
		diners := randomDiners(rng, 2+seed%5)
		f, batches := tabletest.NewFixture(len(diners)), 1+rng.IntN(8)
		f.MustApply(t, &lockcmd.EnableSharding{Name: "east", IsDirectory: true}, lockcmd.Done)
		victims := dineUntil(t, rng, f, diners, seed%2 == 0, func(f *tabletest.Fixture) bool {
			batches--
			if batches == 0 {
				observe(diners, f.Send([]lockcmd.Command{tabletest.PlaceAt(0, lockcmd.Draining)}).Events)
			}
			return batches <= 0 && f.State().GrantCount == 0
		})
		if victims > 0 {
			t.Fatalf("seed %d: %d victims", seed, victims)
		}
	}
}

// HF-29.8: some jobs have no declaration.
func TestDeferralHidesNoDeadlock(t *testing.T) {
	for seed := range 300 {
		rng := rand.New(rand.NewPCG(uint64(seed), 3))
		diners := randomDiners(rng, 4+seed%3)
		diners[0].declaration, diners[rng.IntN(2)].declaration = nil, nil
		dine(t, rng, diners, seed%2 == 0)
	}
}

// isLegal reports whether each job i can hold its first progress[i] steps at the same time.
func isLegal(diners []*diner, progress [4]int) bool {
	var others []lockcmd.Claim
	taken := map[string]uint32{}
	for i, d := range diners {
		var own []lockcmd.Claim
		for _, step := range d.steps[:max(0, progress[i])] {
			own = append(own, lockcmd.ExpandClaims(nil, []lockcmd.Claim{step})...)
		}
		for _, c := range own {
			taken[c.Name] += c.Take
			if taken[c.Name] > c.Permits ||
				slices.ContainsFunc(others, func(o lockcmd.Claim) bool { return o.Name == c.Name && !o.Mode.Compatible(c.Mode) }) {
				return false
			}
		}
		others = append(others, own...)
	}
	return true
}

// canAllFinish tries every interleaving of the remaining steps. A progress of -1 marks a finished job.
func canAllFinish(diners []*diner, progress [4]int, visited map[[4]int]bool) bool {
	if visited[progress] || !isLegal(diners, progress) {
		return false
	}
	visited[progress] = true
	for i, d := range diners {
		next := progress
		next[i]++
		if next[i] > len(d.steps) {
			next[i] = -1
		}
		if progress[i] >= 0 && canAllFinish(diners, next, visited) {
			return true
		}
	}
	return progress == [4]int{-1, -1, -1, -1}
}

// HF-29.6: a try-acquire is granted if and only if some schedule then lets every job finish.
func TestSafetyMatchesBruteForce(t *testing.T) {
	type kind struct{ permits, free, safe bool }
	seen := map[kind]int{}
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 4))
		var progress [4]int
		f, diners := tabletest.NewFixture(len(progress)), randomDiners(rng, len(progress))
		for range 20 {
			i := rng.IntN(len(diners))
			d, next := diners[i], progress
			commands := d.next(lockcmd.SessionID(i+1), false)
			a, ok := commands[0].(*lockcmd.Acquire)
			if !ok {
				f.Send(commands)
				progress[i] = 0
				continue
			}
			next[i]++
			a.WaitLimit = 0
			safe := canAllFinish(diners, next, map[[4]int]bool{})
			seen[kind{a.Claims[0].Take > 0, isLegal(diners, next), safe}]++
			if safe {
				progress, d.held = next, append(d.held, lockcmd.GrantRef{Grant: f.MustApply(t, a, lockcmd.Granted).Grant.ID})
			} else {
				f.MustApply(t, a, lockcmd.Held)
			}
		}
	}
	t.Logf("%+v", seen)
	if min(seen[kind{free: true}], seen[kind{permits: true, free: true}]) < 100 {
		t.Error("want at least 100 requests for locks, and for permits, that are free but unsafe")
	}
}

// HF-29.7, HF-29.11
func TestDeferredRequestDelaysOnlyNewJobs(t *testing.T) {
	f := tabletest.NewFixture(1)
	a := f.MustApply(t, f.Declared("p", "a", "b"), lockcmd.Granted).Grant.ID
	if got := f.MustApply(t, f.Declared("q", "b", "a", "c"), lockcmd.Queued).Blockers; len(got) != 1 || got[0].Kind != lockcmd.CompetingJob || got[0].Grant != a {
		t.Errorf("got blockers %+v, want grant %d as a competitor", got, a)
	}
	f.MustApply(t, f.Declared("r", "c"), lockcmd.Queued)
	if e := view.ExplainLock(f.Table, lockcmd.DefaultNamespace, "c", 10); !e.Waiter.Deferred || e.Waiter.Mode != lockcmd.X || len(e.Steps) != 2 || e.Steps[1].Blocker.Grant != a {
		t.Errorf("got %+v, want a chain through q to grant %d", e, a)
	}
	if next, err := view.PreviewRevoke(f.Table, 1, a, 1).Simulate(); err != nil || len(next) != 2 {
		t.Errorf("the preview returned %+v, %v; want grants for q and r", next, err)
	}
	f.MustApply(t, f.AcquireX(1, "undeclared", "c"), lockcmd.Granted)
	f.MustApply(t, f.Declared("p", "b", "a"), lockcmd.Granted)
}

// HF-29.5, HF-29.10
func TestInvalidDeclaredRequestsChangeNothing(t *testing.T) {
	f := tabletest.NewFixture(1)
	for i := range lockcmd.DefaultTuning.Declarations {
		f.MustApply(t, f.Declared(fmt.Sprint(i), fmt.Sprint("n/", i), "b"), lockcmd.Granted)
	}
	undeclared, nested := f.Declared("0", "n/0", "b"), f.Declared("1", "b", "n/1")
	undeclared.Claims[0].Name, nested.Parents = "b/1", []lockcmd.GrantRef{{Grant: 1}}
	for want, a := range map[lockcmd.Cause]*lockcmd.Acquire{
		*lockcmd.NewCause(lockcmd.ClaimNotDeclared, "b/1", int64(lockcmd.X)): undeclared,
		{Code: lockcmd.MixedDeclarations}:                                    nested,
		{Code: lockcmd.DeclarationIDInUse}:                                   f.Declared("0", "b"),
		*lockcmd.NewCause(lockcmd.TooManyDeclarations, "", 256):              f.Declared("new", "b"),
	} {
		for range 2 { // the second result is a replay
			if got := f.MustApply(t, a, lockcmd.Rejected).Cause; got == nil || *got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
	}
	tabletest.MustHold(f.Restored(t), t, lockcmd.DefaultTuning.Declarations)
}

// BenchmarkAdmission retests 127 deferred requests at the limits of HF-29.10. Each test fails only after it
// has removed a chain of 128 other jobs, in the least favorable order.
func BenchmarkAdmission(b *testing.B) {
	f := tabletest.NewFixture(1)
	acquire := func(id string, want lockcmd.Outcome, names ...string) {
		for len(names) < lockcmd.MaxDeclaredNames {
			names = append(names, fmt.Sprint("-", id, "-", len(names)))
		}
		f.MustApply(b, f.Declared(id, names...), want)
	}
	for i := range 128 {
		acquire(fmt.Sprint("chain", i), lockcmd.Granted, fmt.Sprint("c", i), fmt.Sprint("c", i+1))
	}
	acquire("holder", lockcmd.Granted, "x", "y")
	for i := range 127 {
		id := fmt.Sprint("job", i)
		acquire(id, lockcmd.Granted, id, "x", "y")
	}
	for i := range 127 {
		id := fmt.Sprint("job", i)
		acquire(id, lockcmd.Queued, "y", "x", id)
	}
	state, used := &f.State().Namespaces[lockcmd.DefaultNamespace].Declarations, tabletest.CpuTime()
	for b.Loop() {
		state.Changed, state.Summary.Valid = true, false
		f.Send(nil)
	}
	b.ReportMetric(float64(tabletest.CpuTime()-used)/float64(b.N), "cpu-ns/op")
}

// HF-29.8: an admission can stall a job, and the deadlock that this hides must not wait for another batch.
func TestAdmissionThatStallsJobRevealsDeadlock(t *testing.T) {
	f := tabletest.NewFixture(3)
	declared := func(s lockcmd.SessionID, id string) *lockcmd.Acquire {
		c := f.AcquireX(s, "", "a")
		c.Declaration = &lockcmd.Declaration{ID: id, Claims: c.Claims}
		return c
	}
	first := f.MustApply(t, declared(1, "p"), lockcmd.Granted).Grant.ID
	f.MustApply(t, declared(2, "q"), lockcmd.Queued)
	f.MustApply(t, f.AcquireX(3, "", "a"), lockcmd.Queued)
	f.MustApply(t, declared(3, "r"), lockcmd.Queued)

	// Session 3 gets a without a declaration. Then q is admitted and waits for it, while r is deferred behind q.
	f.MustApply(t, &lockcmd.Release{Caller: f.Caller(1, 0), Grant: first}, lockcmd.Done)
	if waiting := f.Status().Waiting; waiting != 1 {
		t.Errorf("%d requests wait, want only that of q:\n%s", waiting, view.Dump(f.Table))
	}
}
