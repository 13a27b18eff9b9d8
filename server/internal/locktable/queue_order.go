package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The wait order (HF-4.4) is one list of all waiters in a namespace. Each lock's queue is the
// subsequence of waiters that claim it, so two requests cannot be in opposite orders on two locks.
// Each waiter has an integer label that increases along the list, which makes comparing two
// positions a constant-time operation.
//
// A new request is inserted after the last waiter of equal or higher rank. To prevent starvation, a
// waiter that has been overtaken by Tuning.PassLimit conflicting requests is marked as starved
// and gets the highest rank (HF-4.6). For example, with a limit of 2, W at priority 0, and P1 to P3
// at priority 1:
//
//	P1 arrives   P1 W         the first overtake
//	P2 arrives   W P1 P2      the second overtake promotes W
//	P3 arrives   W P1 P2 P3
//
// The specification calls an overtake a "pass", and says that a starved waiter is at its pass limit.

const (
	labelGap  = 1 << 32
	labelStep = 1 << 16 // small, to leave room for more inserts of the same rank
)

// rank returns a higher value for requests that go first: starved waiters, then pure conversions,
// then all others. The last two groups are ordered by priority (HF-4.4).
func (r *request) rank() int64 {
	const aboveAnyPriority = 1 << 32
	switch {
	case r.starved:
		return 2 * aboveAnyPriority
	case r.pureConversion:
		return aboveAnyPriority + int64(r.priority)
	}
	return int64(r.priority)
}

// outranks reports whether r stays ahead of other. Equal ranks are ordered by arrival.
func (r *request) outranks(other *request) bool {
	return r.rank() > other.rank() || r.rank() == other.rank() && !other.arrival.Before(r.arrival)
}

// enqueue inserts a request after the last waiter that outranks it, and then adjusts for nested
// scopes.
func (t *Table) enqueue(r *request) {
	at := r.ns.lastWithRank(r.rank())
	for at != nil && !at.outranks(r) {
		t.meter.add(1)
		at = at.order.Prev
	}
	t.insertAfter(r, at)
	t.adjustForNesting(r)
}

// rankHint caches where a rank ends in the wait order, so that a high-priority request does not
// have to scan past all other waiters. A hint lasts for one batch, because it affects the step count.
type rankHint struct {
	rank int64
	at   *request // all later waiters have a lower rank; nil means all waiters do
}

// maxRankHints bounds the hints of a namespace, which every change to its wait order updates.
const maxRankHints = 8

// currentHints returns the hints that this batch has made.
func (ns *namespace) currentHints() []rankHint {
	if batch := ns.t.at.Entry; ns.rankHintsOf != batch {
		ns.rankHints, ns.rankHintsOf = nil, batch
	}
	return ns.rankHints
}

// violates reports whether r's position contradicts the hint.
func (r *request) violates(m rankHint) bool {
	return r.rank() >= m.rank && (m.at == nil || m.at.label < r.label)
}

// lastWithRank returns the last waiter with at least the given rank, or nil.
func (ns *namespace) lastWithRank(rank int64) *request {
	last := ns.order.Last
	if last == nil {
		ns.rankHints = nil
	}
	if last == nil || last.rank() >= rank {
		return last
	}
	i := slices.IndexFunc(ns.currentHints(), func(m rankHint) bool { return m.rank == rank })
	if i < 0 {
		ns.rankHints = ns.rankHints[:min(len(ns.rankHints), maxRankHints-1)]
		i, ns.rankHints = len(ns.rankHints), append(ns.rankHints, rankHint{rank, last})
	}
	m := &ns.rankHints[i]
	for m.at != nil && m.at.rank() < rank {
		ns.t.meter.add(1)
		m.at = m.at.order.Prev
	}
	return m.at
}

// insertAfter inserts r into the wait order after at, or at the front if at is nil, and links its
// queue entries.
func (t *Table) insertAfter(r, at *request) {
	order := &r.ns.order
	order.InsertAfter(at, r)
	r.assignLabel()
	if review := r.ns.review; r.unreviewed && (review == nil || r.label < review.label) {
		t.setReviewCursor(r.ns, r)
	}
	for i, m := range r.ns.currentHints() {
		if r.violates(m) {
			r.ns.rankHints[i].at = r
		}
	}
	t.updatePredecessor(r)
	if next := r.order.Next; next != nil {
		t.updatePredecessor(next)
	}
	for i := range r.entries {
		r.entries[i].insert()
	}
}

// dequeue removes r from the wait order and its queues. It does not wake other waiters.
func (t *Table) dequeue(r *request) {
	next := r.order.Next
	for i, m := range r.ns.currentHints() {
		if m.at == r {
			r.ns.rankHints[i].at = r.order.Prev
		}
	}
	if r.ns.sweep == r {
		r.ns.sweep = next
	}
	r.unreviewed = r.registered && r.ns.review != nil && r.label >= r.ns.review.label
	if r.ns.review == r {
		t.setReviewCursor(r.ns, next)
	}
	r.ns.order.Remove(r)
	if next != nil {
		t.updatePredecessor(next)
	}
	for i := range r.entries {
		r.entries[i].remove()
	}
}

// updatePredecessor records r's position in the replicated state.
func (t *Table) updatePredecessor(r *request) {
	var ahead lockcmd.Index
	if r.order.Prev != nil {
		ahead = r.order.Prev.arrival
	}
	if r.predecessor != ahead {
		t.store.touch(r.header())
		r.predecessor = ahead
	}
}

// assignLabel gives r a label between those of its neighbors. If none is free, it spreads out the smallest
// run of n successors that spans more than n*n labels, which takes amortized logarithmic time (Dietz and
// Sleator). Labels differ between replicas, so this work is not counted in steps.
func (r *request) assignLabel() {
	low := uint64(0)
	if prev := r.order.Prev; prev != nil && prev.label < 1<<63 {
		low = prev.label
	} else if prev != nil { // start over before the labels overflow
		spreadLabels(r.ns.order.First, nil, 0, labelGap)
		return
	}
	n, end := uint64(2), r.order.Next
	if end != nil && end.label-low > 1 {
		r.label = low + min((end.label-low)/2, labelStep)
		return
	}
	for end != nil && end.label-low <= n*n {
		n, end = n+1, end.order.Next
	}
	gap := uint64(labelGap)
	if end != nil {
		gap = (end.label - low) / n
	}
	spreadLabels(r, end, low, gap)
}

// spreadLabels assigns evenly spaced labels above low to the waiters from first up to, but not including, end.
func spreadLabels(first, end *request, low, gap uint64) {
	for r := first; r != end; r = r.order.Next {
		low += gap
		r.label = low
	}
}

// countOvertakes records that r has overtaken other waiters (HF-4.6). On each lock, the overtake is
// counted for one waiter only: the oldest of those that arrived before r, conflict with it and are
// now behind it. If r has moved, until is its former successor; waiters from there on were already
// behind it. If the search is interrupted, the remaining overtakes are not counted.
func (t *Table) countOvertakes(r *request, until *request) {
	if r.order.Next != nil {
		t.trySearch(func() { t.countOvertakesOnLocks(r, until) })
	}
}

func (t *Table) countOvertakesOnLocks(r *request, until *request) {
	for i := range r.entries {
		qe := &r.entries[i]
		if qe.next == nil {
			continue
		}
		var overtaken *request
		for other := range qe.conflictsBehind(until) {
			w := other.request
			if w.arrival.Before(r.arrival) && (overtaken == nil || w.arrival.Before(overtaken.arrival)) {
				overtaken = w
			}
		}
		if qe.take > 0 {
			overtaken = qe.lock.semaphore.oldestOvertaken(qe, until, overtaken)
		}
		if overtaken != nil && !r.parentBlocks(overtaken) {
			t.addOvertaker(overtaken, r.arrival)
		}
	}
}

func (t *Table) addOvertaker(w *request, by lockcmd.Index) {
	t.meter.add(entitySteps + len(w.overtakers)/4)
	for _, i := range w.overtakers {
		if i == by {
			return
		}
	}
	t.store.touch(w.header())
	w.overtakers = append(w.overtakers, by)
	if len(w.overtakers) == t.tuning.PassLimit && !w.starved {
		w.ns.starving = slices.Insert(w.ns.starving, arrivalIndex(w.ns.starving, w.arrival), w)
	}
}

// promoteStarved requeues the waiters that have reached the pass limit, in arrival order. A
// promotion can bring other waiters to the limit (HF-4.6).
func (t *Table) promoteStarved(ns *namespace) {
	for len(ns.starving) > 0 {
		w := ns.starving[0]
		ns.starving = ns.starving[1:]
		if !w.isQueued() || w.starved || w.dropped {
			continue
		}
		t.store.touch(w.header())
		w.starved = true
		if t.hasSearchSteps() {
			t.move(w, func() { t.enqueue(w) })
		} else {
			ns.rankHints = nil // it stays in its place, where no new request can overtake it
		}
	}
}

// move dequeues w, calls reinsert, and handles the resulting overtakes, wakeups and new edges.
func (t *Table) move(w *request, reinsert func()) {
	behind := w.order.Next
	t.wakeBehind(w)
	t.dequeue(w)
	reinsert()
	t.store.touch(w.header())
	t.countOvertakes(w, behind)
	w.ns.wokenRequests = append(w.ns.wokenRequests, w)
	w.ns.markSuspect(w.owner)
}
