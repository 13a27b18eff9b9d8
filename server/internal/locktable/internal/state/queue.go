package state

import (
	"iter"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// QueueEntry is a request's entry in the wait queue of one lock. A queue is always sorted by
// Request.Label, so all queues agree with the namespace's wait order (HF-4.4).
type QueueEntry struct {
	Request    *Request
	Lock       *Lock
	Wanted     lockcmd.Mode
	Mode       lockcmd.Mode // wanted, or None while the request is suspended
	Satisfied  bool         // covered by the owner's own holds; see conflict/grant_rule.go
	WantedTake uint32       // permits; they are needed even if the mode is satisfied
	Take       uint32       // WantedTake, or 0 while the request is suspended
	Prev, Next *QueueEntry

	PrevInMode, NextInMode *QueueEntry // the sublist of entries with the same mode
}

// findPredecessor returns the entry after which qe belongs, or nil for the front. It scans from
// both ends of the queue and backward through the wait order in lockstep. The third scan is the
// quickest on an ancestor that most waiters share.
func (qe *QueueEntry) findPredecessor() *QueueEntry {
	l, before := qe.Lock, qe.Request.Order.Prev
	for front, back := l.First, l.Last; ; front, back, before = front.Next, back.Prev, before.Order.Prev {
		l.NS.State.Meter.Add(2)
		if back == nil || back.IsAheadOf(qe) {
			return back
		}
		if qe.IsAheadOf(front) {
			return front.Prev
		}
		if other := before.findEntry(l); other != nil {
			return other
		}
	}
}

// insert links the entry into its lock's queue. The request must already be in the wait order.
func (qe *QueueEntry) insert() {
	l, at := qe.Lock, qe.findPredecessor()
	l.NS.State.Meter.Add(EntrySteps)
	qe.Prev = at
	if at == nil {
		qe.Next, l.First = l.First, qe
	} else {
		qe.Next, at.Next = at.Next, qe
	}
	if qe.Next == nil {
		l.Last = qe
	} else {
		qe.Next.Prev = qe
	}
	l.Queued++
	if qe.WantedTake > 0 {
		l.Semaphore.Waiters++
	}
	if qe.Request.Parents != nil {
		l.Nested++
	}
	qe.LinkMode()
}

// LinkMode gives a linked entry its mode and permits, unless its request is suspended.
func (qe *QueueEntry) LinkMode() {
	l := qe.Lock
	qe.Mode, qe.Take = qe.Wanted, qe.WantedTake
	if qe.Request.IsSuspended() {
		qe.Mode, qe.Take = lockcmd.None, 0
	}
	qe.PrevInMode, qe.NextInMode = qe.FindNeighborsInMode(qe.Mode)
	qe.relinkMode(qe, qe)
	if qe.Take > 0 {
		l.Semaphore.Queue.Set(qe)
		l.NS.PermitWaits++
	}
	qe.Satisfied = l.CoverOf(qe.Request.Owner).Covers(qe.Mode)
	if !qe.Satisfied {
		l.Waiting[qe.Mode]++
	}
}

// UnlinkMode undoes LinkMode.
func (qe *QueueEntry) UnlinkMode() {
	l := qe.Lock
	qe.relinkMode(qe.NextInMode, qe.PrevInMode)
	qe.PrevInMode, qe.NextInMode = nil, nil
	if qe.Take > 0 {
		l.Semaphore.Queue.Delete(qe)
		l.NS.PermitWaits--
	}
	if !qe.Satisfied {
		l.Waiting[qe.Mode]--
	}
}

func (qe *QueueEntry) remove() {
	l := qe.Lock
	l.NS.State.Meter.Add(EntrySteps)
	qe.UnlinkMode()
	if qe.Prev == nil {
		l.First = qe.Next
	} else {
		qe.Prev.Next = qe.Next
	}
	if qe.Next == nil {
		l.Last = qe.Prev
	} else {
		qe.Next.Prev = qe.Prev
	}
	if l.ScanFrom == qe {
		l.ScanFrom = qe.Next
	}
	qe.Prev, qe.Next = nil, nil
	l.Queued--
	if qe.WantedTake > 0 {
		l.Semaphore.Waiters--
	}
	if qe.Request.Parents != nil {
		l.Nested--
	}
}

// relinkMode updates qe's neighbors in the per-mode list: the predecessor's next pointer becomes
// behind, and the successor's previous pointer becomes ahead. Passing qe for both links it into the
// list, and passing its neighbors unlinks it.
func (qe *QueueEntry) relinkMode(behind, ahead *QueueEntry) {
	if qe.PrevInMode == nil {
		qe.Lock.FirstOf[qe.Mode] = behind
	} else {
		qe.PrevInMode.NextInMode = behind
	}
	if qe.NextInMode == nil {
		qe.Lock.LastOf[qe.Mode] = ahead
	} else {
		qe.NextInMode.PrevInMode = ahead
	}
}

// NeighborsInMode returns the last entry in mode m at or before qe, and the first one after qe.
func (qe *QueueEntry) NeighborsInMode(m lockcmd.Mode) (ahead, behind *QueueEntry) {
	if m == qe.Mode {
		return qe, qe.NextInMode
	}
	return qe.FindNeighborsInMode(m)
}

// FindNeighborsInMode is NeighborsInMode for an entry that is not in the list of mode m. It scans
// outward from qe, which is quick for a common mode, and inward from the ends of that list, which
// is quick for a rare one.
func (qe *QueueEntry) FindNeighborsInMode(m lockcmd.Mode) (ahead, behind *QueueEntry) {
	front, back := qe.Lock.FirstOf[m], qe.Lock.LastOf[m]
	if qe.Next == nil || back == nil {
		return back, nil
	}
	for prev, next := qe.Prev, qe.Next; ; prev, next, front, back = prev.Prev, next.Next, front.NextInMode, back.PrevInMode {
		qe.Lock.NS.State.Meter.Add(2)
		switch {
		case back.IsAheadOf(qe):
			return back, back.NextInMode
		case qe.IsAheadOf(front):
			return front.PrevInMode, front
		case prev.Mode == m:
			return prev, prev.NextInMode
		case next.Mode == m:
			return next.PrevInMode, next
		}
	}
}

// EntryAt is findEntry for a caller that may be interrupted.
func (r *Request) EntryAt(l *Lock) *QueueEntry {
	r.NS.State.Meter.Visit(1)
	return r.findEntry(l)
}

// findEntry returns r's entry on l, or nil. It uses binary search, because a request can have 2,048
// entries.
func (r *Request) findEntry(l *Lock) *QueueEntry {
	entries := r.Entries
	for len(entries) > 8 {
		r.NS.State.Meter.Add(1)
		if half := len(entries) / 2; l.Name < entries[half].Lock.Name {
			entries = entries[:half]
		} else {
			entries = entries[half:]
		}
	}
	for i := range entries {
		if entries[i].Lock == l {
			return &entries[i]
		}
	}
	return nil
}

func (qe *QueueEntry) IsAheadOf(other *QueueEntry) bool {
	return qe.Request.Label < other.Request.Label
}

// FirstConflicting returns the earliest of the per-mode heads whose mode conflicts with mode, or
// nil.
func (l *Contention) FirstConflicting(mode lockcmd.Mode, heads *[lockcmd.ModeCount]*QueueEntry) (first *QueueEntry) {
	for m, qe := range heads {
		if qe != nil && l.Waiting[m] > 0 && !mode.Compatible(lockcmd.Mode(m)) && (first == nil || qe.IsAheadOf(first)) {
			first = qe
		}
	}
	return first
}

// ConflictsAhead yields the conflicting entries ahead of qe in queue order, by merging the per-mode
// lists.
func (qe *QueueEntry) ConflictsAhead() iter.Seq[*QueueEntry] {
	return func(yield func(*QueueEntry) bool) {
		l, rest := qe.Lock, qe.Lock.FirstOf
		for other := l.FirstConflicting(qe.Mode, &rest); other != nil && other.IsAheadOf(qe); {
			l.NS.State.Meter.Visit(1)
			if other.Conflicts(qe) && !yield(other) {
				return
			}
			rest[other.Mode] = other.NextInMode
			if other.Next == other.NextInMode {
				other = other.Next
			} else {
				other = l.FirstConflicting(qe.Mode, &rest)
			}
		}
	}
}

// ConflictsBehind yields the conflicting entries behind qe, grouped by mode. If until is not nil,
// it yields only those ahead of that request.
func (qe *QueueEntry) ConflictsBehind(until *Request) iter.Seq[*QueueEntry] {
	return func(yield func(*QueueEntry) bool) {
		for m := range lockcmd.ModeCount {
			if qe.Mode.Compatible(m) {
				continue
			}
			for _, other := qe.NeighborsInMode(m); other != nil && (until == nil || other.Request.Label < until.Label); other = other.NextInMode {
				qe.Lock.NS.State.Meter.Visit(1)
				if other.Conflicts(qe) && !yield(other) {
					return
				}
			}
		}
	}
}

// Conflicts reports whether one of two entries in the same queue must wait for the other (HF-4.3
// b).
func (qe *QueueEntry) Conflicts(other *QueueEntry) bool {
	return qe.Request.Owner != other.Request.Owner && !qe.Satisfied && !other.Satisfied &&
		!qe.Mode.Compatible(other.Mode)
}
