package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// The grant rule (HF-4.3).
//
// A request has one queue entry for each name that it claims, including ancestors. It is grantable
// when every entry is compatible with:
//
//   (a) the holds of other owners on that name,
//   (b) the entries of other owners ahead of it in that queue, and
//   (c) the lock-delay tombstones on that name.
//
// An entry that its owner's holds already cover is "satisfied". It neither waits nor blocks others.
// nested.go describes the exceptions for nested scopes, and semaphore.go the conditions for permits.
//
// For example, A holds t/1 in X. Then B requests t in S, C requests t/2 in X, and D requests t/3 in
// S:
//
//	lock   holders      queue
//	t      A IX, D IS   B S, C IX
//	t/1    A X
//	t/2                 C X
//	t/3    D S
//
// B waits for A by (a). C waits for B by (b), although t/2 is free; otherwise a stream of writers
// below t could starve B. D is granted immediately, because IS is compatible with both IX and S.
//
// The specification grants the first grantable request in the wait order and starts over. To get
// the same result without scanning all waiters, the table maintains two invariants:
//
//   - Every grantable waiter can be found through namespace.wokenLocks, wokenRequests or sweep.
//     Code that removes or weakens a hold, entry or tombstone must wake the waiters it blocked.
//   - Between batches, no waiter is grantable unless the backlog has work left.
//
// When A releases t/1 in the example, the modes that conflict with IX are woken on t.
// firstGrantable scans only that queue and finds B. C now waits for B by (a).

// isGrantable reports whether all claims of an enqueued request can be granted now.
func (r *request) isGrantable() bool { return r.isGrantableIn(nil) }

// grantScan remembers results during one call to namespace.firstGrantable, so that its cost is linear in
// the size of the wait queue.
type grantScan struct {
	id     uint64
	fronts map[conflictSet][2]*queueEntry // see firstUnsatisfied
}

// isGrantableIn is isGrantable as part of a scan, which may be nil.
func (r *request) isGrantableIn(scan *grantScan) bool {
	r.ns.t.meter.visit(1)
	if r.isSuspended() || scan != nil && r.blockedIn == scan.id || r.ns.t.inGraceV0() {
		return false
	}
	for i := range r.entries {
		if r.entries[i].isBlocked(scan) {
			if scan != nil {
				r.blockedIn = scan.id
			}
			return false
		}
	}
	return true
}

// isBlocked reports whether a hold, a tombstone or a waiter ahead conflicts with the entry.
func (qe *queueEntry) isBlocked(scan *grantScan) bool {
	l := qe.lock
	l.ns.t.meter.visit(lookupSteps)
	if qe.take > 0 && qe.lacksPermits() {
		return true
	}
	if qe.satisfied {
		return l.overlapped && qe.blockingHolds() > 0
	}
	if qe.blockingTombstones() > 0 || qe.blockingHolds() > 0 {
		return true
	}
	for m := range lockcmd.ModeCount {
		if qe.mode.Compatible(m) || l.waiting[m] == 0 {
			continue
		}
		if other := l.firstUnsatisfied(m, qe, scan); other != nil && other.isAheadOf(qe) {
			return true
		}
	}
	return false
}

// maxUncachedSkips is the number of entries that firstUnsatisfied skips before it uses the scan's cache.
const maxUncachedSkips = 4

// firstUnsatisfied returns the first unsatisfied entry in mode m whose owner is not that of qe. It may
// return nil instead of an entry that is not ahead of qe. A scan caches the first such entries of two owners.
func (l *lock) firstUnsatisfied(m lockcmd.Mode, qe *queueEntry, scan *grantScan) *queueEntry {
	o, meter := qe.request.owner, l.ns.t.meter
	other := l.firstOf[m]
	for skipped := 0; scan == nil || skipped < maxUncachedSkips; skipped++ {
		if other == nil || !other.isAheadOf(qe) {
			return nil
		}
		if !other.satisfied && other.request.owner != o {
			return other
		}
		meter.visit(1)
		other = other.nextInMode
	}
	key := conflictSet{lock: l, mode: m}
	front, cached := scan.fronts[key]
	meter.visit(lookupSteps)
	if !cached {
		for other = l.firstOf[m]; other != nil && front[1] == nil; other = other.nextInMode {
			meter.visit(1)
			switch {
			case other.satisfied:
			case front[0] == nil:
				front[0] = other
			case front[0].request.owner != other.request.owner:
				front[1] = other
			}
		}
		if scan.fronts == nil {
			scan.fronts = map[conflictSet][2]*queueEntry{}
		}
		scan.fronts[key] = front
	}
	if front[0].request.owner != o { // the caller has checked that there is an unsatisfied entry
		return front[0]
	}
	return front[1]
}

// isUncontended is the fast path of the grant rule. It reports whether no hold, tombstone or waiter
// conflicts with the claims. Such an acquire is grantable at any queue position, overtakes no
// waiter and adds no wait-for edge, so it need not be enqueued (HF-4.3, HF-4.6, HF-8.1).
func isUncontended(o *owner, claims []lockcmd.Claim, locks []*lock) bool {
	for i, c := range claims {
		l := locks[i]
		if c.TakesPermits() && l != nil && l.semaphore != nil && l.semaphore.isContended(c.Take) {
			return false
		}
		if l != nil && (l.waiting.conflicting(c.Mode) > 0 || l.excludes(o, c.Mode) && (l.overlapped || !l.coverOf(o).Covers(c.Mode))) {
			return false
		}
	}
	return true
}

// excludes reports whether a tombstone or a holder other than o conflicts with mode (HF-4.3 a, c).
func (l *lock) excludes(o *owner, mode lockcmd.Mode) bool {
	if l.delayed.conflicting(mode) > 0 {
		return true
	}
	conflicts := l.conflictingOwners(mode)
	if conflicts > 0 {
		if s, _ := l.modeOf(o); !mode.Compatible(s.exclude) {
			conflicts--
		}
	}
	return conflicts > 0
}

// grantWaitersOrDefer runs grantWaiters after a command and defers to the backlog whatever exceeds
// the budget.
func (t *Table) grantWaitersOrDefer(ns *namespace) {
	if t.grantWaiters(ns) {
		t.deferGrants(ns, false)
	}
}

// grantWaiters serves a namespace: it grants every grantable waiter, resolves one deadlock, continues a
// review, and repeats until none of these is left (HF-4.3, HF-8.2). It returns true if the batch's budget
// or steps ran out first. It resolves all deadlocks even then.
func (t *Table) grantWaiters(ns *namespace) (exhausted bool) {
	if t.hasBacklog() {
		t.backlog.changed[ns.name] = true
	}
	if ns.isIdle() {
		t.clearPendingGrants(ns)
		return false
	}
	t.startSearch()
	return t.serve(ns)
}

// serve is grantWaiters with the steps that the current search has left.
func (t *Table) serve(ns *namespace) (exhausted bool) {
	for progress := true; progress; {
		if !t.allowed.hasScanned && ns.sweep != nil && t.hasBacklogSteps() {
			// A namespace with a backlog is swept in every batch. If the first sweep were charged, a long queue
			// could leave no steps for anything else.
			t.allowed.hasScanned = true
			ns.firstGrantable()
			t.startSearch()
		}
		t.backlogWork(func() {
			progress, exhausted = t.grantNext(ns)
			progress = progress || t.resolveDeadlock(ns)
			if !progress && !exhausted && ns.review != nil {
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

// isIdle reports whether the namespace has no work for grantWaiters.
func (ns *namespace) isIdle() bool {
	return len(ns.wokenLocks)+len(ns.wokenRequests)+len(ns.suspects)+len(ns.permitSuspects) == 0 && ns.sweep == nil && ns.review == nil
}

// grantNext grants or suspends the first grantable waiter. exhausted is true if there may be one, but the
// batch cannot grant it.
func (t *Table) grantNext(ns *namespace) (progress, exhausted bool) {
	if !t.hasBacklogSteps() || !t.hasSearchSteps() {
		return false, true
	}
	start := t.meter.steps
	defer func() { t.allowed.searchEnd += t.meter.steps - start }() // granting leaves the searches their steps
	r := ns.firstGrantable()
	switch {
	case r == nil:
		return false, false
	case !t.isV0() && t.review(r): // it has lost the grant that exempted it, or a review has not reached it yet
		return true, false
	case t.budget <= 0:
		return false, true
	}
	t.budget--
	t.allowed.searchEnd += t.meter.steps - start
	start = t.meter.steps
	t.grantWaiter(r)
	return true, false
}

// wake records that the waiters that conflict with mode may have become grantable.
func (l *lock) wake(mode lockcmd.Mode) {
	if l.waiting.conflicting(mode) == 0 {
		return
	}
	for m := range l.woken {
		l.woken[m] = l.woken[m] || !mode.Compatible(lockcmd.Mode(m))
	}
	if first := l.firstConflicting(mode, &l.firstOf); l.scanFrom == nil || first.isAheadOf(l.scanFrom) {
		l.scanFrom = first
	}
	if !l.isWoken {
		l.isWoken = true
		l.ns.wokenLocks = append(l.ns.wokenLocks, l.contention)
	}
}

// wakeBehind wakes the waiters that r may be blocking. Call it before r leaves its position.
func (t *Table) wakeBehind(r *request) {
	for i := range r.entries {
		if qe := &r.entries[i]; !qe.satisfied {
			qe.lock.wake(qe.mode)
		}
		if qe := &r.entries[i]; qe.take > 0 {
			qe.lock.semaphore.wakeSuccessor(qe)
		}
	}
}

// firstGrantable returns the first grantable waiter in the wait order, or nil. It examines only
// woken waiters, and discards the wakeups that turn out to be blocked.
func (ns *namespace) firstGrantable() *request {
	woken := len(ns.wokenLocks) + len(ns.wokenRequests)
	if woken == 0 && ns.sweep == nil {
		return nil
	}
	// Every grant rechecks all remaining wakeups, which is quadratic. Beyond this point, one sweep
	// over the wait order is cheaper.
	if woken*woken > ns.order.Len+sweepThreshold*sweepThreshold {
		ns.sweepAll()
	}
	if ns.sweep != nil {
		ns.t.backlog.changed[ns.name] = true // so that finishBacklog rewinds it
	}
	scan := &ns.t.scan
	*scan = grantScan{id: scan.id + 1}
	ns.t.meter.visit(woken)
	for ns.sweep != nil && !ns.sweep.isGrantableIn(scan) {
		ns.sweep = ns.sweep.order.Next
	}
	first := ns.sweep
	consider := func(r *request) {
		if r != nil && (first == nil || r.label < first.label) {
			first = r
		}
	}
	locks := ns.wokenLocks[:0]
	for _, c := range ns.wokenLocks {
		r := c.firstGrantable(scan)
		if r == nil {
			c.clearWakeups()
			continue
		}
		consider(r)
		locks = append(locks, c)
	}
	clear(ns.wokenLocks[len(locks):])
	ns.wokenLocks = locks
	ready := ns.wokenRequests[:0]
	for _, r := range ns.wokenRequests {
		if r.isQueued() && !r.dropped && r.isGrantableIn(scan) {
			consider(r)
			ready = append(ready, r)
		}
	}
	clear(ns.wokenRequests[len(ready):])
	ns.wokenRequests = ready
	return first
}

// sweepThreshold is the number of wakeups up to which a sweep is never used.
const sweepThreshold = 64

// sweepAll replaces the individual wakeups with one scan of the whole wait order.
func (ns *namespace) sweepAll() {
	for _, c := range ns.wokenLocks {
		c.clearWakeups()
	}
	ns.wokenLocks, ns.wokenRequests, ns.sweep = nil, nil, ns.order.First
}

// resetWakeups brings the wakeups into the state that Restore can rebuild. Between batches, only a namespace
// with backlog items can have a grantable waiter.
func (ns *namespace) resetWakeups() {
	ns.sweepAll()
	if ns.t.backlog.byNamespace[ns.name] == nil {
		ns.sweep = nil
	}
}

func (l *contention) clearWakeups() {
	l.isWoken, l.woken, l.scanFrom = false, [lockcmd.ModeCount]bool{}, nil
}

// firstGrantable returns the first woken waiter on this lock that is grantable, or nil. The next
// call resumes at that entry. The scan stops as soon as all woken entries were examined or are
// blocked by an entry that it has passed.
func (l *contention) firstGrantable(scan *grantScan) *request {
	if l.scanFrom == nil {
		return nil
	}
	var remaining modeCounts // upper bound on the candidates further back
	for m := range lockcmd.ModeCount {
		if l.waiting[m] == 0 {
			continue
		}
		// Skip a mode if all its waiters are certainly blocked. One conflicting owner does not prove
		// that, because it may be the waiter's own. Two do, unless a waiter has parents.
		l.woken[m] = l.woken[m] && (l.owners.conflicting(m) <= 1 || l.nested > 0) && !l.delaysAll(m)
		if l.woken[m] {
			remaining[m] = l.waiting[m]
		}
	}
	var onlyOwner *owner // if set, it holds or awaits X and blocks all other owners
	if l.owners[lockcmd.X] > 0 && l.nested == 0 && !l.overlapped {
		onlyOwner = l.lock.exclusiveOwner()
		if len(onlyOwner.requests) == 0 {
			return nil
		}
	}
	for qe := l.scanFrom; qe != nil && remaining != (modeCounts{}); qe = qe.next {
		l.ns.t.meter.visit(1)
		if qe.satisfied {
			continue
		}
		o := qe.request.owner
		mayPass := onlyOwner == nil || o == onlyOwner
		if remaining[qe.mode] > 0 {
			remaining[qe.mode]--
			if mayPass && qe.request.isGrantableIn(scan) {
				l.scanFrom = qe
				return qe.request
			}
		}
		switch {
		case len(o.requests) == 1: // every later entry belongs to another owner
			remaining.keepCompatible(qe.mode)
		case qe.mode == lockcmd.X && mayPass:
			onlyOwner = o
		case qe.mode == lockcmd.X:
			return nil
		}
	}
	return nil
}

// delaysAll reports whether a tombstone blocks every unsatisfied entry in mode m (see passesMinHolds).
func (l *contention) delaysAll(m lockcmd.Mode) bool {
	n := l.delayed.conflicting(m)
	return n > 0 && (l.nested == 0 || n > l.minHolds.conflicting(m))
}

// exclusiveOwner returns the only holder of a lock that is held in X and has no conflicting nested
// grants (see contention.overlapped).
func (l *lock) exclusiveOwner() *owner {
	t := l.ns.t
	return t.ownerOf(t.holds.At(l.holds.First))
}
