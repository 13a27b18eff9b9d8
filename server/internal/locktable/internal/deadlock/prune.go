package deadlock

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Pruning keeps the deadlock search from walking long queues (HF-8.6). It never changes which cycle
// is resolved; the tests compare it with an unpruned search.
//
// A search is skipped entirely if the new wait adds no edge to or from a waiting owner (AddsEdges),
// if no edge can lead to the suspect (mayBeWaitedFor), or if the wait order rules out a cycle
// (IsBehindAllBranching).
//
// Within a search, the waiters ahead of an entry are skipped if every path through them reaches an
// owner to which the entry has a direct edge. Such a path cannot be part of a shortest cycle. For
// example:
//
//	lock   holders   queue
//	a      H X       W1 X, W2 X, ... W9999 X, N X
//
// Each W is a simple waiter: an owner with one request for one name. It waits only for H and for
// other Ws. Any cycle N -> W -> H -> ... -> N is therefore longer than N -> H -> ... -> N, and the
// search goes from N directly to H (canSkipQueue). Likewise, an exclusive waiter for "orders" can
// skip the waiters for the names below it (dominatesSubtree). Neither shortcut is used if a target
// of the search is among the waiters ahead.

// dominatesSubtree reports whether qe requests X on a lock whose waiters wait only within its
// subtree. Any owner that blocks them there also has a claim on this lock and so blocks qe
// directly. On the ancestors, qe is queued behind them and has the same blockers.
func dominatesSubtree(qe *state.QueueEntry) bool {
	l, r := qe.Lock, qe.Request
	if qe.Mode != lockcmd.X || l.Within < l.Queued || len(r.Named) > 1 || r.NS.HasNesting() {
		return false
	}
	// This fails if qe's owner holds a contested lock on the path: the others may then be waiting
	// for that owner, or on a lock where its own claim is satisfied.
	r.NS.State.Meter.Visit(len(r.Entries))
	for i := range r.Entries {
		if at := r.Entries[i].Lock; conflict.IsModeContested(at, lockcmd.IX) && at.CoverOf(r.Owner) != lockcmd.None {
			return false
		}
	}
	return true
}

// maxHoldersToScan bounds the cost of canSkipQueue.
const maxHoldersToScan = 16

// canSkipQueue reports whether all other entries in the queue belong to simple waiters that lead
// only to owners for which qe waits directly.
func canSkipQueue(qe *state.QueueEntry) bool {
	l, o := qe.Lock, qe.Request.Owner
	others := l.Queued - l.Simple
	if qe.Prev == nil || others > 1 || others == 1 && o.SimpleWaitLock() == l || l.Holders() > maxHoldersToScan || l.Overlapped {
		return false
	}
	for above := lockcmd.ParentOf(l.Name); above != ""; above = lockcmd.ParentOf(above) {
		l.NS.State.Meter.Visit(state.LookupSteps)
		if conflict.IsModeContested(l.NS.Find(above), lockcmd.IX) {
			return false
		}
	}
	for h := range l.EachHold() {
		switch holder := l.NS.State.OwnerOf(h); {
		case l.NS.Children[l.NS.State.GrantOf(h).ID] != nil: // only some of the waiters may be nested in it
			return false
		case len(holder.Requests) == 0: // this holder cannot be on a cycle
		case holder == o: // the waiters ahead may form cycles with qe's owner
			return false
		case int(l.Waiting.Conflicting(h.Mode)) < l.Queued: // some waiters reach this holder only indirectly
			return false
		}
	}
	return true
}

// mayBeWaitedFor returns false only if no edge leads to the owner (HF-8.6). It scans the owner's
// grants from newest to oldest, but stops and returns true once that would cost more than the deadlock
// search that it might avoid.
func mayBeWaitedFor(o *state.Owner) bool {
	budget := 64
	for _, r := range o.Requests {
		if conflict.ParentHasWaiters(r) {
			return true
		}
		r.NS.State.Meter.Visit(len(r.Entries))
		for i := range r.Entries {
			// A following entry of the same owner is checked with its own request.
			if next := r.Entries[i].Next; next != nil && next.Request.Owner != o {
				return true
			}
			budget += r.Entries[i].Lock.Queued
		}
	}
	for g := range o.NewestGrants {
		if budget == 0 {
			return true
		}
		budget--
		for h := range g.EachHold() {
			if l := g.State().LockOf(h); l.Waiting.Conflicting(h.Mode) > 0 || l.Overlapped && l.Queued > 0 || l.HasPermitWaiters() {
				return true
			}
		}
	}
	return false
}

// IsBehindAllBranching reports whether o has one request and no grants, and is queued behind all
// requests of the branching owners (see updateBranching). If so, o cannot be on a cycle. Since it
// holds nothing, only the waiters behind it can wait for it. They also have one request and no
// grants, so every path to o starts further back in the wait order, and none starts at o. The check
// gives up when it would cost more than scanning o's queues.
func IsBehindAllBranching(o *state.Owner) bool {
	if o.IsBranching || o.Session.NS.HasNesting() {
		return false
	}
	budget := 0
	for qe := range contestedEntries(o) {
		budget += qe.Lock.Queued
	}
	behind := true
	o.Session.NS.Branching.Scan(func(branching *state.Owner) bool {
		behind = !slices.ContainsFunc(branching.Requests, func(r *state.Request) bool {
			r.NS.State.Meter.Visit(1)
			budget--
			return budget < 0 || r.Label > o.Requests[0].Label
		})
		return behind
	})
	return behind
}

// AddsEdges returns false only if a new request adds no edge that could close a cycle. Without this
// check, each new request of an owner would trigger a search through all of that owner's queued
// requests.
func AddsEdges(r *state.Request) (adds bool) {
	adds = r.NS.HasNesting()
	for i := 0; i < len(r.Entries) && !adds; i++ {
		switch qe := &r.Entries[i]; {
		case !conflict.IsContested(qe):
		case qe.Next != nil:
			return true
		case qe.Prev != nil && qe.Prev.Request.Owner == r.Owner && qe.Prev.Mode == qe.Mode: // same edges as qe.prev
		default:
			if first := qe.Lock.FirstConflicting(qe.Mode, &qe.Lock.FirstOf); first != nil && first.IsAheadOf(qe) && !canSkipQueue(qe) {
				return true
			}
			qe.Lock.VisitWaitingHolders(qe.Mode, r.Owner, func(*state.Owner) { adds = true })
		}
	}
	return adds
}
