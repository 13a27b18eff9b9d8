package locktable

import (
	"iter"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// queueEntry is a request's entry in the wait queue of one lock. A queue is always sorted by
// request.label, so all queues agree with the namespace's wait order (HF-4.4).
type queueEntry struct {
	request    *request
	lock       *lock
	wanted     lockcmd.Mode
	mode       lockcmd.Mode // wanted, or None while the request is suspended
	satisfied  bool         // covered by the owner's own holds; see grant_rule.go
	wantedTake uint32       // permits; they are needed even if the mode is satisfied
	take       uint32       // wantedTake, or 0 while the request is suspended
	prev, next *queueEntry

	prevInMode, nextInMode *queueEntry // the sublist of entries with the same mode
}

// findPredecessor returns the entry after which qe belongs, or nil for the front. It scans from
// both ends of the queue and backward through the wait order in lockstep. The third scan is the
// quickest on an ancestor that most waiters share.
func (qe *queueEntry) findPredecessor() *queueEntry {
	l, before := qe.lock, qe.request.order.Prev
	for front, back := l.first, l.last; ; front, back, before = front.next, back.prev, before.order.Prev {
		l.ns.t.meter.add(2)
		if back == nil || back.isAheadOf(qe) {
			return back
		}
		if qe.isAheadOf(front) {
			return front.prev
		}
		if other := before.findEntry(l); other != nil {
			return other
		}
	}
}

// insert links the entry into its lock's queue. The request must already be in the wait order.
func (qe *queueEntry) insert() {
	l, at := qe.lock, qe.findPredecessor()
	l.ns.t.meter.add(entrySteps)
	qe.prev = at
	if at == nil {
		qe.next, l.first = l.first, qe
	} else {
		qe.next, at.next = at.next, qe
	}
	if qe.next == nil {
		l.last = qe
	} else {
		qe.next.prev = qe
	}
	l.queued++
	if qe.wantedTake > 0 {
		l.semaphore.waiters++
	}
	if qe.request.parents != nil {
		l.nested++
	}
	qe.linkMode()
}

// linkMode gives a linked entry its mode and permits, unless its request is suspended.
func (qe *queueEntry) linkMode() {
	l := qe.lock
	qe.mode, qe.take = qe.wanted, qe.wantedTake
	if qe.request.isSuspended() {
		qe.mode, qe.take = lockcmd.None, 0
	}
	qe.prevInMode, qe.nextInMode = qe.findNeighborsInMode(qe.mode)
	qe.relinkMode(qe, qe)
	if qe.take > 0 {
		setOf(l.semaphore.queue).Set(qe)
		l.ns.permitWaits++
	}
	qe.satisfied = l.coverOf(qe.request.owner).Covers(qe.mode)
	if !qe.satisfied {
		l.waiting[qe.mode]++
	}
}

// unlinkMode undoes linkMode.
func (qe *queueEntry) unlinkMode() {
	l := qe.lock
	qe.relinkMode(qe.nextInMode, qe.prevInMode)
	qe.prevInMode, qe.nextInMode = nil, nil
	if qe.take > 0 {
		setOf(l.semaphore.queue).Delete(qe)
		l.ns.permitWaits--
	}
	if !qe.satisfied {
		l.waiting[qe.mode]--
	}
}

func (qe *queueEntry) remove() {
	l := qe.lock
	l.ns.t.meter.add(entrySteps)
	qe.unlinkMode()
	if qe.prev == nil {
		l.first = qe.next
	} else {
		qe.prev.next = qe.next
	}
	if qe.next == nil {
		l.last = qe.prev
	} else {
		qe.next.prev = qe.prev
	}
	if l.scanFrom == qe {
		l.scanFrom = qe.next
	}
	qe.prev, qe.next = nil, nil
	l.queued--
	if qe.wantedTake > 0 {
		l.semaphore.waiters--
	}
	if qe.request.parents != nil {
		l.nested--
	}
}

// relinkMode updates qe's neighbors in the per-mode list: the predecessor's next pointer becomes
// behind, and the successor's previous pointer becomes ahead. Passing qe for both links it into the
// list, and passing its neighbors unlinks it.
func (qe *queueEntry) relinkMode(behind, ahead *queueEntry) {
	if qe.prevInMode == nil {
		qe.lock.firstOf[qe.mode] = behind
	} else {
		qe.prevInMode.nextInMode = behind
	}
	if qe.nextInMode == nil {
		qe.lock.lastOf[qe.mode] = ahead
	} else {
		qe.nextInMode.prevInMode = ahead
	}
}

// neighborsInMode returns the last entry in mode m at or before qe, and the first one after qe.
func (qe *queueEntry) neighborsInMode(m lockcmd.Mode) (ahead, behind *queueEntry) {
	if m == qe.mode {
		return qe, qe.nextInMode
	}
	return qe.findNeighborsInMode(m)
}

// findNeighborsInMode is neighborsInMode for an entry that is not in the list of mode m. It scans
// outward from qe, which is quick for a common mode, and inward from the ends of that list, which
// is quick for a rare one.
func (qe *queueEntry) findNeighborsInMode(m lockcmd.Mode) (ahead, behind *queueEntry) {
	front, back := qe.lock.firstOf[m], qe.lock.lastOf[m]
	if qe.next == nil || back == nil {
		return back, nil
	}
	for prev, next := qe.prev, qe.next; ; prev, next, front, back = prev.prev, next.next, front.nextInMode, back.prevInMode {
		qe.lock.ns.t.meter.add(2)
		switch {
		case back.isAheadOf(qe):
			return back, back.nextInMode
		case qe.isAheadOf(front):
			return front.prevInMode, front
		case prev.mode == m:
			return prev, prev.nextInMode
		case next.mode == m:
			return next.prevInMode, next
		}
	}
}

// entryAt is findEntry for a caller that may be interrupted.
func (r *request) entryAt(l *lock) *queueEntry {
	r.ns.t.meter.visit(1)
	return r.findEntry(l)
}

// findEntry returns r's entry on l, or nil. It uses binary search, because a request can have 2,048
// entries.
func (r *request) findEntry(l *lock) *queueEntry {
	entries := r.entries
	for len(entries) > 8 {
		r.ns.t.meter.add(1)
		if half := len(entries) / 2; l.name < entries[half].lock.name {
			entries = entries[:half]
		} else {
			entries = entries[half:]
		}
	}
	for i := range entries {
		if entries[i].lock == l {
			return &entries[i]
		}
	}
	return nil
}

func (qe *queueEntry) isAheadOf(other *queueEntry) bool {
	return qe.request.label < other.request.label
}

// firstConflicting returns the earliest of the per-mode heads whose mode conflicts with mode, or
// nil.
func (l *contention) firstConflicting(mode lockcmd.Mode, heads *[lockcmd.ModeCount]*queueEntry) (first *queueEntry) {
	for m, qe := range heads {
		if qe != nil && l.waiting[m] > 0 && !mode.Compatible(lockcmd.Mode(m)) && (first == nil || qe.isAheadOf(first)) {
			first = qe
		}
	}
	return first
}

// conflictsAhead yields the conflicting entries ahead of qe in queue order, by merging the per-mode
// lists.
func (qe *queueEntry) conflictsAhead() iter.Seq[*queueEntry] {
	return func(yield func(*queueEntry) bool) {
		l, rest := qe.lock, qe.lock.firstOf
		for other := l.firstConflicting(qe.mode, &rest); other != nil && other.isAheadOf(qe); {
			l.ns.t.meter.visit(1)
			if other.conflicts(qe) && !yield(other) {
				return
			}
			rest[other.mode] = other.nextInMode
			if other.next == other.nextInMode {
				other = other.next
			} else {
				other = l.firstConflicting(qe.mode, &rest)
			}
		}
	}
}

// conflictsBehind yields the conflicting entries behind qe, grouped by mode. If until is not nil,
// it yields only those ahead of that request.
func (qe *queueEntry) conflictsBehind(until *request) iter.Seq[*queueEntry] {
	return func(yield func(*queueEntry) bool) {
		for m := range lockcmd.ModeCount {
			if qe.mode.Compatible(m) {
				continue
			}
			for _, other := qe.neighborsInMode(m); other != nil && (until == nil || other.request.label < until.label); other = other.nextInMode {
				qe.lock.ns.t.meter.visit(1)
				if other.conflicts(qe) && !yield(other) {
					return
				}
			}
		}
	}
}

// conflicts reports whether one of two entries in the same queue must wait for the other (HF-4.3
// b).
func (qe *queueEntry) conflicts(other *queueEntry) bool {
	return qe.request.owner != other.request.owner && !qe.satisfied && !other.satisfied &&
		!qe.mode.Compatible(other.mode)
}
