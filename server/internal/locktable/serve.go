package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// grantWaitersOrDefer runs grantWaiters after a command and defers to the backlog whatever exceeds
// the budget.
func (t *engine) grantWaitersOrDefer(ns *state.Namespace) {
	if t.grantWaiters(ns) {
		t.deferGrants(ns, false)
	}
}

// grantWaiters serves a namespace: it grants every grantable waiter, resolves one deadlock, continues a
// review, and repeats until none of these is left (HF-4.3, HF-8.2). It returns true if the batch's budget
// or steps ran out first. It resolves all deadlocks even then.
func (t *engine) grantWaiters(ns *state.Namespace) (exhausted bool) {
	if t.state.HasBacklog() {
		t.state.Backlog.Changed[ns.Name] = true
	}
	if ns.IsIdle() {
		t.clearPendingGrants(ns)
		return false
	}
	t.startSearch()
	return t.serve(ns)
}

// serve is grantWaiters with the steps that the current search has left.
func (t *engine) serve(ns *state.Namespace) (exhausted bool) {
	for progress := true; progress; {
		if !t.allowed.hasScanned && ns.Sweep != nil && t.hasBacklogSteps() {
			// A namespace with a backlog is swept in every batch. If the first sweep were charged, a long queue
			// could leave no steps for anything else.
			t.allowed.hasScanned = true
			conflict.FirstGrantable(ns)
			t.startSearch()
		}
		t.backlogWork(func() {
			progress, exhausted = t.grantNext(ns)
			progress = progress || t.resolveDeadlock(ns)
			if !progress && !exhausted && ns.Review != nil {
				t.continueReview(ns)
				progress = true
			}
		})
	}
	if !exhausted {
		t.clearPendingGrants(ns)
	}
	return exhausted
}

// grantNext grants or suspends the first grantable waiter. exhausted is true if there may be one, but the
// batch cannot grant it.
func (t *engine) grantNext(ns *state.Namespace) (progress, exhausted bool) {
	if !t.hasBacklogSteps() || !t.state.HasSearchSteps() {
		return false, true
	}
	start := t.state.Meter.Steps
	defer func() { t.state.SearchEnd += t.state.Meter.Steps - start }() // granting leaves the searches their steps
	r := conflict.FirstGrantable(ns)
	switch {
	case r == nil:
		return false, false
	case !t.state.IsV0() && t.review(r): // it has lost the grant that exempted it, or a review has not reached it yet
		return true, false
	case t.budget <= 0:
		return false, true
	}
	t.budget--
	t.state.SearchEnd += t.state.Meter.Steps - start
	start = t.state.Meter.Steps
	t.grantWaiter(r)
	return true, false
}

// enqueue inserts a request after the last waiter that outranks it, and then adjusts for nested
// scopes.
func (t *engine) enqueue(r *state.Request) {
	at := r.NS.LastWithRank(r.Rank())
	for at != nil && !at.Outranks(r) {
		t.state.Meter.Add(1)
		at = at.Order.Prev
	}
	t.state.InsertAfter(r, at)
	t.adjustForNesting(r)
}

// adjustForNesting moves a request that was just queued by rank, so that nested requests stay ahead
// of the conflicting waiters that their parents block. The opposite order would be a deadlock, so if
// a search is interrupted, it is left to deadlock detection.
func (t *engine) adjustForNesting(r *state.Request) {
	last, first := r, r
	if r.Order.Next != nil {
		t.state.TrySearch(func() { last = conflict.LastChildOfBlockers(r) })
	}
	if last != r {
		t.state.Dequeue(r)
		t.state.InsertAfter(r, last)
	}
	if r.Parents != nil {
		t.state.TrySearch(func() { first = conflict.FirstBlockedByParents(r) })
	}
	if first != r {
		t.state.Dequeue(r)
		t.state.InsertAfter(r, first.Order.Prev)
	}
}

// countOvertakes records that r has overtaken other waiters (HF-4.6). On each lock, the overtake is
// counted for one waiter only: the oldest of those that arrived before r, conflict with it and are
// now behind it. If r has moved, until is its former successor; waiters from there on were already
// behind it. If the search is interrupted, the remaining overtakes are not counted.
func (t *engine) countOvertakes(r *state.Request, until *state.Request) {
	if r.Order.Next != nil {
		t.state.TrySearch(func() { t.countOvertakesOnLocks(r, until) })
	}
}

func (t *engine) countOvertakesOnLocks(r *state.Request, until *state.Request) {
	for i := range r.Entries {
		qe := &r.Entries[i]
		if qe.Next == nil {
			continue
		}
		var overtaken *state.Request
		for other := range qe.ConflictsBehind(until) {
			w := other.Request
			if w.Arrival.Before(r.Arrival) && (overtaken == nil || w.Arrival.Before(overtaken.Arrival)) {
				overtaken = w
			}
		}
		if qe.Take > 0 {
			overtaken = oldestOvertaken(qe.Lock.Semaphore, qe, until, overtaken)
		}
		if overtaken != nil && !conflict.ParentBlocks(r, overtaken) {
			t.addOvertaker(overtaken, r.Arrival)
		}
	}
}

func (t *engine) addOvertaker(w *state.Request, by lockcmd.Index) {
	t.state.Meter.Add(state.EntitySteps + len(w.Overtakers)/4)
	if slices.Contains(w.Overtakers, by) {
		return
	}
	t.state.Store.Touch(w.Header())
	w.Overtakers = append(w.Overtakers, by)
	if len(w.Overtakers) == t.state.Tuning.PassLimit && !w.Starved {
		w.NS.Starving = slices.Insert(w.NS.Starving, state.ArrivalIndex(w.NS.Starving, w.Arrival), w)
	}
}

// promoteStarved requeues the waiters that have reached the pass limit, in arrival order. A
// promotion can bring other waiters to the limit (HF-4.6).
func (t *engine) promoteStarved(ns *state.Namespace) {
	for len(ns.Starving) > 0 {
		w := ns.Starving[0]
		ns.Starving = ns.Starving[1:]
		if !w.IsQueued() || w.Starved || w.Dropped {
			continue
		}
		t.state.Store.Touch(w.Header())
		w.Starved = true
		if t.state.HasSearchSteps() {
			t.move(w, func() { t.enqueue(w) })
		} else {
			ns.RankHints = nil // it stays in its place, where no new request can overtake it
		}
	}
}

// move dequeues w, calls reinsert, and handles the resulting overtakes, wakeups and new edges.
func (t *engine) move(w *state.Request, reinsert func()) {
	behind := w.Order.Next
	t.state.WakeBehind(w)
	t.state.Dequeue(w)
	reinsert()
	t.state.Store.Touch(w.Header())
	t.countOvertakes(w, behind)
	w.NS.WokenRequests = append(w.NS.WokenRequests, w)
	w.NS.MarkSuspect(w.Owner)
}

// oldestOvertaken returns the earliest arrival among oldest, which may be nil, and the waiters for
// permits that qe has overtaken. until is as in countOvertakes.
func oldestOvertaken(s *state.Semaphore, qe *state.QueueEntry, until, oldest *state.Request) *state.Request {
	s.Queue.Ascend(qe, func(other *state.QueueEntry) bool {
		w := other.Request
		w.NS.State.Meter.Visit(1)
		if until != nil && w.Label >= until.Label {
			return false
		}
		if w.Arrival.Before(cmp.Or(oldest, qe.Request).Arrival) {
			oldest = w
		}
		return true
	})
	return oldest
}
