package banker

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// The tests use a chain of modes in which each covers the previous one.
const (
	none = iota
	shared
	exclusive
)

var compatible = Matrix{none: {true, true, true}, shared: {true, true, false}, exclusive: {true, false, false}}

// chain returns n jobs, of which job i holds name i and also declares name i+1.
func chain(n int) (needs []Need) {
	x := Amount{Mode: exclusive}
	for i := range n {
		needs = append(needs, Need{Job: i, Name: i, Declared: x, Held: x}, Need{Job: i, Name: i + 1, Declared: x})
	}
	return needs
}

// HF-29.6: the example in the package comment.
func TestLastForkIsUnsafe(t *testing.T) {
	const p, q, r, a, c = 0, 1, 2, 0, 2
	x := Amount{Mode: exclusive}
	var s Summary
	s.Load(&compatible, 3, 3, slices.Values(append(chain(2), Need{Job: r, Name: c, Declared: x}, Need{Job: r, Name: a, Declared: x})))
	if !s.CanFinish(p) || !s.CanFinish(q) || !s.CanFinish(r) {
		t.Error("some job cannot finish")
	}
	if ok, _ := s.CanFinishWith(r, []Claim{{c, x}}); ok {
		t.Error("R may take c")
	}
	if ok, _ := s.CanFinishWith(q, []Claim{{c, x}}); !ok {
		t.Error("Q may not take c")
	}
}

func TestChainOfMaxJobs(t *testing.T) {
	var s Summary
	steps := s.Load(&compatible, MaxJobs, MaxJobs+1, slices.Values(chain(MaxJobs)))
	if !s.CanFinish(0) || steps > MaxJobs*MaxJobs/2 {
		t.Errorf("CanFinish = %t after %d steps, want true after at most %d", s.CanFinish(0), steps, MaxJobs*MaxJobs/2)
	}
	ring := chain(MaxJobs)
	ring[len(ring)-1].Name = 0
	s.Load(&compatible, MaxJobs, MaxJobs, slices.Values(ring))
	for job := range MaxJobs {
		if s.CanFinish(job) {
			t.Fatalf("job %d of a ring can finish", job)
		}
	}
}

const testJobs, testNames, testPermits = 5, 4, 4

// fitsBeside reports whether a job could hold an amount beside the allocations of the unfinished jobs.
func fitsBeside(needs []Need, n Need, want Amount, finished [testJobs]bool) bool {
	taken := want.Take
	for _, other := range needs {
		if other.Name == n.Name && other.Job != n.Job && !finished[other.Job] {
			taken += other.Held.Take
			if !compatible[want.Mode][other.Held.Mode] {
				return false
			}
		}
	}
	return taken <= testPermits
}

// finishers applies the definition directly.
func finishers(needs []Need) (finished [testJobs]bool) {
	for range testJobs {
		for job := range testJobs {
			finished[job] = !slices.ContainsFunc(needs, func(n Need) bool { return n.Job == job && !fitsBeside(needs, n, n.Declared, finished) })
		}
	}
	return finished
}

// randomNeeds returns jobs without allocations. The odd names are semaphores.
func randomNeeds(rng *rand.Rand) (needs []Need) {
	for job := range testJobs {
		for _, name := range rng.Perm(testNames)[:1+rng.IntN(3)] {
			n := Need{Job: job, Name: name, Declared: Amount{Mode: uint8(shared + rng.IntN(2))}}
			if name%2 == 1 {
				n.Declared, n.Permits = Amount{shared, 1 + rng.Uint32N(testPermits)}, testPermits
			}
			needs = append(needs, n)
		}
	}
	return needs
}

// HF-29.6. Unsafe requests are allocated too, because the fallback of HF-29.8 produces such states.
func TestSummaryMatchesDefinition(t *testing.T) {
	var s Summary // reused, as in the lock table
	verdicts := map[bool]int{}
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		needs := randomNeeds(rng)
		for range 20 {
			n := &needs[rng.IntN(len(needs))]
			more := Amount{uint8(1 + rng.IntN(int(n.Declared.Mode))), rng.Uint32N(1 + n.Declared.Take - n.Held.Take)}
			total := Amount{max(n.Held.Mode, more.Mode), n.Held.Take + more.Take}
			if !fitsBeside(needs, *n, total, [testJobs]bool{}) {
				continue
			}
			s.Load(&compatible, testJobs, testNames, slices.Values(needs))
			got, _ := s.CanFinishWith(n.Job, []Claim{{n.Name, more}})
			for job, want := range finishers(needs) {
				if s.CanFinish(job) != want {
					t.Fatalf("seed %d: CanFinish(%d) = %t in %+v", seed, job, !want, needs)
				}
			}
			n.Held = total
			if want := finishers(needs)[n.Job]; got != want {
				t.Fatalf("seed %d: CanFinishWith = %t for %+v, which leads to %+v", seed, got, *n, needs)
			}
			verdicts[got]++
		}
	}
	if min(verdicts[true], verdicts[false]) < 500 {
		t.Errorf("got the verdicts %v, want at least 500 of each", verdicts)
	}
}

// HF-29.7
func TestCompete(t *testing.T) {
	read, write, permit := Amount{Mode: shared}, Amount{Mode: exclusive}, Amount{shared, 1}
	for _, c := range []struct {
		a, b Amount
		want bool
	}{{read, read, false}, {read, write, true}, {read, permit, false}, {permit, permit, true}} {
		var s Summary
		s.Load(&compatible, 2, 1, slices.Values([]Need{{Job: 0, Declared: c.a, Permits: 2}, {Job: 1, Declared: c.b, Permits: 2}}))
		if s.Compete(0, 1) != c.want || s.Compete(1, 0) != c.want || s.Compete(1, 1) {
			t.Errorf("%+v and %+v: want Compete = %t for the two jobs, and false for a job and itself", c.a, c.b, c.want)
		}
	}
}
