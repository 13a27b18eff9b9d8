package locktable

import (
	"cmp"
	"iter"
	"slices"
)

// turnsTried is how many soft edges of a cycle are tried (HF-8.3).
const turnsTried = 64

// softEdge is a waiter that waits behind another on some name.
type softEdge struct{ bearer, ahead *request }

// softEdges gives those of a cycle that are tried, by the place of their bearers and then of those ahead.
func softEdges(cycle []*owner) (edges []softEdge) {
	type wait struct {
		*request
		next *owner // on the cycle
	}
	var waits []wait
	for i, o := range cycle {
		for _, r := range o.requests {
			if r.mayBeBehind() {
				waits = append(waits, wait{r, cycle[(i+1)%len(cycle)]})
			}
		}
	}
	slices.SortFunc(waits, func(a, b wait) int { return byLabel(a.request, b.request) })
	for _, w := range waits {
		var ahead []*request
		for i := range w.places {
			ahead = slices.AppendSeq(ahead, w.places[i].behind(w.next))
		}
		slices.SortFunc(ahead, byLabel)
		for _, r := range slices.Compact(ahead) {
			if edges = append(edges, softEdge{w.request, r}); len(edges) == turnsTried {
				return edges
			}
		}
	}
	return edges
}

// mayBeBehind tells whether a waiter may have soft edges.
func (r *request) mayBeBehind() bool {
	for i := range r.places {
		if p := &r.places[i]; p.prev != nil && p.isContested() {
			return true
		}
	}
	return false
}

func byLabel(a, b *request) int { return cmp.Compare(a.label, b.label) }

// behind goes through the waits of an owner that are ahead of a place and conflict with it. It looks among that owner's waits
// or in the queue, whichever are fewer.
func (p *place) behind(o *owner) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		if p.lock.queued < len(o.requests) {
			for q := range p.conflictsAhead() {
				if q.request.owner == o && !yield(q.request) {
					return
				}
			}
			return
		}
		for _, w := range o.requests {
			if w.label < p.request.label && w.conflictsAt(p) && !yield(w) {
				return
			}
		}
	}
}

// turn tries to resolve a cycle without a victim: a waiter of it goes just ahead of one that it
// waits behind (HF-8.3).
func (t *Table) turn(sp *space, cycle []*owner, steps []CycleStep) bool {
	for _, e := range softEdges(cycle) {
		if t.tryTurn(e, cycle) {
			t.report(sp, steps, Index{})
			t.placeFull(sp)
			return true
		}
	}
	return false
}

// passed gives those that a turn would pass and of which something is true; of each owner one. An owner may have thousands of
// waits there, and a wait thousands of names.
func (e softEdge) passed(matters func(*request) bool) (waits []*request) {
	for i := range e.bearer.places {
		p := &e.bearer.places[i]
		for m := range modeCount {
			if compatible[p.mode][m] {
				continue
			}
			for q, _ := p.among(m); q != nil && q.request.label >= e.ahead.label; q = q.prevAlike {
				if u := q.request; !u.owner.seen && q.conflicts(p) && matters(u) {
					u.owner.seen, waits = true, append(waits, u)
				}
			}
		}
	}
	for _, u := range waits {
		u.owner.seen = false
	}
	return waits
}

// tryTurn makes a turn if it ends the edge and closes nothing else, and undoes it otherwise. So nobody is touched by it.
func (t *Table) tryTurn(e softEdge, cycle []*owner) bool {
	w := e.bearer
	for _, u := range e.passed(func(u *request) bool { return u.atLimit }) {
		if !slices.Contains(cycle, u.owner) && !t.search.Reaches([]*owner{u.owner}, cycle) { // who reaches one of the cycle reaches all
			return false
		}
	}
	gains := e.passed(func(*request) bool { return true }) // their owners would wait for w's, and did not
	gains = slices.DeleteFunc(gains, func(u *request) bool { return u.owner.pointsAt(w.owner) })
	before, behind := w.order.prev, w.order.next
	t.leave(w)
	t.insertAfter(w, e.ahead.order.prev)
	if w.owner.pointsAt(e.ahead.owner) || t.closesCycle(e, gains) {
		t.leave(w)
		t.insertAfter(w, before) // where it is not grantable, so nothing needs to find it
		return false
	}
	t.es.touch(w.node())
	t.countPasses(w, behind)
	w.space.ready = append(w.space.ready, w)
	return true
}

// closesCycle tells whether the owner of a wait that has been turned reaches one of those that have come to wait for it.
func (t *Table) closesCycle(e softEdge, gains []*request) bool {
	aims := make([]*owner, len(gains))
	for i, u := range gains {
		aims[i] = u.owner
	}
	return len(aims) > 0 && t.mayReach(e, gains, aims) && t.search.Reaches([]*owner{e.bearer.owner}, aims)
}

// mayReach is false only if that search would find nothing, and is much shorter where thousands hold rows of a table.
//
// It leaves out the owners at whom the waiter ahead points, as far as all aims reach these too. A way from one of them back to an aim
// is a cycle, so somebody on it was touched. Unless that is the aim or the waiter ahead, the last part of any way that the search could find
// begins at the bearer or at one who was touched, and has none of these owners.
func (t *Table) mayReach(e softEdge, gains []*request, aims []*owner) bool {
	if e.bearer.space.hasNesting() || e.ahead.owner.touched || slices.ContainsFunc(aims, func(o *owner) bool { return o.touched }) {
		return true
	}
	for i := range e.ahead.places {
		if q := &e.ahead.places[i]; q.isContested() && !slices.ContainsFunc(gains, q.isMissedBy) {
			t.edges.leaveOut(q)
		}
	}
	return t.search.Reaches(append([]*owner{e.bearer.owner}, e.bearer.space.touched...), aims)
}

// isMissedBy tells whether a waiter that is not ahead of a place may fail to reach all at whom that points.
func (p *place) isMissedBy(r *request) bool {
	q := r.placeAt(p.lock)
	return q == nil || q.satisfied || compatible[q.mode][p.mode] && !q.mode.Covers(p.mode)
}
