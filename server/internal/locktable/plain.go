package locktable

// A plain waiter is an owner with one wait, for one name: most are. A search for cycles seldom needs to go through a queue of
// those (HF-8.6), however long it is. They wait for each other and for the holders. If the last waits for these holders itself, a
// cycle through the others is shorter without them, and only the shortest is resolved (HF-8.2).

// plainAt gives the lock that a plain waiter waits for; nil if the owner is none.
func (o *owner) plainAt() *lock {
	if len(o.requests) != 1 || len(o.requests[0].named) != 1 {
		return nil
	}
	places := o.requests[0].places
	return places[len(places)-1].lock // the others are at its ancestors
}

// countPlain adds an owner to the plain waiters of its lock, or takes it from them, if it is one.
func (o *owner) countPlain(n int) {
	if l := o.plainAt(); l != nil {
		l.plain += n
	}
}

// mayPassOver tells whether all others in the queue of a place are plain, and lead to nobody that it does not point at itself.
func (p *place) mayPassOver() bool {
	l, o := p.lock, p.request.owner
	others := l.queued - l.plain
	if p.prev == nil || others > 1 || others == 1 && o.plainAt() == l || l.holders() > manyHolders {
		return false
	}
	above := p.prev.request.places
	for i := range len(above) - 1 {
		if above[i].lock.isContested(IX) {
			return false
		}
	}
	for h := range l.eachHold() {
		switch holder := l.space.t.ownerOf(h); {
		case len(holder.requests) == 0: // it is on no cycle
		case holder == o || holder.plainAt() == l: // it may have one with each who is ahead of it
			return false
		case int(l.waiting.against(h.mode)) < l.queued: // some reach it only through others
			return false
		}
	}
	return true
}
