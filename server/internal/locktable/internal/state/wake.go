package state

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// wake records that the waiters that conflict with mode may have become grantable.
func (l *Lock) wake(mode lockcmd.Mode) {
	if l.Waiting.Conflicting(mode) == 0 {
		return
	}
	for m := range l.Woken {
		l.Woken[m] = l.Woken[m] || !mode.Compatible(lockcmd.Mode(m))
	}
	if first := l.FirstConflicting(mode, &l.FirstOf); l.ScanFrom == nil || first.IsAheadOf(l.ScanFrom) {
		l.ScanFrom = first
	}
	if !l.IsWoken {
		l.IsWoken = true
		l.NS.WokenLocks = append(l.NS.WokenLocks, l.Contention)
	}
}

// WakeBehind wakes the waiters that r may be blocking. Call it before r leaves its position.
func (st *State) WakeBehind(r *Request) {
	for i := range r.Entries {
		if qe := &r.Entries[i]; !qe.Satisfied {
			qe.Lock.wake(qe.Mode)
		}
		if qe := &r.Entries[i]; qe.Take > 0 {
			qe.Lock.Semaphore.wakeSuccessor(qe)
		}
	}
}

// wakeNested is called before a hold in the given mode is dropped or converted. It wakes the waiters
// that ownerModeChanged would miss: nested ones, which depend on individual grants and not on an owner's
// combined mode, and those that wait on a satisfied claim. It must not look up the holds of the hold's owner:
// the grant may have unlinked this one, and the answer would then depend on Owner.SoleGrant, which a restore resets.
func (l *Lock) wakeNested(mode lockcmd.Mode, holder *Owner) {
	if l.Nested > 0 {
		l.wake(mode)
	}
	if !l.Overlapped || l.Queued == 0 {
		return
	}
	// An entry is satisfied only if its owner holds the lock. Scan the holders unless the queue is shorter.
	ns, budget := l.NS, l.Queued-min(l.Holders(), l.NS.Branching.Len())
	if budget > 0 {
		l.VisitWaitingHolders(mode, holder, func(o *Owner) {
			budget -= len(o.Requests)
			if budget > 0 {
				ns.State.Meter.Add(len(o.Requests))
				ns.WokenRequests = append(ns.WokenRequests, o.Requests...)
			}
		})
	}
	for qe := l.First; qe != nil && budget <= 0; qe = qe.Next {
		ns.State.Meter.Add(1)
		if qe.Satisfied && !mode.Compatible(qe.Mode) {
			ns.WokenRequests = append(ns.WokenRequests, qe.Request)
		}
	}
}

// SweepAll replaces the individual wakeups with one scan of the whole wait order.
func (ns *Namespace) SweepAll() {
	for _, c := range ns.WokenLocks {
		c.ClearWakeups()
	}
	ns.WokenLocks, ns.WokenRequests, ns.Sweep = nil, nil, ns.Order.First
}

// ResetWakeups brings the wakeups into the state that Restore can rebuild. Between batches, only a namespace
// with backlog items can have a grantable waiter.
func (ns *Namespace) ResetWakeups() {
	ns.SweepAll()
	if ns.State.Backlog.ByNamespace[ns.Name] == nil {
		ns.Sweep = nil
	}
}

func (l *Contention) ClearWakeups() {
	l.IsWoken, l.Woken, l.ScanFrom = false, [lockcmd.ModeCount]bool{}, nil
}

// IsIdle reports whether the namespace has no work for grantWaiters.
func (ns *Namespace) IsIdle() bool {
	return len(ns.WokenLocks)+len(ns.WokenRequests)+len(ns.Suspects)+len(ns.PermitSuspects) == 0 && ns.Sweep == nil && ns.Review == nil
}

// GrantScan remembers results during one call to conflict.FirstGrantable, so that its cost is linear in
// the size of the wait queue.
type GrantScan struct {
	ID     uint64
	Fronts map[ConflictSet][2]*QueueEntry // see firstUnsatisfied
}

// ConflictSet identifies the waiters, or else the holds and tombstones, that conflict with a claim.
type ConflictSet struct {
	Lock    *Lock
	Mode    lockcmd.Mode
	Waiters bool
}

// MarkSuspect schedules a search for cycles through o (HF-8.2). An owner without a queued request
// has no outgoing edges and is ignored.
func (ns *Namespace) MarkSuspect(o *Owner) {
	if len(o.Requests) == 0 {
		return
	}
	ns.MarkPermitSuspect(o)
	ns.Cycles.Alternatives = nil
	if !o.IsSuspect {
		o.IsSuspect = true
		ns.Suspects = append(ns.Suspects, o)
	}
	if !ns.IsSuspect {
		ns.IsSuspect = true
		ns.State.SuspectNamespaces = append(ns.State.SuspectNamespaces, ns)
	}
}

// MarkPermitSuspect schedules a check for deadlocks that involve o and a semaphore.
func (ns *Namespace) MarkPermitSuspect(o *Owner) {
	if ns.PermitWaits > 0 && !o.IsPermitSuspect {
		o.IsPermitSuspect = true
		ns.PermitSuspects = append(ns.PermitSuspects, o)
	}
}

// markNestedSuspects schedules a cycle search after a hold was added or strengthened. It covers the new
// edges that ownerModeChanged would miss: those to the grant's children, and those from nested waiters to
// an owner whose combined mode has not changed.
func (l *Lock) markNestedSuspects(g *Grant, o *Owner) {
	if l.Queued == 0 || !l.NS.HasNesting() {
		return
	}
	l.NS.MarkSuspect(o)
	for child := range l.NS.ChildrenOf(g.ID) {
		l.NS.MarkSuspect(child.Owner)
	}
}

// CycleFamily caches shortest cycles that differ in a single owner. Such a family arises when one
// owner requests a lock such as "orders" while thousands of owners hold locks below it and are
// waiting for that owner. Breaking one cycle cannot create a shorter one without a call to
// MarkSuspect, which clears the cache, so one search serves the whole family.
type CycleFamily waitgraph.CycleFamily[*Owner]
