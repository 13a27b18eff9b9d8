package locktable

import (
	"slices"
)

// The order of waiters (HF-4.4): one list for a namespace, and on each name a queue that is the
// part of it with a claim there. A waiter's label rises along the list, so that two waiters can be
// compared without walking it.

const (
	labelGap  = 1 << 32
	labelStep = 1 << 16 // into a gap: those of one rank come one behind the other, and must leave room for the next
)

// rank is higher for those who go first (HF-4.4): waiters at their limit, then conversions, then by priority.
func (r *request) rank() int64 {
	const aboveAnyPriority = 1 << 32
	switch {
	case r.atLimit:
		return 2 * aboveAnyPriority
	case r.conversion:
		return aboveAnyPriority + int64(r.priority)
	}
	return int64(r.priority)
}

// outranks tells whether r may not be passed by a newcomer q: its rank is not lower, and if it is the same it came first.
func (r *request) outranks(q *request) bool {
	return r.rank() > q.rank() || r.rank() == q.rank() && !q.arrival.before(r.arrival)
}

// enqueue puts a request at its place as a newcomer: after the last waiter whose rank is not lower.
func (t *Table) enqueue(r *request) {
	at := r.space.lastOf(r.rank())
	for at != nil && !at.outranks(r) {
		at = at.order.prev
	}
	t.insertAfter(r, at)
	t.adjustForNesting(r)
}

// mark spares a newcomer of a high rank the way past all waiters of the namespace.
type mark struct {
	rank int64
	at   *request // all behind it have a lower rank; nil: all have
}

// belies tells whether a waiter stands behind a mark that says that none of its rank does.
func (r *request) belies(m mark) bool {
	return r.rank() >= m.rank && (m.at == nil || m.at.label < r.label)
}

// lastOf gives the last waiter that has at least this rank, nil if none has.
func (sp *space) lastOf(rank int64) *request {
	last := sp.order.last
	if last == nil {
		sp.marks = nil
	}
	if last == nil || last.rank() >= rank {
		return last
	}
	i := slices.IndexFunc(sp.marks, func(m mark) bool { return m.rank == rank })
	if i < 0 {
		i, sp.marks = len(sp.marks), append(sp.marks, mark{rank, last})
	}
	m := &sp.marks[i]
	for m.at != nil && m.at.rank() < rank {
		m.at = m.at.order.prev
	}
	return m.at
}

// insertAfter puts a request into the order behind at (first, if nil), and into its queues.
func (t *Table) insertAfter(r, at *request) {
	order := &r.space.order
	order.insertAfter(at, r)
	r.label = r.space.label(r)
	for i, m := range r.space.marks {
		if r.belies(m) {
			r.space.marks[i].at = r
		}
	}
	t.linkAhead(r)
	if next := r.order.next; next != nil {
		t.linkAhead(next)
	}
	for i := range r.places {
		r.places[i].insert()
	}
}

// leave takes a request out of the order and its queues.
func (t *Table) leave(r *request) {
	next := r.order.next
	for i, m := range r.space.marks {
		if m.at == r {
			r.space.marks[i].at = r.order.prev
		}
	}
	if r.space.sweep == r {
		r.space.sweep = next
	}
	r.space.order.remove(r)
	if next != nil {
		t.linkAhead(next)
	}
	for i := range r.places {
		r.places[i].remove()
	}
}

// linkAhead notes in the state who stands before r.
func (t *Table) linkAhead(r *request) {
	var ahead Index
	if r.order.prev != nil {
		ahead = r.order.prev.arrival
	}
	if r.ahead != ahead {
		t.es.touch(r.node())
		r.ahead = ahead
	}
}

// label finds a label between those of r's neighbours, relabelling all if there is no room.
func (sp *space) label(r *request) uint64 {
	prev, next := r.order.prev, r.order.next
	low := uint64(0)
	if prev != nil {
		low = prev.label
	}
	if next == nil {
		if low < 1<<63 {
			return low + labelGap
		}
	} else if next.label-low > 1 {
		return low + min((next.label-low)/2, labelStep)
	}
	label := uint64(0)
	for q := sp.order.first; q != nil; q = q.order.next {
		label += labelGap
		q.label = label
	}
	return r.label
}

// countPasses counts r against the waiters it went ahead of (HF-4.6): on each name the
// earliest-arrived of those that conflict with it. A newcomer passed all that stand behind it; one
// that moved passed those between its new place and its old, which began before until.
func (t *Table) countPasses(r *request, until *request) {
	for i := range r.places {
		p := &r.places[i]
		if p.next == nil {
			continue
		}
		var passed *request
		for q := range p.conflictsBehind(until) {
			w := q.request
			if w.arrival.before(r.arrival) && (passed == nil || w.arrival.before(passed.arrival)) {
				passed = w
			}
		}
		if passed != nil && !r.parentBlocks(passed) {
			t.countPasser(passed, r.arrival)
		}
	}
}

func (t *Table) countPasser(w *request, by Index) {
	for _, i := range w.passers {
		if i == by {
			return
		}
	}
	t.es.touch(w.node())
	w.passers = append(w.passers, by)
	if len(w.passers) == t.tuning.PassLimit && !w.atLimit {
		w.space.full = append(w.space.full, w)
	}
}

// placeFull gives waiters that may be passed no more their new places, the earliest-arrived first;
// this may count against others in turn (HF-4.6).
func (t *Table) placeFull(sp *space) {
	for len(sp.full) > 0 {
		first := 0
		for i, w := range sp.full {
			if w.arrival.before(sp.full[first].arrival) {
				first = i
			}
		}
		w := sp.full[first]
		sp.full = append(sp.full[:first], sp.full[first+1:]...)
		if !w.inOrder() || w.atLimit || w.gone {
			continue
		}
		t.es.touch(w.node())
		w.atLimit = true
		t.move(w, func() { t.enqueue(w) })
	}
}

// move takes a waiter out and lets place put it in again; what it passes by that is counted.
func (t *Table) move(w *request, place func()) {
	behind := w.order.next // what stood behind it before was not passed
	t.wakeBehind(w)
	t.leave(w)
	place()
	t.es.touch(w.node())
	t.countPasses(w, behind)
	w.space.ready = append(w.space.ready, w)
	w.space.touch(w.owner)
}
