package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/banker"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Deadlock avoidance (HF-29.6, HF-29.7). A request is deferred unless its job could still finish after it.
// Usually all declared claims of the job fit at once, which the counts in declaration_job.go show without
// examining another job. Package banker decides the other cases, and has an example.

// A summary must have room for the limit of HF-29.10 and a job that exceeds it.
const _ = uint(banker.MaxJobs - (2*lockcmd.MaxDeclarations + 1))

// admits is declarations.admits for a request whose declaration may not be active yet.
func (s *session) admits(c *requestInfo) bool {
	ds, j := &s.ns.declarations, s.ensureJob(c.declaration)
	defer ds.removeIfIdle(j)
	return ds.admits(j, lockcmd.ExpandClaims(nil, c.named), c.arrival)
}

// admits reports whether a request of j may join the lock queues.
func (ds *declarations) admits(j *job, expanded []lockcmd.Claim, arrival lockcmd.Index) bool {
	if !j.allocated {
		// No job waits for one that holds nothing, so it can be held back for fairness.
		return !ds.hasEarlierCompetitor(j, arrival) && ds.isSafe(j, expanded)
	}
	// After a fallback (HF-29.8), a job may be unable to finish. Deferring it would hide a deadlock.
	return ds.isSafe(j, expanded) || !ds.canFinish(j)
}

// hasEarlierCompetitor reports whether a job that competes with j has an earlier deferred request.
func (ds *declarations) hasEarlierCompetitor(j *job, arrival lockcmd.Index) bool {
	for _, d := range ds.deferred {
		if !d.arrival.Before(arrival) {
			break
		}
		ds.t.meter.add(1)
		if summary := ds.currentSummary(); summary.Compete(j.index, d.job.index) {
			return true
		}
	}
	return false
}

// deferredBefore returns the job's first deferred request if that arrived before the given index, or nil.
func (j *job) deferredBefore(arrival lockcmd.Index) *request {
	if r := j.firstDeferred; r != nil && r.arrival.Before(arrival) {
		return r
	}
	return nil
}

// competes reports whether one of two claims on a name can make the other wait.
func competes(a, b lockcmd.Claim) bool { return !a.Mode.Compatible(b.Mode) || a.Take > 0 && b.Take > 0 }

// isSafe reports whether the claims fit now, and j could still finish if they were allocated to it.
func (ds *declarations) isSafe(j *job, expanded []lockcmd.Claim) bool {
	ds.t.meter.add(lookupSteps*len(expanded) + len(j.needs))
	for _, c := range expanded {
		if n := j.need(c.Name); !n.fits(n.held.SumClaims(c)) {
			return false
		}
	}
	return j.fitsNow() || ds.canFinishWith(j, expanded)
}

// fits reports whether the allocations of the other jobs leave room for this one to hold total.
func (n *need) fits(total lockcmd.Claim) bool {
	conflicts := n.resource.modes.conflicting(total.Mode)
	if !total.Mode.Compatible(n.held.Mode) {
		conflicts--
	}
	return conflicts == 0 && (total.Take == 0 || n.resource.taken-int64(n.held.Take)+int64(total.Take) <= int64(n.Permits))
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

func (ds *declarations) canFinish(j *job) bool {
	summary := ds.currentSummary() // assigns j.index
	return summary.CanFinish(j.index)
}

// canFinishWith reports whether j could finish if the claims were added to its allocation.
func (ds *declarations) canFinishWith(j *job, expanded []lockcmd.Claim) bool {
	summary, claims := ds.currentSummary(), make([]banker.Claim, 0, lockcmd.MaxDeclaredNames)
	for _, c := range expanded {
		if res := j.need(c.Name).resource; res.isShared() {
			claims = append(claims, banker.Claim{Name: res.index, Amount: amountOf(c)})
		}
	}
	ok, steps := summary.CanFinishWith(j.index, claims)
	ds.t.meter.add(entitySteps + lookupSteps*len(expanded) + steps)
	return ok
}

// safetySummary caches the summary of a namespace's jobs.
type safetySummary struct {
	banker.Summary
	valid bool
	batch uint64 // it is rebuilt in each batch, because that affects the step count
}

// currentSummary returns the summary. If a job has changed, it renumbers the jobs and resources and rebuilds it.
func (ds *declarations) currentSummary() *banker.Summary {
	s := &ds.summary
	if s.valid && s.batch == ds.t.at.Entry {
		return &s.Summary
	}
	names := 0
	for _, res := range ds.resources {
		if res.isShared() {
			res.index = names
			names++
		}
	}
	for i, j := range ds.jobs {
		j.index = i
		ds.t.meter.add(entrySteps * (1 + len(j.needs)))
	}
	ds.t.meter.add(s.Load(&lockcmd.Compatibility, len(ds.jobs), names, ds.sharedNeeds))
	s.valid, s.batch = true, ds.t.at.Entry
	return &s.Summary
}

// sharedNeeds yields the needs on the names that several jobs declare.
func (ds *declarations) sharedNeeds(yield func(banker.Need) bool) {
	for _, j := range ds.jobs {
		for i := range j.needs {
			n := &j.needs[i]
			if n.resource.isShared() &&
				!yield(banker.Need{Job: j.index, Name: n.resource.index, Declared: amountOf(n.Claim), Held: amountOf(n.held), Permits: n.Permits}) {
				return
			}
		}
	}
}

func (res *resource) isShared() bool { return len(res.needs) > 1 }

func amountOf(c lockcmd.Claim) banker.Amount { return banker.Amount{Mode: uint8(c.Mode), Take: c.Take} }
