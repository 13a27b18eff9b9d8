package locktable

// RULE

// isGrantable tells whether every claim of a waiter may be held now (HF-4.3).
func (r *request) isGrantable() bool {
	for i := range r.places {
		if r.places[i].isBlocked() {
			return false
		}
	}
	return true
}

// isBlocked tells whether a place must wait: shut out, or behind a waiter in conflict (HF-4.3).
func (p *place) isBlocked() bool {
	l := p.lock
	if p.satisfied {
		return l.overlapped && p.blockingHolds() > 0
	}
	if l.shut.against(p.mode) > 0 || p.blockingHolds() > 0 {
		return true
	}
	for range p.conflictsAhead() {
		return true
	}
	return false
}

// isFree tells whether an acquire finds nothing in its way, and no waiter in conflict with it where it goes. Then it needs no
// place in the order to be judged there: it is grantable, passes nobody, and nobody waits for it (HF-4.3, HF-4.6, HF-8.1).
func isFree(o *owner, claims []Claim, at []*lock) bool {
	for i, c := range claims {
		l := at[i]
		if l != nil && (l.waiting.against(c.Mode) > 0 || l.isShut(o, c.Mode) && (l.overlapped || !l.coverOf(o).Covers(c.Mode))) {
			return false
		}
	}
	return true
}

// isShut tells whether other owners or tombstones keep an owner from a mode here (HF-4.3 a, c).
func (l *lock) isShut(o *owner, mode Mode) bool {
	if l.shut.against(mode) > 0 {
		return true
	}
	against := l.ownersAgainst(mode)
	if against > 0 {
		if s, _ := l.stanceOf(o); !compatible[mode][s.shuts] {
			against--
		}
	}
	return against > 0
}

// settleCommand makes the grants that a command allows.
func (t *Table) settleCommand(sp *space) {
	if t.settle(sp) {
		t.owe(sp, false)
	}
}

// settle makes grants until none can be made, then resolves one deadlock, and again until there is
// neither (HF-4.3, HF-8.2). It tells whether the budget cut it short.
func (t *Table) settle(sp *space) (cut bool) {
	for {
		cut = false
		if r := sp.firstGrantable(); r != nil {
			if t.budget > 0 {
				t.budget--
				t.give(r)
				continue
			}
			cut = true
		}
		if !t.resolve(sp) {
			if !cut {
				t.settled(sp)
			}
			return cut
		}
	}
}

// wake notes that waiters whose claims are not compatible with mode may have become grantable.
func (l *lock) wake(mode Mode) {
	if l.waiting.against(mode) == 0 {
		return
	}
	for m := range l.woken {
		l.woken[m] = l.woken[m] || !compatible[mode][m]
	}
	if first := l.firstAgainst(mode, &l.firstOf); l.from == nil || first.isAheadOf(l.from) {
		l.from = first
	}
	if !l.isDirty {
		l.isDirty = true
		l.space.dirty = append(l.space.dirty, l.crowd)
	}
}

// wakeBehind notes that a waiter goes, or moves, and that others may have waited for it.
func (t *Table) wakeBehind(r *request) {
	for i := range r.places {
		if p := &r.places[i]; !p.satisfied {
			p.lock.wake(p.mode)
		}
	}
}

// firstGrantable finds the first waiter in the order that is grantable (HF-4.3). Only those can
// have become so that wait where something changed.
func (sp *space) firstGrantable() *request {
	noted := len(sp.dirty) + len(sp.ready)
	if noted == 0 && sp.sweep == nil {
		return nil
	}
	if noted*noted > sp.order.size+notedFew*notedFew { // they would all be looked at for each grant
		sp.sweepAll()
	}
	for sp.sweep != nil && !sp.sweep.isGrantable() {
		sp.sweep = sp.sweep.order.next
	}
	first := sp.sweep
	consider := func(r *request) {
		if r != nil && (first == nil || r.label < first.label) {
			first = r
		}
	}
	locks := sp.dirty[:0]
	for _, c := range sp.dirty {
		r := c.firstGrantable()
		if r == nil {
			c.rest()
			continue
		}
		consider(r)
		locks = append(locks, c)
	}
	clear(sp.dirty[len(locks):])
	sp.dirty = locks
	ready := sp.ready[:0]
	for _, r := range sp.ready {
		if r.inOrder() && !r.gone && r.isGrantable() {
			consider(r)
			ready = append(ready, r)
		}
	}
	clear(sp.ready[len(ready):])
	sp.ready = ready
	return first
}

// notedFew changes are always followed one by one.
const notedFew = 64

// sweepAll has all waiters looked at once, instead of those that were noted.
func (sp *space) sweepAll() {
	for _, c := range sp.dirty {
		c.rest()
	}
	sp.dirty, sp.ready, sp.sweep = nil, nil, sp.order.first
}

// rest forgets who was woken here.
func (l *crowd) rest() { l.isDirty, l.woken, l.from = false, [modeCount]bool{}, nil }

// firstGrantable finds the first grantable waiter that this lock may have kept waiting, and goes on there the next time. It stops
// where nobody further back can be: behind the last that was woken, and behind waiters that keep out all who were.
func (l *crowd) firstGrantable() *request {
	if l.from == nil {
		return nil
	}
	var left modeCounts // at most so many further back may get in
	for m := range modeCount {
		if l.waiting[m] == 0 {
			continue
		}
		l.woken[m] = l.woken[m] && (l.owners.against(m) <= 1 || l.nested > 0) && l.shut.against(m) == 0 // else nobody gets in
		if l.woken[m] {
			left[m] = l.waiting[m]
		}
	}
	var closed *owner // it alone may get past
	if l.owners[X] > 0 && l.nested == 0 && !l.overlapped {
		closed = l.lock.exclusive()
		if len(closed.requests) == 0 {
			return nil
		}
	}
	for p := l.from; p != nil && left != (modeCounts{}); p = p.next {
		if p.satisfied {
			continue
		}
		o := p.request.owner
		mayPass := closed == nil || o == closed
		if left[p.mode] > 0 {
			if left[p.mode]--; mayPass && p.request.isGrantable() {
				l.from = p
				return p.request
			}
		}
		switch {
		case len(o.requests) == 1: // all behind it have other owners
			left.keepWith(p.mode)
		case p.mode == X && mayPass:
			closed = o
		case p.mode == X:
			return nil
		}
	}
	return nil
}

// exclusive is the owner that holds X here: nobody else holds anything.
func (l *lock) exclusive() *owner {
	t := l.space.t
	return t.ownerOf(t.holds.at(l.holds.first))
}
