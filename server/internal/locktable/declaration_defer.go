package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A deferred request is suspended (suspension.go) until the safety test admits it.

// markChanged schedules an examination of the namespace's deferred requests. If jobChanged is false, only
// the fallback to detection can admit one.
func (ns *namespace) markChanged(jobChanged bool) {
	ds := &ns.declarations
	if len(ds.deferred) == 0 {
		return
	}
	ds.changed = ds.changed || jobChanged
	if !ds.due {
		ds.due = true
		ns.t.admissionDue = append(ns.t.admissionDue, ns)
	}
}

// admitDeferred examines the deferred requests at the end of a batch, until none can be admitted (HF-29.7).
// It skips the namespaces in which the result cannot have changed. Every round but the last admits a
// request or completes backlog work, and none does so once the backlog's steps are spent.
func (t *Table) admitDeferred() {
	if t.isV0() {
		t.admitDeferredV0()
		return
	}
	for t.drainBacklog(); len(t.admissionDue) > 0; t.drainBacklog() {
		due := t.admissionDue
		t.admissionDue = nil
		slices.SortFunc(due, func(a, b *namespace) int { return cmp.Compare(a.name, b.name) })
		for _, ns := range due {
			ds := &ns.declarations
			changed := ds.changed
			ds.changed, ds.due = false, false
			if len(ds.deferred) == 0 || t.restartScan(resumeKey{kind: itemAdmit, namespace: ns.name}) {
				continue
			}
			if next, done := t.examineDeferred(ns, lockcmd.Index{}, changed); !done {
				t.resumeLater(ns, &backlogItem{kind: itemAdmit, arrival: next})
			}
		}
	}
}

// examineDeferred examines the deferred requests that arrived at from or later. If it runs out of steps, it
// returns the arrival of the next one.
func (t *Table) examineDeferred(ns *namespace, from lockcmd.Index, changed bool) (next lockcmd.Index, done bool) {
	ds := &ns.declarations
	if !t.hasBacklogSteps() {
		return from, false
	}
	var stalled map[*job]bool
	t.backlogWork(func() { stalled = ds.stalledJobs(t.meter) })
	for i, d := range slices.Clone(ds.deferred[ds.deferredIndex(from):]) {
		if i > 0 && !t.hasBacklogSteps() {
			return d.arrival, false
		}
		t.backlogWork(func() {
			t.meter.add(1)
			if !d.isQueued() || d.dropped || !d.isDeferred() { // an earlier admission has ended it
				return
			}
			if stalled[d.job] && d.isExposed() || (changed || ds.changed) && ds.admits(d.job, t.expandClaims(d.named), d.arrival) {
				t.admit(d.request)
			}
		})
	}
	return lockcmd.Index{}, true
}

// admit resumes a deferred request and requeues it by rank.
func (t *Table) admit(r *request) {
	t.startSearch()
	if r.suspension == frozenDeferredV0 {
		t.setSuspension(r, frozenV0)
	} else {
		t.setSuspension(r, notSuspended)
	}
	t.dequeue(r)
	t.enqueue(r)
	t.countOvertakes(r, nil)
	t.promoteStarved(r.ns)
	t.grantWaitersOrDefer(r.ns)
}

// The fallback to detection (HF-29.8).
//
// The safety test assumes that a job finishes once its claims fit. An owner without a declaration can break
// that: P is deferred until Q finishes, Q waits for a lock of owner U, and U waits for a lock of P. The
// wait-for graph has no edge from P, so it has no cycle. Every such deadlock leaves the jobs through one that
// is stalled (Q), and returns to a deferred request that is exposed (P's). Admitting that request either lets
// it proceed or shows the cycle to the detector.

// stalledJobs returns the stalled jobs and those that compete with them, directly or indirectly.
func (ds *declarations) stalledJobs(m *meter) map[*job]bool {
	type visit struct {
		resource *resource
		mode     lockcmd.Mode
		permits  bool
	}
	var queue []*job
	stalled, visited := map[*job]bool{}, map[visit]bool{}
	for _, j := range ds.jobs {
		m.add(1 + len(j.grants) + len(j.requests))
		if j.isStalled() {
			stalled[j], queue = true, append(queue, j)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, n := range queue[0].needs {
			m.add(lookupSteps)
			v := visit{n.resource, n.Mode, n.Take > 0}
			if visited[v] {
				continue
			}
			visited[v] = true
			m.add(lookupSteps * len(n.resource.needs))
			for other, declared := range n.resource.needs {
				if competes(n.Claim, declared.Claim) && !stalled[other] {
					stalled[other], queue = true, append(queue, other)
				}
			}
		}
	}
	return stalled
}

// isStalled reports whether one of the job's owners, or a request nested in one of its grants, waits for
// something other than admission.
func (j *job) isStalled() bool {
	waits := func(r *request) bool {
		r.ns.t.meter.add(1)
		return !r.isDeferred()
	}
	if slices.ContainsFunc(j.requests, func(r *request) bool { return slices.ContainsFunc(r.owner.requests, waits) }) {
		return true
	}
	return slices.ContainsFunc(j.grants, func(g *grant) bool {
		for child := range g.session().ns.childrenOf(g.id) {
			if waits(child) {
				return true
			}
		}
		return slices.ContainsFunc(g.owner.requests, waits)
	})
}

// isExposed returns false only if nothing but deferred requests can be waiting for this one.
func (d deferral) isExposed() bool {
	if int(d.owner.grants.Len) > d.ns.declarations.owners[d.owner].grants {
		return true
	}
	for g := range d.ns.t.liveGrants(d.parents) {
		if g.Declaration == nil {
			return true
		}
	}
	return slices.ContainsFunc(d.job.grants, (*grant).mayBlockWaiters)
}

// competitors is blockers for a deferred request (HF-29.11). For a try-acquire, the job may not be active.
func (r *request) competitors() (blockers []lockcmd.Blocker, total int) {
	own := r.session.job(r.Declaration)
	seen := map[*job]bool{own: true}
	for _, c := range lockcmd.ExpandClaims(nil, r.Declaration.Claims) {
		res := r.ns.declarations.resources[c.Name]
		if res == nil {
			continue
		}
		r.ns.t.meter.visit(lookupSteps * len(res.needs))
		for other, n := range res.needs {
			switch first := other.deferredBefore(r.arrival); {
			case seen[other]:
			case competes(c, n.held):
				seen[other], blockers = true, append(blockers, other.holderOf(n))
			case first != nil && (own == nil || !own.allocated) && competes(c, n.Claim):
				seen[other], blockers = true, append(blockers, first.asCompetitor(c.Name, n.Mode))
			}
		}
	}
	slices.SortFunc(blockers, func(a, b lockcmd.Blocker) int {
		return cmp.Or(a.Arrival.Compare(b.Arrival), cmp.Compare(a.Grant, b.Grant))
	})
	return blockers[:min(len(blockers), maxBlockers)], len(blockers)
}

// holderOf describes the job's first grant, or else its first admitted request, on an allocated name.
func (j *job) holderOf(n *need) lockcmd.Blocker {
	for _, g := range j.grants {
		if g.modeOn(n.Name) != lockcmd.None {
			return lockcmd.Blocker{Kind: lockcmd.CompetingJob, Name: n.Name, Mode: n.held.Mode, Session: g.session().id, Owner: g.owner.key, Grant: g.id}
		}
	}
	i := slices.IndexFunc(j.requests, func(r *request) bool { return r.isAdmitted() && r.entryAt(r.ns.find(n.Name)) != nil })
	return j.requests[i].asCompetitor(n.Name, n.held.Mode)
}

func (r *request) asCompetitor(name string, mode lockcmd.Mode) lockcmd.Blocker {
	return lockcmd.Blocker{Kind: lockcmd.CompetingJob, Name: name, Mode: mode, Session: r.session.id, Owner: r.ownerKey, Request: r.id, Arrival: r.arrival}
}

// addJobs adds all declarations of a namespace to a subtable, because any of them can affect an admission.
func (x *subtable) addJobs(ds *declarations) {
	if len(ds.deferred) == 0 || !x.visit(ds) {
		return
	}
	for _, j := range ds.jobs {
		for _, g := range j.grants {
			x.add(g)
		}
		for _, r := range j.requests {
			x.add(r)
		}
	}
}
