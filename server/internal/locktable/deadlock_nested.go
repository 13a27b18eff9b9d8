package locktable

import "slices"

// Hard edges of the wait-for graph in a namespace with nested grants (HF-8.1).
//
// A request that a grant blocks waits for that grant's owner, and also for the owners of the grant's
// children: the waiters that list it as a parent. For example, job 1 holds a and its task waits for
// b, while job 2 holds b and its task waits for a. Neither job is waiting, but each task has an edge
// to the other, so the cycle is found.

// hasNesting reports whether hard edges depend on individual grants. If so, two waiters with the
// same claim can have different edges, and the shortcuts that assume otherwise do not apply.
func (sp *space) hasNesting() bool { return len(sp.children) > 0 || sp.overlaps > 0 }

// isBlockedBy reports whether the place has to wait for a live grant.
func (p *place) isBlockedBy(g *grant) bool {
	return !p.request.ignores(g) && !compatible[p.mode][g.modeOn(p.lock.name)]
}

// waitsForHolder reports whether another owner has a live grant that blocks the place.
func (p *place) waitsForHolder(o *owner) bool {
	l := p.lock
	if compatible[p.mode][l.coverOf(o)] {
		return false
	}
	conflicts := int32(1)
	if t := l.space.t; l.onlyHoldOf(o) == nil {
		conflicts = t.stakes.at(stakeRef(t.stanceRef(l, o) &^ stakeBit)).live.against(p.mode)
	}
	for g := range p.conflictingParents {
		if g.owner == o {
			conflicts--
		}
	}
	return conflicts > 0
}

// hasHardEdgeTo reports whether the place is blocked by a grant of o or by a parent of one of o's requests.
func (p *place) hasHardEdgeTo(o *owner) bool {
	if p.waitsForHolder(o) {
		return true
	}
	if len(p.lock.space.children) == 0 {
		return false
	}
	for _, r := range o.requests {
		for g := range r.space.t.liveGrants(r.parents) {
			if p.isBlockedBy(g) {
				return true
			}
		}
	}
	return false
}

// parentsOfWaiters returns the live grants on the lock that have waiting children, by ID. It scans
// the lock's holders or the namespace's parents, whichever are fewer.
func (l *lock) parentsOfWaiters() (parents []*grant) {
	sp := l.space
	var ids []GrantID
	if len(sp.children) < l.holders() {
		for id := range sp.children {
			ids = append(ids, id)
		}
		slices.Sort(ids)
	} else {
		for h := range l.eachHold() {
			ids = append(ids, sp.t.grantOf(h).id)
		}
	}
	for g := range sp.t.liveGrants(ids) {
		if sp.children[g.id] != nil && g.modeOn(l.name) != None {
			parents = append(parents, g)
		}
	}
	return parents
}

// aimAtParents records the parents of a search's targets on the locks that they hold.
func (e *edges) aimAtParents(targets []*owner) {
	if len(targets) == 0 || len(targets[0].session.space.children) == 0 {
		return
	}
	var ids []GrantID
	for _, o := range targets {
		for _, r := range o.requests {
			ids = append(ids, r.parents...)
		}
	}
	slices.Sort(ids)
	t := targets[0].session.space.t
	for g := range t.liveGrants(slices.Compact(ids)) {
		for h := range g.eachHold() {
			if l := t.lockOf(h); l.queued > 0 {
				ln := e.lineOf(l)
				if ln.aimedParents == nil {
					ln.aimedParents = make([][]*grant, modeCount)
				}
				ln.aimedParents[h.mode] = append(ln.aimedParents[h.mode], g)
			}
		}
	}
}

// visitNested visits the waiting owners to which a place has a hard edge. Within one search, each
// holder and parent of the lock is visited at most once per mode.
func (ln *line) visitNested(p *place, visit func(*owner)) {
	if p.blockingHolds() == 0 {
		return
	}
	if ln.pending == nil {
		ln.pending = new([modeCount]pendingHolders)
	}
	l, pending := p.lock, &ln.pending[p.mode]
	if !ln.holders[p.mode] {
		ln.holders[p.mode] = true
		l.holdersAgainst(p.mode, nil, func(o *owner) { pending.owners = append(pending.owners, o) })
		pending.parents = slices.DeleteFunc(l.parentsOfWaiters(), func(g *grant) bool {
			return compatible[p.mode][g.modeOn(l.name)]
		})
	}
	pending.owners = slices.DeleteFunc(pending.owners, func(o *owner) bool {
		if !p.waitsForHolder(o) {
			return false
		}
		visit(o)
		return true
	})
	pending.parents = slices.DeleteFunc(pending.parents, func(g *grant) bool {
		if p.request.ignores(g) {
			return false
		}
		for _, child := range l.space.children[g.id] {
			visit(child.owner)
		}
		return true
	})
}

// pendingHolders are the holders of a lock that conflict with one mode and that a search has not
// followed yet, because the waiters it has seen so far are nested in them.
type pendingHolders struct {
	owners  []*owner
	parents []*grant
}

// duplicatesSibling reports whether a new waiter has the same edges as the sibling just ahead of it,
// apart from the edge to that sibling. Any cycle through it would imply an older cycle through the
// sibling, so thousands of tasks can queue for one lock without a search for each.
func (r *request) duplicatesSibling() bool {
	prev := r.places[len(r.places)-1].prev
	if len(r.parents) == 0 || prev == nil || len(r.space.touched) > 0 {
		return false
	}
	sibling := prev.request
	if r.owner.grants != 0 || len(r.owner.requests) > 1 || sibling.owner.grants != 0 || len(sibling.owner.requests) > 1 ||
		!slices.Equal(r.parents, sibling.parents) || !slices.Equal(r.named, sibling.named) {
		return false
	}
	for i := range r.places {
		p := &r.places[i]
		for m := range modeCount {
			if compatible[p.mode][m] {
				continue
			}
			ahead, _ := p.among(m)
			if ahead == p {
				ahead = p.prevAlike
			}
			if ahead != nil && ahead.request.label > sibling.label {
				return false
			}
		}
	}
	return true
}

// touchNested schedules a cycle search after a hold was added or strengthened. It covers the new
// edges that restand would miss: those to the grant's children, and those from nested waiters to
// an owner whose combined mode has not changed.
func (l *lock) touchNested(g *grant, o *owner) {
	if l.queued == 0 || !l.space.hasNesting() {
		return
	}
	l.space.touch(o)
	for _, child := range l.space.children[g.id] {
		l.space.touch(child.owner)
	}
}
