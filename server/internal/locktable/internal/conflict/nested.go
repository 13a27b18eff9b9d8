package conflict

import (
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Nested grants (HF-5.4, HF-5.5).
//
// A request lists the grants that its caller keeps while it waits. This package calls all of them
// parents, because they differ in one respect only: the request does not conflict with those that it
// "enters". The others are the enclosing grants of HF-5.5. For example, a job holds a (grant 1), an
// unrelated owner W waits for a, and two tasks of the job enter grant 1 and request a/x:
//
//	lock   holders               queue
//	a      job X, task1 IX       task2 IX, W X
//	a/x    task1 X               task2 X
//
// Both tasks ignore the job's hold on a, and task2 waits for task1 on a/x. They are queued ahead of
// W, which cannot be granted until the job ends.
//
// Invariant: two grants of different owners conflict only if one has entered the other. A lock
// with such a pair, like a above, is "overlapped". On any other lock a satisfied claim is compatible
// with all other holders, so only overlapped locks need to check satisfied claims.
//
// Invariant: no parent blocks its child between commands. checkEnclosing rejects such a request on
// arrival, and deadlock detection aborts a waiter if its parent is upgraded later.

// Ignores reports whether g is a grant of the request's own owner or a live parent that it enters.
func Ignores(r *state.Request, g *state.Grant) bool {
	if g.Owner == r.Owner {
		return true
	}
	return r.Enters(g.ID) && !g.IsEnding()
}

// ConflictingParents yields the live, entered parents whose hold on the entry's lock is incompatible with it.
func ConflictingParents(qe *state.QueueEntry) iter.Seq[*state.Grant] {
	return func(yield func(*state.Grant) bool) {
		for g := range qe.Lock.NS.State.LiveGrants(qe.Request.Entered) {
			if !qe.Mode.Compatible(g.ModeOn(qe.Lock.Name)) && !yield(g) {
				return
			}
		}
	}
}

// BlockingHolds counts the holds that the entry has to wait for, including those that are ending.
func BlockingHolds(qe *state.QueueEntry) int32 {
	n := qe.Lock.ConflictingHolds(qe.Mode)
	if n == 0 {
		return 0
	}
	for range ConflictingParents(qe) {
		n--
	}
	return n - qe.Lock.OwnConflicts(qe.Request.Owner, qe.Mode)
}

// ParentBlocks reports whether waiter w has to wait for one of r's parents.
func ParentBlocks(r *state.Request, w *state.Request) bool {
	st := r.NS.State
	st.Meter.Visit(1 + len(r.Parents)/16)
	if slices.Equal(r.Parents, w.Entered) { // the common case of siblings
		return false
	}
	for i := range w.Entries {
		other := &w.Entries[i]
		st.Meter.Visit(1)
		if other.Lock.ConflictingHolds(other.Mode) == 0 {
			continue
		}
		for g := range st.LiveGrants(r.Parents) {
			if IsBlockedBy(other, g) {
				return true
			}
		}
	}
	return false
}

// ParentHasWaiters reports whether any request may be waiting for one of r's parents.
func ParentHasWaiters(r *state.Request) bool {
	for g := range r.NS.State.LiveGrants(r.Parents) {
		if MayBlockWaiters(g) {
			return true
		}
	}
	return false
}

// MayBlockWaiters returns false only if no request waits for the grant.
func MayBlockWaiters(g *state.Grant) bool {
	for h := range g.EachHold() {
		if g.State().LockOf(h).HasPermitWaiters() {
			return true
		}
		for m, first := range g.State().LockOf(h).FirstOf {
			if first != nil && !h.Mode.Compatible(lockcmd.Mode(m)) {
				return true
			}
		}
	}
	return false
}

// testedRequests avoids testing a waiter again in each queue that it shares with a request.
type testedRequests map[*state.Request]bool

// add reports whether w has not been tested against r yet.
func (tested testedRequests) add(r, w *state.Request) bool {
	if len(r.Named) == 1 || len(w.Named) == 1 { // they share only one path
		return true
	}
	r.NS.State.Meter.Visit(state.LookupSteps)
	isNew := !tested[w]
	tested[w] = true
	return isNew
}

// LastChildOfBlockers returns the last conflicting waiter behind r whose parent blocks r, or else r.
func LastChildOfBlockers(r *state.Request) *state.Request {
	last, tested := r, testedRequests{}
	for i := range r.Entries {
		if qe := &r.Entries[i]; qe.Lock.Nested > 0 {
			for other := range qe.ConflictsBehind(nil) {
				if other.Request.Label > last.Label && other.Request.Parents != nil && tested.add(r, other.Request) && ParentBlocks(other.Request, r) {
					last = other.Request
				}
			}
		}
	}
	return last
}

// FirstBlockedByParents returns the first conflicting waiter ahead of r that r's parents block, or else r.
// It scans the queues of r or those of its parents, whichever are shorter.
func FirstBlockedByParents(r *state.Request) *state.Request {
	own := 0
	for i := range r.Entries {
		own += r.Entries[i].Lock.Queued
	}
	r.NS.State.Meter.Visit(len(r.Entries))
	if parentQueuesAreShorter(r, own) {
		return firstInParentQueues(r)
	}
	first := r
	tested := testedRequests{}
	for i := range r.Entries {
		for other := range r.Entries[i].ConflictsAhead() {
			if other.Request.Label >= first.Label {
				break
			}
			if tested.add(r, other.Request) && ParentBlocks(r, other.Request) {
				first = other.Request
			}
		}
	}
	return first
}

// parentQueuesAreShorter reports whether fewer than n unsatisfied entries conflict with r's parents.
func parentQueuesAreShorter(r *state.Request, n int) bool {
	st := r.NS.State
	for g := range st.LiveGrants(r.Parents) {
		for h := range g.EachHold() {
			n -= int(st.LockOf(h).Waiting.Conflicting(h.Mode))
		}
	}
	return n > 0
}

// firstInParentQueues is FirstBlockedByParents by a scan of the parents' queues.
func firstInParentQueues(r *state.Request) *state.Request {
	st, first := r.NS.State, r
	for g := range st.LiveGrants(r.Parents) {
		for h := range g.EachHold() {
			for m, qe := range st.LockOf(h).FirstOf {
				for ; qe != nil && !h.Mode.Compatible(lockcmd.Mode(m)) && qe.Request.Label < first.Label; qe = qe.NextInMode {
					st.Meter.Visit(state.LookupSteps)
					if w := qe.Request; !Ignores(w, g) && conflictsWith(r, w) {
						first = w
					}
				}
			}
		}
	}
	return first
}

// conflictsWith reports whether two requests conflict in any queue.
func conflictsWith(r *state.Request, w *state.Request) bool {
	for i := range r.Entries {
		if ConflictsAt(w, &r.Entries[i]) {
			return true
		}
	}
	return false
}

// IsBlockedBy reports whether the entry has to wait for a live grant.
func IsBlockedBy(qe *state.QueueEntry, g *state.Grant) bool {
	qe.Lock.NS.State.Meter.Visit(1)
	return !Ignores(qe.Request, g) && !qe.Mode.Compatible(g.ModeOn(qe.Lock.Name))
}

// ConflictsAt reports whether r has an entry in qe's queue that conflicts with qe.
func ConflictsAt(r *state.Request, qe *state.QueueEntry) bool {
	other := r.EntryAt(qe.Lock)
	return other != nil && other.Conflicts(qe)
}

// EntryBlockedByParent returns the first entry that has to wait for one of r's parents, or nil.
func EntryBlockedByParent(r *state.Request) *state.QueueEntry {
	for i := range r.Entries {
		qe := &r.Entries[i]
		r.NS.State.Meter.Visit(1)
		if qe.Lock.ConflictingHolds(qe.Mode) == 0 {
			continue
		}
		for g := range r.NS.State.LiveGrants(r.Parents) {
			if IsBlockedBy(qe, g) {
				return qe
			}
		}
	}
	return nil
}
