package admit

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Operator deadlines (HF-28.12).
//
// A request does not wait for its parents or for its owner's grants, and it passes the waiters that they
// block. A holder could therefore replace its grant with a new one forever. To prevent that, a request
// inherits the deadline of the grants that it continues. For example, with a max_hold policy of 10 s:
//
//	at 0 s   A gets a           ends at 10 s
//	at 4 s   A gets a and b     ends at 10 s, because it has a from the first grant
//	at 5 s   A gets c           ends at 15 s, because it continues neither
//
// The deadline is copied, so a chain of any length needs no traversal.

// InheritedDeadline returns the deadline of the grant that is due first among those that a request continues.
// The request must not be in a queue. It takes two lookups per claim, and one pass over the holds of each parent.
func InheritedDeadline(st *state.State, spec *GrantSpec) state.OperatorDeadline {
	if st.DeadlineIndex.Len() == 0 || st.IsV0() {
		return state.OperatorDeadline{}
	}
	var first *state.Grant
	isEarlier := func(due lockcmd.Millis, id lockcmd.GrantID) bool {
		return due != 0 && (first == nil || due < first.Due() || due == first.Due() && id < first.ID)
	}
	for i, l := range spec.Locks {
		for _, subtree := range [...]bool{true, false} {
			if l == nil || spec.Owner.Grants.Len == 0 || !subtree && !spec.continuesIntention(i) {
				continue
			}
			st.Meter.Add(state.EntrySteps)
			st.DeadlineIndex.Ascend(state.DeadlineKey{Owner: spec.Owner.Self, Lock: l.Self, Subtree: subtree}, func(k state.DeadlineKey) bool {
				if k.Owner == spec.Owner.Self && k.Lock == l.Self && k.Subtree == subtree && isEarlier(k.Due, k.Grant) {
					first = st.Grant(k.Grant)
				}
				return false
			})
		}
	}
	for parent := range st.LiveGrants(spec.Parents) {
		if isEarlier(parent.Due(), parent.ID) && spec.continues(parent) {
			first = parent
		}
	}
	if first == nil {
		return state.OperatorDeadline{}
	}
	inherited := state.OperatorDeadline{Limit: first.Limit}
	if first.Notice != nil && first.Notice.Deadline != 0 {
		inherited.Notice = first.Notice
	}
	return inherited
}

// continues reports whether the request continues the hold of a grant on one of its names.
func (spec *GrantSpec) continues(g *state.Grant) bool {
	i := 0
	for h := range g.EachHold() {
		l := g.State().LockOf(h)
		for i < len(spec.Expanded) && spec.Expanded[i].Name < l.Name {
			i++
		}
		if i == len(spec.Expanded) {
			return false
		}
		if spec.Locks[i] == l && (h.Mode.Covers(lockcmd.S) || spec.continuesIntention(i)) {
			return true
		}
	}
	return false
}

// continuesIntention reports whether the claim expanded[i] continues an intention hold on its lock, which must
// exist. Grants that merely share an ancestor or a semaphore are unrelated, unless they keep out a waiter. IS counts as
// IX, because an upgrade can make it so, and an upgrade inherits nothing.
func (spec *GrantSpec) continuesIntention(i int) bool {
	c, l := spec.Expanded[i], spec.Locks[i]
	if c.TakesPermits() && l.HasPermitWaiters() || conflict.FindWaiter(l, c.Mode.Join(lockcmd.IX), func(*state.Request) bool { return true }) != nil {
		return true
	}
	_, named := lockcmd.FindClaim(spec.Named, c.Name)
	return named && !c.TakesPermits()
}

// passedWaiter returns the first waiter that the request conflicts with, or could conflict with after an upgrade.
// It returns nil if there is none, or if that waiter arrived after the request.
func (spec *GrantSpec) passedWaiter() *state.Request {
	var first *state.QueueEntry
	for _, l := range spec.Locks {
		if l == nil {
			continue
		}
		mode := lockcmd.IX
		if _, named := lockcmd.FindClaim(spec.Named, l.Name); named {
			mode = lockcmd.X
		}
		for m, qe := range l.FirstOf { // unlike FirstConflicting, this includes satisfied entries
			if qe != nil && !mode.Compatible(lockcmd.Mode(m)) && (first == nil || qe.IsAheadOf(first)) {
				first = qe
			}
		}
	}
	if first == nil || spec.Arrival.Before(first.Request.Arrival) {
		return nil
	}
	return first.Request
}

// deadlineOfPassing returns what a new grant inherits for passing a waiter: the deadline that it would inherit
// with that waiter's claims. Otherwise, a holder could keep a waiter for a and b out by alternating between them.
func deadlineOfPassing(st *state.State, spec *GrantSpec) state.OperatorDeadline {
	if st.DeadlineIndex.Len() == 0 || spec.Owner.Grants.Len == 0 && len(spec.Parents) == 0 {
		return state.OperatorDeadline{}
	}
	w := spec.passedWaiter()
	if w == nil {
		return state.OperatorDeadline{}
	}
	passed := GrantSpec{Owner: spec.Owner, Nesting: spec.Nesting, Named: w.Named}
	for i := range w.Entries {
		qe := &w.Entries[i]
		st.Meter.Add(state.EntrySteps)
		passed.Expanded = append(passed.Expanded, lockcmd.Claim{Name: qe.Lock.Name, Mode: qe.Wanted, Take: qe.WantedTake})
		passed.Locks = append(passed.Locks, qe.Lock)
	}
	return InheritedDeadline(st, &passed)
}

// DeadlineOf returns the operator's deadline of a new grant. The policy is the current one, so a request that was
// queued before a change does not escape it.
func DeadlineOf(st *state.State, spec *GrantSpec) state.OperatorDeadline {
	d := spec.Inherited.OrEarlier(deadlineOfPassing(st, spec))
	if !st.Admission.Policy.HasLockPolicies() || st.IsV0() {
		return d
	}
	for _, c := range spec.Named {
		if maxHold := lockSettings(st, spec.Owner.Session.Namespace, c).MaxHold; maxHold > 0 {
			d.Limit = lockcmd.EarlierDeadline(d.Limit, st.Globals.Time+maxHold)
		}
	}
	return d
}
