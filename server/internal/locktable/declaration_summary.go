package locktable

import "slices"

// One change can require a safety test for each of 256 deferred requests, and each test can involve 256 jobs
// with 64 names. The tests therefore share a summary of the allocations, which reduces the conflicts of
// modes to one bit set per job, and permits to a flat array.

// jobSet is a set of indexes into banker.jobs. It has room for the limit of HF-29.10 and a job that exceeds it.
type jobSet [2*maxDeclarations/64 + 1]uint64

func (s *jobSet) add(i int)      { s[i/64] |= 1 << (i % 64) }
func (s *jobSet) remove(i int)   { s[i/64] &^= 1 << (i % 64) }
func (s *jobSet) has(i int) bool { return s[i/64]&(1<<(i%64)) != 0 }

func (s *jobSet) addAll(other *jobSet) {
	for i := range s {
		s[i] |= other[i]
	}
}

func (s *jobSet) hasAll(other *jobSet) bool {
	for i := range s {
		if other[i]&^s[i] != 0 {
			return false
		}
	}
	return true
}

// addConflicting adds the jobs whose mode is incompatible with the given one.
func (s *jobSet) addConflicting(byMode *[modeCount]jobSet, mode Mode) {
	for m := range byMode {
		if !compatible[mode][m] {
			s.addAll(&byMode[m])
		}
	}
}

// safetySummary summarizes the jobs of a namespace. It omits names that only one job declares, which always fit.
type safetySummary struct {
	valid     bool
	batch     uint64 // it is rebuilt in each batch, because that affects the step count
	meter     *meter
	jobs      []jobNeeds   // by job.index
	names     []sharedName // by resource.index
	taken     []int32      // allocated permits, by resource.index
	finishers jobSet       // the jobs that can finish
	order     []int        // those jobs, in an order in which they can

	remaining []int32 // scratch copy of taken
	pending   []int   // scratch copy of order
}

type sharedName struct {
	held, declared [modeCount]jobSet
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

func (res *resource) isShared() bool { return len(res.needs) > 1 }

// currentSummary returns the safety summary, and rebuilds it if a job has changed.
func (b *banker) currentSummary() *safetySummary {
	o := &b.summary
	o.meter = b.t.meter
	if o.valid && o.batch == b.t.at.Entry {
		return o
	}
	o.names, o.taken, o.order = o.names[:0], o.taken[:0], o.order[:0]
	for _, res := range b.resources {
		if res.isShared() {
			res.index = len(o.names)
			o.names, o.taken = append(o.names, sharedName{}), append(o.taken, int32(res.taken))
		}
	}
	for i, j := range b.jobs {
		j.index, o.order = i, append(o.order, i)
		o.meter.add(entrySteps * (1 + len(j.needs)))
		o.addClaims(j)
	}
	o.jobs = slices.Grow(o.jobs[:0], len(b.jobs))[:len(b.jobs)]
	for _, j := range b.jobs {
		o.setNeeds(j)
	}
	o.remaining = append(o.remaining[:0], o.taken...)
	o.finishers, o.order = o.finish(o.order)
	o.valid, o.batch = true, b.t.at.Entry
	return o
}

func (o *safetySummary) addClaims(j *job) {
	for i := range j.needs {
		if n := &j.needs[i]; n.resource.isShared() {
			name := &o.names[n.resource.index]
			name.held[n.held.Mode].add(j.index)
			name.declared[n.Mode].add(j.index)
			if n.takesPermits() {
				name.permits.add(j.index)
			}
		}
	}
}

func (o *safetySummary) setNeeds(j *job) {
	p := &o.jobs[j.index]
	*p = jobNeeds{permits: p.permits[:0]}
	for i := range j.needs {
		if n := &j.needs[i]; n.resource.isShared() {
			name := &o.names[n.resource.index]
			p.waitsFor.addConflicting(&name.held, n.Mode)
			p.competitors.addConflicting(&name.declared, n.Mode)
			if n.takesPermits() {
				p.competitors.addAll(&name.permits)
				p.permits = append(p.permits, permitNeed{int32(n.resource.index), int32(n.held.Take), int32(n.Permits - n.Take + n.held.Take)})
			}
		}
	}
	p.waitsFor.remove(j.index)
	p.competitors.remove(j.index)
}

// canFinishWith reports whether j could finish if the claims were added to its allocation.
func (o *safetySummary) canFinishWith(j *job, expanded []Claim) bool {
	var later jobSet // the jobs that could not finish before j
	later.add(j.index)
	o.remaining = append(o.remaining[:0], o.taken...)
	o.meter.add(entitySteps + len(o.taken)/16 + lookupSteps*len(expanded))
	added := make([]permitNeed, 0, MaxDeclaredNames)
	for _, c := range expanded {
		if res := j.need(c.Name).resource; res.isShared() {
			later.addConflicting(&o.names[res.index].declared, c.Mode)
			o.remaining[res.index] += int32(c.Take)
			added = append(added, permitNeed{name: int32(res.index), held: int32(c.Take)})
		}
	}
	o.pending = slices.DeleteFunc(append(o.pending[:0], o.order...), later.has)
	finished, _ := o.finish(o.pending)
	o.release(added) // they are part of what j has declared
	p := &o.jobs[j.index]
	p.cursor = 0
	return o.fits(p, &finished)
}

// finish repeatedly removes the allocation of a candidate whose declared claims fit. It returns those jobs
// as a set and in order, reusing candidates. A need that fits keeps fitting, so n jobs with k semaphores each
// take O(n*k + n*n) steps.
func (o *safetySummary) finish(candidates []int) (finished jobSet, order []int) {
	for _, index := range candidates {
		o.meter.add(len(o.jobs[index].permits) / 4)
		o.jobs[index].cursor = 0
	}
	done := 0
	for previous := -1; done > previous; {
		previous = done
		o.meter.add(1 + (len(candidates)-done)/2)
		for i := done; i < len(candidates); i++ {
			if p := &o.jobs[candidates[i]]; o.fits(p, &finished) {
				o.release(p.permits)
				finished.add(candidates[i])
				candidates[i], candidates[done] = candidates[done], candidates[i]
				done++
			}
		}
	}
	return finished, candidates[:done]
}

func (o *safetySummary) fits(p *jobNeeds, finished *jobSet) bool {
	for ; p.cursor < len(p.permits); p.cursor++ {
		if n := p.permits[p.cursor]; o.remaining[n.name] > n.limit {
			return false
		}
	}
	return finished.hasAll(&p.waitsFor)
}

func (o *safetySummary) release(permits []permitNeed) {
	for _, n := range permits {
		o.remaining[n.name] -= n.held
	}
}
