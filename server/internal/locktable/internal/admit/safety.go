package admit

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/banker"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Deadlock avoidance (HF-29.6, HF-29.7). A request is deferred unless its job could still finish after it.
// Usually all declared claims of the job fit at once, which the counts in state/job.go show without
// examining another job. Package banker decides the other cases, and has an example.

// A summary must have room for the limit of HF-29.10 and a job that exceeds it.
const _ = uint(banker.MaxJobs - (2*lockcmd.MaxDeclarations + 1))

// Admits reports whether a request of j may join the lock queues.
func Admits(ds *state.Declarations, j *state.Job, expanded []lockcmd.Claim, arrival lockcmd.Index) bool {
	if !j.Allocated {
		// No job waits for one that holds nothing, so it can be held back for fairness.
		return !hasEarlierCompetitor(ds, j, arrival) && isSafe(ds, j, expanded)
	}
	// After a fallback (HF-29.8), a job may be unable to finish. Deferring it would hide a deadlock.
	return isSafe(ds, j, expanded) || !canFinish(ds, j)
}

// hasEarlierCompetitor reports whether a job that competes with j has an earlier deferred request.
func hasEarlierCompetitor(ds *state.Declarations, j *state.Job, arrival lockcmd.Index) bool {
	for _, d := range ds.Deferred {
		if !d.Arrival.Before(arrival) {
			break
		}
		ds.State.Meter.Add(1)
		if summary := currentSummary(ds); summary.Compete(j.Index, d.Job.Index) {
			return true
		}
	}
	return false
}

// isSafe reports whether the claims fit now, and j could still finish if they were allocated to it.
func isSafe(ds *state.Declarations, j *state.Job, expanded []lockcmd.Claim) bool {
	ds.State.Meter.Add(state.LookupSteps*len(expanded) + len(j.Needs))
	for _, c := range expanded {
		if n := j.Need(c.Name); !fits(n, n.Held.SumClaims(c)) {
			return false
		}
	}
	return fitsNow(j) || canFinishWith(ds, j, expanded)
}

// fits reports whether the allocations of the other jobs leave room for this one to hold total.
func fits(n *state.Need, total lockcmd.Claim) bool {
	conflicts := n.Resource.Modes.Conflicting(total.Mode)
	if !total.Mode.Compatible(n.Held.Mode) {
		conflicts--
	}
	return conflicts == 0 && (total.Take == 0 || n.Resource.Taken-int64(n.Held.Take)+int64(total.Take) <= int64(n.Size()))
}

// fitsNow reports whether all declared claims fit beside the current allocations.
func fitsNow(j *state.Job) bool {
	for i := range j.Needs {
		if n := &j.Needs[i]; !fits(n, n.Claim) {
			return false
		}
	}
	return true
}

func canFinish(ds *state.Declarations, j *state.Job) bool {
	summary := currentSummary(ds) // assigns j.index
	return summary.CanFinish(j.Index)
}

// canFinishWith reports whether j could finish if the claims were added to its allocation.
func canFinishWith(ds *state.Declarations, j *state.Job, expanded []lockcmd.Claim) bool {
	summary, claims := currentSummary(ds), make([]banker.Claim, 0, lockcmd.MaxDeclaredNames)
	for _, c := range expanded {
		if res := j.Need(c.Name).Resource; isShared(res) {
			claims = append(claims, banker.Claim{Name: res.Index, Amount: amountOf(c)})
		}
	}
	ok, steps := summary.CanFinishWith(j.Index, claims)
	ds.State.Meter.Add(state.EntitySteps + state.LookupSteps*len(expanded) + steps)
	return ok
}

// currentSummary returns the summary. If a job has changed, it renumbers the jobs and resources and rebuilds it.
func currentSummary(ds *state.Declarations) *banker.Summary {
	s := &ds.Summary
	if s.Valid && s.Batch == ds.State.At.Entry {
		return &s.Summary
	}
	names := 0
	for _, res := range ds.Resources {
		if isShared(res) {
			res.Index = names
			names++
		}
	}
	for i, j := range ds.Jobs {
		j.Index = i
		ds.State.Meter.Add(state.EntrySteps * (1 + len(j.Needs)))
	}
	ds.State.Meter.Add(s.Load(&lockcmd.Compatibility, len(ds.Jobs), names, func(yield func(banker.Need) bool) { sharedNeeds(ds, yield) }))
	s.Valid, s.Batch = true, ds.State.At.Entry
	return &s.Summary
}

// sharedNeeds yields the needs on the names that several jobs declare.
func sharedNeeds(ds *state.Declarations, yield func(banker.Need) bool) {
	for _, j := range ds.Jobs {
		for i := range j.Needs {
			n := &j.Needs[i]
			if isShared(n.Resource) &&
				!yield(banker.Need{Job: j.Index, Name: n.Resource.Index, Declared: amountOf(n.Claim), Held: amountOf(n.Held), Permits: n.Size()}) {
				return
			}
		}
	}
}

func isShared(res *state.Resource) bool { return len(res.Needs) > 1 }

func amountOf(c lockcmd.Claim) banker.Amount { return banker.Amount{Mode: uint8(c.Mode), Take: c.Take} }

// admitsRequest is Admits for a request whose declaration may not be active yet.
func admitsRequest(s *state.Session, c *RequestInfo) bool {
	ds, j := &s.NS.Declarations, s.EnsureJob(c.Declaration)
	defer ds.RemoveIfIdle(j)
	return Admits(ds, j, lockcmd.ExpandClaims(nil, c.Named), c.Arrival)
}

// The fallback to detection (HF-29.8).
//
// The safety test assumes that a job finishes once its claims fit. An owner without a declaration can break
// that: P is deferred until Q finishes, Q waits for a lock of owner U, and U waits for a lock of P. The
// wait-for graph has no edge from P, so it has no cycle. Every such deadlock leaves the jobs through one that
// is stalled (Q), and returns to a deferred request that is exposed (P's). Admitting that request either lets
// it proceed or shows the cycle to the detector.

// StalledJobs returns the stalled jobs and those that compete with them, directly or indirectly.
func StalledJobs(ds *state.Declarations, m *state.Meter) map[*state.Job]bool {
	type visit struct {
		resource *state.Resource
		mode     lockcmd.Mode
		permits  bool
	}
	var queue []*state.Job
	stalled, visited := map[*state.Job]bool{}, map[visit]bool{}
	for _, j := range ds.Jobs {
		m.Add(1 + len(j.Grants) + len(j.Requests))
		if isStalled(j) {
			stalled[j], queue = true, append(queue, j)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, n := range queue[0].Needs {
			m.Add(state.LookupSteps)
			v := visit{n.Resource, n.Mode, n.Take > 0}
			if visited[v] {
				continue
			}
			visited[v] = true
			m.Add(state.LookupSteps * len(n.Resource.Needs))
			for other, declared := range n.Resource.Needs {
				if conflict.Competes(n.Claim, declared.Claim) && !stalled[other] {
					stalled[other], queue = true, append(queue, other)
				}
			}
		}
	}
	return stalled
}

// isStalled reports whether one of the job's owners, or a request nested in one of its grants, waits for
// something other than admission.
func isStalled(j *state.Job) bool {
	waits := func(r *state.Request) bool {
		r.NS.State.Meter.Add(1)
		return !r.IsDeferred()
	}
	if slices.ContainsFunc(j.Requests, func(r *state.Request) bool { return slices.ContainsFunc(r.Owner.Requests, waits) }) {
		return true
	}
	return slices.ContainsFunc(j.Grants, func(g *state.Grant) bool {
		for child := range g.Session().NS.ChildrenOf(g.ID) {
			if waits(child) {
				return true
			}
		}
		return slices.ContainsFunc(g.Owner.Requests, waits)
	})
}

// IsExposed returns false only if nothing but deferred requests can be waiting for this one.
func IsExposed(d state.Deferral) bool {
	if int(d.Owner.Grants.Len) > d.NS.Declarations.Owners[d.Owner].Grants {
		return true
	}
	for g := range d.NS.State.LiveGrants(d.Parents) {
		if g.Declaration == nil {
			return true
		}
	}
	return slices.ContainsFunc(d.Job.Grants, conflict.MayBlockWaiters)
}
