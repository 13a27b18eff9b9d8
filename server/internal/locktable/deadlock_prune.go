package locktable

import (
	"cmp"
	"slices"
)

// A plain waiter is an owner with one wait, for one name: most are. A search for cycles seldom needs to go through a queue of
// those (HF-8.6), however long it is. They wait for each other and for the holders. If the last waits for these holders itself, a
// way through the others is shorter without them, and only the shortest cycle is resolved (HF-8.2).

// plainAt gives the lock that a plain waiter waits for; nil if the owner is none.
func (o *owner) plainAt() *lock {
	if len(o.requests) != 1 || len(o.requests[0].named) != 1 {
		return nil
	}
	places := o.requests[0].places
	return places[len(places)-1].lock // the others are at its ancestors
}

// countPlain adds an owner to the plain waiters of its lock, or takes it from them, if it is one; and likewise where it waits within.
func (o *owner) countPlain(n int) {
	if l := o.plainAt(); l != nil {
		l.plain += n
	}
	if len(o.requests) != 1 {
		return
	}
	r := o.requests[0]
	for i := range r.places {
		if l := r.places[i].lock; r.isWithin(l) {
			l.within += n
		}
	}
}

// isWithin tells whether all that a request names is a lock at which it stands, or below that.
func (r *request) isWithin(l *lock) bool {
	return len(r.named) == 1 || !slices.ContainsFunc(r.named, func(c Claim) bool { return !isBelow(c.Name, l.name) })
}

// standsForAll tells whether a waiter for X points at all to whom those ahead lead. It does if these wait for nothing but this name and what is
// below it, as for the rows of a table: whoever is in their way there is in its way here, and above it stands behind them.
func (p *place) standsForAll() bool {
	l, r := p.lock, p.request
	if p.mode != X || l.within < l.queued || len(r.named) > 1 || r.space.hasNesting() {
		return false
	}
	for i := range r.places { // where its owner holds something the others may wait for that, or where it need not
		if at := r.places[i].lock; at.isContested(IX) && at.coverOf(r.owner) != None {
			return false
		}
	}
	return true
}

// manyHolders are not looked through to save a walk.
const manyHolders = 16

// mayPassOver tells whether all others in the queue of a place are plain, and lead to nobody that it does not point at itself.
func (p *place) mayPassOver() bool {
	l, o := p.lock, p.request.owner
	others := l.queued - l.plain
	if p.prev == nil || others > 1 || others == 1 && o.plainAt() == l || l.holders() > manyHolders || l.overlapped {
		return false
	}
	for above := parentOf(l.name); above != ""; above = parentOf(above) {
		if l.space.find(above).isContested(IX) {
			return false
		}
	}
	for h := range l.eachHold() {
		switch holder := l.space.t.ownerOf(h); {
		case l.space.children[l.space.t.grantOf(h).id] != nil: // only some of the waiters may be nested in it
			return false
		case len(holder.requests) == 0: // it is on no cycle
		case holder == o: // it has one with each who is ahead of it
			return false
		case int(l.waiting.against(h.mode)) < l.queued: // some reach it only through others
			return false
		}
	}
	return true
}

// isWaitedFor tells whether somebody may wait for an owner: if nobody does, no search is needed
// (HF-8.6). It looks for its grants among the newest of its session, no longer than a search of its queues would take.
func (o *owner) isWaitedFor() bool {
	looks := 64
	for _, r := range o.requests {
		if r.parentHasWaiters() {
			return true
		}
		for i := range r.places {
			if next := r.places[i].next; next != nil && next.request.owner != o { // else its next wait has them behind it
				return true
			}
			looks += r.places[i].lock.queued
		}
	}
	grants := &o.session.space.t.es.grants
	n := cmp.Or(o.soleGrant, o.session.grants.last)
	for left := o.grants; left > 0 && n != 0; looks-- {
		g := grants.at(n)
		if n = g.links.prev; looks == 0 {
			return true
		}
		if g.owner != o {
			continue
		}
		left--
		for h := range g.eachHold() {
			if l := g.table().lockOf(h); l.waiting.against(h.mode) > 0 || l.overlapped && l.queued > 0 {
				return true
			}
		}
	}
	return false
}

// isBehindAllJunctions tells whether an owner is no junction, and stands behind all waits of those. Then it is on no cycle: only those
// behind it wait for it, and only those further behind for them. So a wait with a priority needs no search, as long as nobody holds and waits.
// It looks no longer than a search of its queues would take.
func (o *owner) isBehindAllJunctions() bool {
	if o.among != 0 || o.session.space.hasNesting() {
		return false
	}
	looks := 0
	for p := range o.contested {
		looks += p.lock.queued
	}
	for _, junction := range o.session.space.junctions {
		for _, r := range junction.requests {
			if looks--; looks < 0 || r.label > o.requests[0].label {
				return false
			}
		}
	}
	return true
}

// addsEdges tells whether a new waiter may be behind somebody who waits, or ahead of somebody. If not, it closes no cycle, and
// the other waits of its owner need not be gone through.
func (r *request) addsEdges() (adds bool) {
	adds = r.space.hasNesting()
	for i := 0; i < len(r.places) && !adds; i++ {
		switch p := &r.places[i]; {
		case !p.isContested():
		case p.next != nil:
			return true
		case p.prev != nil && p.prev.request.owner == r.owner && p.prev.mode == p.mode: // that wait has the same edges
		default:
			if first := p.lock.firstAgainst(p.mode, &p.lock.firstOf); first != nil && first.isAheadOf(p) && !p.mayPassOver() {
				return true
			}
			p.lock.holdersAgainst(p.mode, r.owner, func(*owner) { adds = true })
		}
	}
	return adds
}
