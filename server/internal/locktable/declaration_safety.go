package locktable

// Deadlock avoidance by the banker's algorithm (HF-29.6, HF-29.7).
//
// A job can finish if its declared claims fit beside the allocations of the other jobs, leaving out those
// that can finish before it. For example, three philosophers each declare two forks:
//
//	job   declared   allocated
//	P     a, b       a
//	Q     b, c       b
//	R     c, a
//
// Q can finish because c is free, then P, and then R. If R took c, none of them could, so that request is
// deferred although c is free.
//
// If every job could finish before a request, it is enough to test the requesting job: once that has
// finished, the others are no worse off than before. Usually its claims fit at once, and no other job is
// examined. declaration_summary.go handles the other cases.

// admits is banker.admits for a request whose declaration may not be active yet.
func (s *session) admits(c *requestInfo) bool {
	b, j := &s.ns.banker, s.ensureJob(c.declaration)
	defer b.removeIfIdle(j)
	return b.admits(j, expandClaims(nil, c.named), c.arrival)
}

// admits reports whether a request of j may join the lock queues.
func (b *banker) admits(j *job, expanded []Claim, arrival Index) bool {
	if !j.allocated {
		// No job waits for one that holds nothing, so it can be held back for fairness.
		return !b.hasEarlierCompetitor(j, arrival) && b.isSafe(j, expanded)
	}
	// After a fallback (HF-29.8), a job may be unable to finish. Deferring it would hide a deadlock.
	return b.isSafe(j, expanded) || !b.canFinish(j)
}

// hasEarlierCompetitor reports whether a job that competes with j has an earlier deferred request.
func (b *banker) hasEarlierCompetitor(j *job, arrival Index) bool {
	for _, d := range b.deferred {
		if !d.arrival.before(arrival) {
			break
		}
		b.t.meter.add(1)
		if o := b.currentSummary(); o.jobs[j.index].competitors.has(d.job.index) {
			return true
		}
	}
	return false
}

// deferredBefore returns the job's first deferred request if that arrived before the given index, or nil.
func (j *job) deferredBefore(arrival Index) *request {
	if r := j.firstDeferred; r != nil && r.arrival.before(arrival) {
		return r
	}
	return nil
}

// competes reports whether one of two claims on a name can make the other wait.
func competes(a, b Claim) bool { return !compatible[a.Mode][b.Mode] || a.Take > 0 && b.Take > 0 }

// isSafe reports whether the claims fit now, and j could still finish if they were allocated to it.
func (b *banker) isSafe(j *job, expanded []Claim) bool {
	b.t.meter.add(lookupSteps*len(expanded) + len(j.needs))
	for _, c := range expanded {
		if n := j.need(c.Name); !n.fits(n.held.plus(c)) {
			return false
		}
	}
	return j.fitsNow() || b.currentSummary().canFinishWith(j, expanded)
}

// fits reports whether the allocations of the other jobs leave room for this one to hold total.
func (n *need) fits(total Claim) bool {
	conflicts := n.resource.modes.conflicting(total.Mode)
	if !compatible[total.Mode][n.held.Mode] {
		conflicts--
	}
	return conflicts == 0 && (total.Take == 0 || n.resource.taken-int64(n.held.Take)+int64(total.Take) <= int64(n.Permits))
}

func (b *banker) canFinish(j *job) bool {
	o := b.currentSummary()
	return o.finishers.has(j.index)
}

// fitsNow reports whether all declared claims fit beside the current allocations.
func (j *job) fitsNow() bool {
	for i := range j.needs {
		if n := &j.needs[i]; !n.fits(n.Claim) {
			return false
		}
	}
	return true
}
