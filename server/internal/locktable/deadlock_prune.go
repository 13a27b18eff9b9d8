package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Pruning keeps the deadlock search from walking long queues (HF-8.6). It never changes which cycle
// is resolved; the tests compare it with an unpruned search.
//
// A search is skipped entirely if the new wait adds no edge to or from a waiting owner (addsEdges),
// if no edge can lead to the suspect (mayBeWaitedFor), or if the wait order rules out a cycle
// (isBehindAllBranching).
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

// simpleWaitLock returns the lock that the owner waits for if it is a simple waiter, or else nil.
func (o *owner) simpleWaitLock() *lock {
	if len(o.requests) != 1 || len(o.requests[0].named) != 1 {
		return nil
	}
	entries := o.requests[0].entries
	return entries[len(entries)-1].lock // the earlier entries are on ancestors
}

// updatePruneCounts adds n to the contention.simple and contention.within counts that include the
// owner. Call it with -1 before changing o.requests and with +1 afterwards.
func (o *owner) updatePruneCounts(n int) {
	if l := o.simpleWaitLock(); l != nil {
		l.simple += n
	}
	if len(o.requests) != 1 {
		return
	}
	r := o.requests[0]
	r.ns.t.meter.add(lockcmd.Segments(r.named))
	for i := range r.entries {
		if l := r.entries[i].lock; r.isWithin(l) {
			l.within += n
		}
	}
}

// isWithin reports whether all of r's named claims are in the subtree of l. r must be queued on l.
func (r *request) isWithin(l *lock) bool {
	return len(r.named) == 1 || !slices.ContainsFunc(r.named, func(c lockcmd.Claim) bool { return !lockname.InSubtree(c.Name, l.name) })
}

// dominatesSubtree reports whether qe requests X on a lock whose waiters wait only within its
// subtree. Any owner that blocks them there also has a claim on this lock and so blocks qe
// directly. On the ancestors, qe is queued behind them and has the same blockers.
func (qe *queueEntry) dominatesSubtree() bool {
	l, r := qe.lock, qe.request
	if qe.mode != lockcmd.X || l.within < l.queued || len(r.named) > 1 || r.ns.hasNesting() {
		return false
	}
	// This fails if qe's owner holds a contested lock on the path: the others may then be waiting
	// for that owner, or on a lock where its own claim is satisfied.
	r.ns.t.meter.visit(len(r.entries))
	for i := range r.entries {
		if at := r.entries[i].lock; at.isContested(lockcmd.IX) && at.coverOf(r.owner) != lockcmd.None {
			return false
		}
	}
	return true
}

// maxHoldersToScan bounds the cost of canSkipQueue.
const maxHoldersToScan = 16

// canSkipQueue reports whether all other entries in the queue belong to simple waiters that lead
// only to owners for which qe waits directly.
func (qe *queueEntry) canSkipQueue() bool {
	l, o := qe.lock, qe.request.owner
	others := l.queued - l.simple
	if qe.prev == nil || others > 1 || others == 1 && o.simpleWaitLock() == l || l.holders() > maxHoldersToScan || l.overlapped {
		return false
	}
	for above := lockcmd.ParentOf(l.name); above != ""; above = lockcmd.ParentOf(above) {
		l.ns.t.meter.visit(lookupSteps)
		if l.ns.find(above).isContested(lockcmd.IX) {
			return false
		}
	}
	for h := range l.eachHold() {
		switch holder := l.ns.t.ownerOf(h); {
		case l.ns.children[l.ns.t.grantOf(h).id] != nil: // only some of the waiters may be nested in it
			return false
		case len(holder.requests) == 0: // this holder cannot be on a cycle
		case holder == o: // the waiters ahead may form cycles with qe's owner
			return false
		case int(l.waiting.conflicting(h.mode)) < l.queued: // some waiters reach this holder only indirectly
			return false
		}
	}
	return true
}

// mayBeWaitedFor returns false only if no edge leads to the owner (HF-8.6). It scans the owner's
// grants from newest to oldest, but stops and returns true once that would cost more than the deadlock
// search that it might avoid.
func (o *owner) mayBeWaitedFor() bool {
	budget := 64
	for _, r := range o.requests {
		if r.parentHasWaiters() {
			return true
		}
		r.ns.t.meter.visit(len(r.entries))
		for i := range r.entries {
			// A following entry of the same owner is checked with its own request.
			if next := r.entries[i].next; next != nil && next.request.owner != o {
				return true
			}
			budget += r.entries[i].lock.queued
		}
	}
	for g := range o.newestGrants {
		if budget == 0 {
			return true
		}
		budget--
		for h := range g.eachHold() {
			if l := g.table().lockOf(h); l.waiting.conflicting(h.mode) > 0 || l.overlapped && l.queued > 0 || l.hasPermitWaiters() {
				return true
			}
		}
	}
	return false
}

// isBehindAllBranching reports whether o has one request and no grants, and is queued behind all
// requests of the branching owners (see updateBranching). If so, o cannot be on a cycle. Since it
// holds nothing, only the waiters behind it can wait for it. They also have one request and no
// grants, so every path to o starts further back in the wait order, and none starts at o. The check
// gives up when it would cost more than scanning o's queues.
func (o *owner) isBehindAllBranching() bool {
	if o.isBranching || o.session.ns.hasNesting() {
		return false
	}
	budget := 0
	for qe := range o.contestedEntries {
		budget += qe.lock.queued
	}
	behind := true
	setOf(o.session.ns.branching).Scan(func(branching *owner) bool {
		behind = !slices.ContainsFunc(branching.requests, func(r *request) bool {
			r.ns.t.meter.visit(1)
			budget--
			return budget < 0 || r.label > o.requests[0].label
		})
		return behind
	})
	return behind
}

// addsEdges returns false only if a new request adds no edge that could close a cycle. Without this
// check, each new request of an owner would trigger a search through all of that owner's queued
// requests.
func (r *request) addsEdges() (adds bool) {
	adds = r.ns.hasNesting()
	for i := 0; i < len(r.entries) && !adds; i++ {
		switch qe := &r.entries[i]; {
		case !qe.isContested():
		case qe.next != nil:
			return true
		case qe.prev != nil && qe.prev.request.owner == r.owner && qe.prev.mode == qe.mode: // same edges as qe.prev
		default:
			if first := qe.lock.firstConflicting(qe.mode, &qe.lock.firstOf); first != nil && first.isAheadOf(qe) && !qe.canSkipQueue() {
				return true
			}
			qe.lock.visitWaitingHolders(qe.mode, r.owner, func(*owner) { adds = true })
		}
	}
	return adds
}
