// Package banker implements the safety test of the banker's algorithm (HF-29.6), extended to lock modes.
//
// A job declares the most that it will hold of each name. It can finish if those claims fit beside the
// allocations of the other jobs, leaving out the jobs that can finish before it. For example, three
// philosophers each declare two forks:
//
//	job   declared   allocated
//	P     a, b       a
//	Q     b, c       b
//	R     c, a
//
// Q can finish because c is free, then P, and then R. If R took c, none of them could, so that request is
// unsafe although c is free.
//
// One change can require a test for each of 256 deferred requests, and each test can involve 256 jobs with
// 64 names. The tests therefore share a Summary, which reduces the conflicts of modes to one bit set per job,
// and permits to a flat array.
//
// Jobs, names and modes are indexes from 0. The step counts that the methods return are part of the lock
// table's semantics (HF-12.1), so changing one requires a new semantics version.
package banker

import (
	"iter"
	"slices"
)

// Modes is the number of lock modes.
const Modes = 6

// Matrix tells whether two jobs may hold a name in two modes. Mode 0 means that the name is not held, and
// must be compatible with every mode.
type Matrix = [Modes][Modes]bool

// Amount is what a job holds or claims of one name.
type Amount struct {
	Mode uint8
	Take uint32 // permits; 0 unless the name is a semaphore
}

// Need is a job's declared claim on one name, and how much of it is allocated.
type Need struct {
	Job, Name      int
	Declared, Held Amount
	Permits        uint32 // the size of the semaphore, if Declared.Take is positive
}

// Claim is a request for more of a name that the job has declared.
type Claim struct {
	Name int
	Amount
}

// Summary answers safety tests about one set of jobs, and reuses its buffers for the next set. Call Load
// before the other methods. It is not safe for concurrent use.
type Summary struct {
	compatible *Matrix
	jobs       []jobNeeds
	names      []nameUsers
	taken      []int32 // allocated permits, by name
	finishers  jobSet  // the jobs that can finish
	order      []int   // those jobs, in an order in which they can

	remaining []int32 // scratch copy of taken
	pending   []int   // scratch copy of order
}

// nameUsers lists the jobs that hold and declare a name.
type nameUsers struct {
	held, declared [Modes]jobSet
	permits        jobSet // the jobs that declare permits
}

// jobNeeds is what must happen before the declared claims of a job fit.
type jobNeeds struct {
	waitsFor    jobSet // the other jobs that hold a conflicting mode
	competitors jobSet // the other jobs whose declared claims compete
	permits     []permitNeed
	cursor      int // during finish, the permits before this one are known to fit
}

// permitNeed fits if at most limit permits of a name are allocated, including the held ones.
type permitNeed struct{ name, held, limit int32 }

// Load replaces the contents of the summary with at most MaxJobs jobs. It iterates over needs twice. They may
// omit the names that only one job declares, which always fit.
func (s *Summary) Load(compatible *Matrix, jobs, names int, needs iter.Seq[Need]) (steps int) {
	s.compatible = compatible
	s.names = append(s.names[:0], make([]nameUsers, names)...)
	s.taken = append(s.taken[:0], make([]int32, names)...)
	s.jobs, s.order = slices.Grow(s.jobs[:0], jobs)[:jobs], s.order[:0]
	for i := range s.jobs {
		s.jobs[i], s.order = jobNeeds{permits: s.jobs[i].permits[:0]}, append(s.order, i)
	}
	for n := range needs {
		s.addUser(n)
	}
	for n := range needs {
		s.addNeed(n)
	}
	for i := range s.jobs {
		s.jobs[i].waitsFor.remove(i)
		s.jobs[i].competitors.remove(i)
	}
	s.remaining = append(s.remaining[:0], s.taken...)
	s.finishers, s.order, steps = s.finish(s.order)
	return steps
}

func (s *Summary) addUser(n Need) {
	name := &s.names[n.Name]
	name.held[n.Held.Mode].add(n.Job)
	name.declared[n.Declared.Mode].add(n.Job)
	if n.Declared.Take > 0 {
		name.permits.add(n.Job)
	}
	s.taken[n.Name] += int32(n.Held.Take)
}

func (s *Summary) addNeed(n Need) {
	job, name := &s.jobs[n.Job], &s.names[n.Name]
	s.addConflicting(&job.waitsFor, &name.held, n.Declared.Mode)
	s.addConflicting(&job.competitors, &name.declared, n.Declared.Mode)
	if n.Declared.Take > 0 {
		job.competitors.addAll(&name.permits)
		job.permits = append(job.permits, permitNeed{int32(n.Name), int32(n.Held.Take), int32(n.Permits - n.Declared.Take + n.Held.Take)})
	}
}

// addConflicting adds the jobs whose mode is incompatible with the given one to a set.
func (s *Summary) addConflicting(to *jobSet, byMode *[Modes]jobSet, mode uint8) {
	for other := range byMode {
		if !s.compatible[mode][other] {
			to.addAll(&byMode[other])
		}
	}
}

// Compete reports whether the declared claims of one job can make another job wait.
func (s *Summary) Compete(job, other int) bool { return s.jobs[job].competitors.has(other) }

// CanFinish reports whether a job can finish with the current allocations.
func (s *Summary) CanFinish(job int) bool { return s.finishers.has(job) }

// CanFinishWith reports whether a job could finish if the claims were added to its allocation. They must fit
// beside the current allocations, and within the job's declared claims.
//
// If every job can finish now, this is the whole safety test: once that job has finished, the others are no
// worse off than before.
func (s *Summary) CanFinishWith(job int, claims []Claim) (ok bool, steps int) {
	var later jobSet // the jobs that could not finish before this one
	later.add(job)
	s.remaining = append(s.remaining[:0], s.taken...)
	for _, c := range claims {
		s.addConflicting(&later, &s.names[c.Name].declared, c.Mode)
		s.remaining[c.Name] += int32(c.Take)
	}
	s.pending = slices.DeleteFunc(append(s.pending[:0], s.order...), later.has)
	finished, _, steps := s.finish(s.pending)
	for _, c := range claims { // they are part of what the job has declared
		s.remaining[c.Name] -= int32(c.Take)
	}
	s.jobs[job].cursor = 0
	return s.fits(&s.jobs[job], &finished), steps + len(s.taken)/16
}

// finish repeatedly removes the allocation of a candidate whose declared claims fit. It returns those jobs
// as a set and in order, reusing candidates. A need that fits keeps fitting, so n jobs with k semaphores each
// take O(n*k + n*n) steps.
func (s *Summary) finish(candidates []int) (finished jobSet, order []int, steps int) {
	for _, index := range candidates {
		steps += len(s.jobs[index].permits) / 4
		s.jobs[index].cursor = 0
	}
	done := 0
	for previous := -1; done > previous; {
		previous = done
		steps += 1 + (len(candidates)-done)/2
		for i := done; i < len(candidates); i++ {
			if job := &s.jobs[candidates[i]]; s.fits(job, &finished) {
				for _, n := range job.permits {
					s.remaining[n.name] -= n.held
				}
				finished.add(candidates[i])
				candidates[i], candidates[done] = candidates[done], candidates[i]
				done++
			}
		}
	}
	return finished, candidates[:done], steps
}

func (s *Summary) fits(job *jobNeeds, finished *jobSet) bool {
	for ; job.cursor < len(job.permits); job.cursor++ {
		if n := job.permits[job.cursor]; s.remaining[n.name] > n.limit {
			return false
		}
	}
	return finished.hasAll(&job.waitsFor)
}
