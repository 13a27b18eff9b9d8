// Package conflict decides what blocks a request, and which waiter can be granted next (HF-4.3). It changes no entity;
// it only consumes the wakeups that package state has recorded. Start with grant_rule.go.
package conflict

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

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
// nested.go describes the exceptions for nested scopes, and state/semaphore.go the conditions for permits.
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
//   - Every grantable waiter can be found through Namespace.WokenLocks, WokenRequests or sweep.
//     Code that removes or weakens a hold, entry or tombstone must wake the waiters it blocked.
//   - Between batches, no waiter is grantable unless the backlog has work left.
//
// When A releases t/1 in the example, the modes that conflict with IX are woken on t.
// FirstGrantable scans only that queue and finds B. C now waits for B by (a).

// isGrantableIn is Grantable as part of a scan, which may be nil.
func isGrantableIn(r *state.Request, scan *state.GrantScan) bool {
	r.NS.State.Meter.Visit(1)
	if r.IsSuspended() || scan != nil && r.BlockedIn == scan.ID || r.NS.State.InGraceV0() {
		return false
	}
	for i := range r.Entries {
		if IsBlocked(&r.Entries[i], scan) {
			if scan != nil {
				r.BlockedIn = scan.ID
			}
			return false
		}
	}
	return true
}

// IsBlocked reports whether a hold, a tombstone or a waiter ahead conflicts with the entry.
func IsBlocked(qe *state.QueueEntry, scan *state.GrantScan) bool {
	l := qe.Lock
	l.NS.State.Meter.Visit(state.LookupSteps)
	if qe.Take > 0 && lacksPermits(qe) {
		return true
	}
	if qe.Satisfied {
		return l.Overlapped && BlockingHolds(qe) > 0
	}
	if blockingTombstones(qe) > 0 || BlockingHolds(qe) > 0 {
		return true
	}
	for m := range lockcmd.ModeCount {
		if qe.Mode.Compatible(m) || l.Waiting[m] == 0 {
			continue
		}
		if other := firstUnsatisfied(l, m, qe, scan); other != nil && other.IsAheadOf(qe) {
			return true
		}
	}
	return false
}

// maxUncachedSkips is the number of entries that firstUnsatisfied skips before it uses the scan's cache.
const maxUncachedSkips = 4

// firstUnsatisfied returns the first unsatisfied entry in mode m whose owner is not that of qe. It may
// return nil instead of an entry that is not ahead of qe. A scan caches the first such entries of two owners.
func firstUnsatisfied(l *state.Lock, m lockcmd.Mode, qe *state.QueueEntry, scan *state.GrantScan) *state.QueueEntry {
	o, meter := qe.Request.Owner, l.NS.State.Meter
	other := l.FirstOf[m]
	for skipped := 0; scan == nil || skipped < maxUncachedSkips; skipped++ {
		if other == nil || !other.IsAheadOf(qe) {
			return nil
		}
		if !other.Satisfied && other.Request.Owner != o {
			return other
		}
		meter.Visit(1)
		other = other.NextInMode
	}
	key := state.ConflictSet{Lock: l, Mode: m}
	front, cached := scan.Fronts[key]
	meter.Visit(state.LookupSteps)
	if !cached {
		for other = l.FirstOf[m]; other != nil && front[1] == nil; other = other.NextInMode {
			meter.Visit(1)
			switch {
			case other.Satisfied:
			case front[0] == nil:
				front[0] = other
			case front[0].Request.Owner != other.Request.Owner:
				front[1] = other
			}
		}
		if scan.Fronts == nil {
			scan.Fronts = map[state.ConflictSet][2]*state.QueueEntry{}
		}
		scan.Fronts[key] = front
	}
	if front[0].Request.Owner != o { // the caller has checked that there is an unsatisfied entry
		return front[0]
	}
	return front[1]
}

// IsUncontended is the fast path of the grant rule. It reports whether no hold, tombstone or waiter
// conflicts with the claims. Such an acquire is grantable at any queue position, overtakes no
// waiter and adds no wait-for edge, so it need not be enqueued (HF-4.3, HF-4.6, HF-8.1).
func IsUncontended(o *state.Owner, claims []lockcmd.Claim, locks []*state.Lock) bool {
	for i, c := range claims {
		l := locks[i]
		if c.TakesPermits() && l != nil && l.Semaphore != nil && l.Semaphore.IsContended(c.Take) {
			return false
		}
		if l != nil && (l.Waiting.Conflicting(c.Mode) > 0 || excludes(l, o, c.Mode) && (l.Overlapped || !l.CoverOf(o).Covers(c.Mode))) {
			return false
		}
	}
	return true
}

// excludes reports whether a tombstone or a holder other than o conflicts with mode (HF-4.3 a, c).
func excludes(l *state.Lock, o *state.Owner, mode lockcmd.Mode) bool {
	if l.Delayed.Conflicting(mode) > 0 {
		return true
	}
	conflicts := l.ConflictingOwners(mode)
	if conflicts > 0 {
		if s, _ := l.ModeOf(o); !mode.Compatible(s.Exclude) {
			conflicts--
		}
	}
	return conflicts > 0
}

// sweepThreshold is the number of wakeups up to which a sweep is never used.
const sweepThreshold = 64

// delaysAll reports whether a tombstone blocks every unsatisfied entry in mode m (see passesMinHolds).
func delaysAll(l *state.Contention, m lockcmd.Mode) bool {
	n := l.Delayed.Conflicting(m)
	return n > 0 && (l.Nested == 0 || n > l.MinHolds.Conflicting(m))
}

// exclusiveOwner returns the only holder of a lock that is held in X and has no conflicting nested
// grants (see Contention.Overlapped).
func exclusiveOwner(l *state.Lock) *state.Owner {
	st := l.NS.State
	return st.OwnerOf(st.Holds.At(l.Holds.First))
}

// Grantable reports whether all claims of an enqueued request can be granted now.
func Grantable(r *state.Request) bool { return isGrantableIn(r, nil) }

// FirstGrantable returns the first grantable waiter in the wait order, or nil. It examines only
// woken waiters, and discards the wakeups that turn out to be blocked.
func FirstGrantable(ns *state.Namespace) *state.Request {
	woken := len(ns.WokenLocks) + len(ns.WokenRequests)
	if woken == 0 && ns.Sweep == nil {
		return nil
	}
	// Every grant rechecks all remaining wakeups, which is quadratic. Beyond this point, one sweep
	// over the wait order is cheaper.
	if woken*woken > ns.Order.Len+sweepThreshold*sweepThreshold {
		ns.SweepAll()
	}
	if ns.Sweep != nil {
		ns.State.Backlog.Changed[ns.Name] = true // so that finishBacklog rewinds it
	}
	scan := &ns.State.Scan
	*scan = state.GrantScan{ID: scan.ID + 1}
	ns.State.Meter.Visit(woken)
	for ns.Sweep != nil && !isGrantableIn(ns.Sweep, scan) {
		ns.Sweep = ns.Sweep.Order.Next
	}
	first := ns.Sweep
	consider := func(r *state.Request) {
		if r != nil && (first == nil || r.Label < first.Label) {
			first = r
		}
	}
	locks := ns.WokenLocks[:0]
	for _, c := range ns.WokenLocks {
		r := firstGrantableOn(c, scan)
		if r == nil {
			c.ClearWakeups()
			continue
		}
		consider(r)
		locks = append(locks, c)
	}
	clear(ns.WokenLocks[len(locks):])
	ns.WokenLocks = locks
	ready := ns.WokenRequests[:0]
	for _, r := range ns.WokenRequests {
		if r.IsQueued() && !r.Dropped && isGrantableIn(r, scan) {
			consider(r)
			ready = append(ready, r)
		}
	}
	clear(ns.WokenRequests[len(ready):])
	ns.WokenRequests = ready
	return first
}

// firstGrantableOn returns the first woken waiter on this lock that is grantable, or nil. The next
// call resumes at that entry. The scan stops as soon as all woken entries were examined or are
// blocked by an entry that it has passed.
func firstGrantableOn(l *state.Contention, scan *state.GrantScan) *state.Request {
	if l.ScanFrom == nil {
		return nil
	}
	var remaining state.ModeCounts // upper bound on the candidates further back
	for m := range lockcmd.ModeCount {
		if l.Waiting[m] == 0 {
			continue
		}
		// Skip a mode if all its waiters are certainly blocked. One conflicting owner does not prove
		// that, because it may be the waiter's own. Two do, unless a waiter has parents.
		l.Woken[m] = l.Woken[m] && (l.Owners.Conflicting(m) <= 1 || l.Nested > 0) && !delaysAll(l, m)
		if l.Woken[m] {
			remaining[m] = l.Waiting[m]
		}
	}
	var onlyOwner *state.Owner // if set, it holds or awaits X and blocks all other owners
	if l.Owners[lockcmd.X] > 0 && l.Nested == 0 && !l.Overlapped {
		onlyOwner = exclusiveOwner(l.Lock)
		if len(onlyOwner.Requests) == 0 {
			return nil
		}
	}
	for qe := l.ScanFrom; qe != nil && remaining != (state.ModeCounts{}); qe = qe.Next {
		l.NS.State.Meter.Visit(1)
		if qe.Satisfied {
			continue
		}
		o := qe.Request.Owner
		mayPass := onlyOwner == nil || o == onlyOwner
		if remaining[qe.Mode] > 0 {
			remaining[qe.Mode]--
			if mayPass && isGrantableIn(qe.Request, scan) {
				l.ScanFrom = qe
				return qe.Request
			}
		}
		switch {
		case len(o.Requests) == 1: // every later entry belongs to another owner
			remaining.KeepCompatible(qe.Mode)
		case qe.Mode == lockcmd.X && mayPass:
			onlyOwner = o
		case qe.Mode == lockcmd.X:
			return nil
		}
	}
	return nil
}

// lacksPermits reports whether a claim for permits has to wait for them (HF-27.3).
func lacksPermits(qe *state.QueueEntry) bool {
	s := qe.Lock.Semaphore
	return !s.Fits(qe.Take) || s.First() != qe
}

// blockingTombstones counts the tombstones that an unsatisfied entry has to wait for.
func blockingTombstones(qe *state.QueueEntry) int32 {
	n := qe.Lock.Delayed.Conflicting(qe.Mode)
	if passesMinHolds(qe) {
		n -= qe.Lock.MinHolds.Conflicting(qe.Mode)
	}
	return n
}

// passesMinHolds reports whether the entry conflicts with minimum holds, but need not wait for them because a
// parent already holds the name in a covering mode. A lock delay is never passed: it stands in for a
// holder that may still be running, and which the entry would have to wait for.
func passesMinHolds(qe *state.QueueEntry) bool {
	l := qe.Lock
	if l.MinHolds.Conflicting(qe.Mode) == 0 {
		return false
	}
	for g := range l.NS.State.LiveGrants(qe.Request.Parents) {
		if g.ModeOn(l.Name).Covers(qe.Mode) {
			return true
		}
	}
	return false
}

// IsPureConversion reports whether every named claim upgrades a lock that the owner already holds
// (HF-4.4).
func IsPureConversion(ns *state.Namespace, o *state.Owner, named []lockcmd.Claim) bool {
	if o.Grants.Len == 0 {
		return false
	}
	for _, c := range named {
		l := ns.Find(c.Name)
		if l == nil || c.TakesPermits() {
			return false
		}
		if cover := l.CoverOf(o); cover == lockcmd.None || cover.Covers(c.Mode) {
			return false
		}
	}
	return true
}

// IsContested returns false only if no edge starts or ends at the entry. That is typical for
// intention claims on ancestors.
func IsContested(qe *state.QueueEntry) bool {
	return (!qe.Satisfied || qe.Lock.Overlapped) && (qe.Mode == lockcmd.X || IsModeContested(qe.Lock, qe.Mode))
}

// IsModeContested reports whether any holder or waiter conflicts with m.
func IsModeContested(l *state.Lock, m lockcmd.Mode) bool {
	return l.Waiting.Conflicting(m)+l.Owners.Conflicting(m) > 0
}
