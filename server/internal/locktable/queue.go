package locktable

import "iter"

// place is where a request stands in the queue of one name.
type place struct {
	request    *request
	lock       *lock
	mode       Mode
	satisfied  bool // its owner's mode covers it: it neither waits nor makes others wait (HF-4.3)
	prev, next *place

	prevAlike, nextAlike *place // of the same mode
}

// findAhead finds the place behind which one belongs, nil if it is the first. It looks from both ends of the queue, and
// back along the order: at a name through which most come, the waiter before it in the order is there too.
func (p *place) findAhead() *place {
	l, before := p.lock, p.request.order.prev
	for front, back := l.first, l.last; ; front, back, before = front.next, back.prev, before.order.prev {
		if back == nil || back.isAheadOf(p) {
			return back
		}
		if p.isAheadOf(front) {
			return front.prev
		}
		if q := before.placeAt(l); q != nil {
			return q
		}
	}
}

// insert puts a place into the queue of its lock, by the order.
func (p *place) insert() {
	l, at := p.lock, p.findAhead()
	p.prev = at
	if at == nil {
		p.next, l.first = l.first, p
	} else {
		p.next, at.next = at.next, p
	}
	if p.next == nil {
		l.last = p
	} else {
		p.next.prev = p
	}
	p.prevAlike, p.nextAlike = p.findAmong(p.mode)
	p.linkAlike(p, p)
	l.queued++
	if p.request.parents != nil {
		l.nested++
	}
	p.satisfied = l.coverOf(p.request.owner).Covers(p.mode)
	if !p.satisfied {
		l.waiting[p.mode]++
	}
}

func (p *place) remove() {
	l := p.lock
	if p.prev == nil {
		l.first = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		l.last = p.prev
	} else {
		p.next.prev = p.prev
	}
	p.linkAlike(p.nextAlike, p.prevAlike)
	if l.from == p {
		l.from = p.next
	}
	p.prev, p.next, p.prevAlike, p.nextAlike = nil, nil, nil, nil
	l.queued--
	if p.request.parents != nil {
		l.nested--
	}
	if !p.satisfied {
		l.waiting[p.mode]--
	}
}

// linkAlike tells the neighbours of a place in its mode who is behind the one and who is ahead of the other.
func (p *place) linkAlike(behind, ahead *place) {
	if p.prevAlike == nil {
		p.lock.firstOf[p.mode] = behind
	} else {
		p.prevAlike.nextAlike = behind
	}
	if p.nextAlike == nil {
		p.lock.lastOf[p.mode] = ahead
	} else {
		p.nextAlike.prevAlike = ahead
	}
}

// among gives the waiters of a mode between whom a place stands: the last that is not behind it, and the first that is.
func (p *place) among(m Mode) (ahead, behind *place) {
	if m == p.mode {
		return p, p.nextAlike
	}
	return p.findAmong(m)
}

// findAmong is among for a place that is not linked with these. It looks both ways along the queue, where a common mode is soon
// found, and from both ends of that mode, of which there are few otherwise.
func (p *place) findAmong(m Mode) (ahead, behind *place) {
	front, back := p.lock.firstOf[m], p.lock.lastOf[m]
	if p.next == nil || back == nil {
		return back, nil
	}
	for prev, next := p.prev, p.next; ; prev, next, front, back = prev.prev, next.next, front.nextAlike, back.prevAlike {
		switch {
		case back.isAheadOf(p):
			return back, back.nextAlike
		case p.isAheadOf(front):
			return front.prevAlike, front
		case prev.mode == m:
			return prev, prev.nextAlike
		case next.mode == m:
			return next.prevAlike, next
		}
	}
}

// placeAt gives the place of a request at a lock, nil if it has none. It may have two thousand, by name.
func (r *request) placeAt(l *lock) *place {
	places := r.places
	for len(places) > 8 {
		if half := len(places) / 2; l.name < places[half].lock.name {
			places = places[:half]
		} else {
			places = places[half:]
		}
	}
	for i := range places {
		if places[i].lock == l {
			return &places[i]
		}
	}
	return nil
}

func (p *place) isAheadOf(q *place) bool { return p.request.label < q.request.label }

// firstAgainst gives the first of some places, one of each mode, from which on waiters may conflict with a mode; nil if none does.
func (l *crowd) firstAgainst(mode Mode, among *[modeCount]*place) (first *place) {
	for m, p := range among {
		if p != nil && l.waiting[m] > 0 && !compatible[mode][m] && (first == nil || p.isAheadOf(first)) {
			first = p
		}
	}
	return first
}

// conflictsAhead goes through the waiters ahead that conflict with a place, from the first on.
func (p *place) conflictsAhead() iter.Seq[*place] {
	return func(yield func(*place) bool) {
		l, rest := p.lock, p.lock.firstOf
		for q := l.firstAgainst(p.mode, &rest); q != nil && q.isAheadOf(p); {
			if q.conflicts(p) && !yield(q) {
				return
			}
			if rest[q.mode] = q.nextAlike; q.next == q.nextAlike {
				q = q.next
			} else {
				q = l.firstAgainst(p.mode, &rest)
			}
		}
	}
}

// conflictsBehind goes through the waiters behind a place that conflict with it, mode by mode, and no further than to one, if that is given.
func (p *place) conflictsBehind(until *request) iter.Seq[*place] {
	return func(yield func(*place) bool) {
		for m := range modeCount {
			if compatible[p.mode][m] {
				continue
			}
			for _, q := p.among(m); q != nil && (until == nil || q.request.label < until.label); q = q.nextAlike {
				if q.conflicts(p) && !yield(q) {
					return
				}
			}
		}
	}
}

// conflicts tells whether two waiters stand in each other's way on a name (HF-4.3 b).
func (p *place) conflicts(q *place) bool {
	return p.request.owner != q.request.owner && !p.satisfied && !q.satisfied &&
		!compatible[p.mode][q.mode]
}
