package locktable

import "slices"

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
