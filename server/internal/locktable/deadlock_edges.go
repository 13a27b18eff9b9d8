package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// waitForGraph implements [waitgraph.Graph] by reading edges from the lock queues (HF-8.1). It
// keeps a cursor for each lock and mode, so one search visits a queue entry at most once and never
// visits entries in compatible modes (HF-8.6). The "targets" are the owners that the search is
// trying to reach.
type waitForGraph struct {
	t         *Table
	scans     []lockScan
	targets   []*owner
	targetGen uint64 // incremented by SetTargets
}

// lockScan is the current search's state for one lock.
type lockScan struct {
	*contention
	unvisited      [lockcmd.ModeCount]*queueEntry     // first unvisited entry in each mode
	prunedUpTo     *queueEntry                        // entries ahead of this one need no visit
	holdersVisited [lockcmd.ModeCount]bool            // the holders that conflict with the mode were visited
	pending        *[lockcmd.ModeCount]pendingHolders // see visitNested

	targetGen   uint64                         // the target set that the fields below describe
	firstTarget [lockcmd.ModeCount]*queueEntry // first entry in each mode that belongs to a target
	targetCover lockcmd.Mode                   // join of the modes in which targets hold the lock

	targetParents [][]*grant // the targets' parents that hold the lock, by mode; nil if there are none
}

// scanOf returns the search state of an inflated lock. The pointer is valid until the next call.
func (wg *waitForGraph) scanOf(l *lock) *lockScan {
	wg.t.meter.visit(1)
	if l.scanPos == 0 {
		wg.t.meter.visit(entrySteps)
		wg.scans = append(wg.scans, lockScan{contention: l.contention, unvisited: l.firstOf})
		l.scanPos = uint32(len(wg.scans))
	}
	scan := &wg.scans[l.scanPos-1]
	if scan.targetGen != wg.targetGen {
		scan.targetGen, scan.firstTarget, scan.targetCover = wg.targetGen, [lockcmd.ModeCount]*queueEntry{}, wg.targetCover(l)
		scan.targetParents = nil
	}
	return scan
}

// targetCover returns the join of the targets' modes on l. It scans the targets or the holders,
// whichever are fewer.
func (wg *waitForGraph) targetCover(l *lock) (cover lockcmd.Mode) {
	if len(wg.targets) < l.holders() {
		wg.t.meter.visit(lookupSteps * len(wg.targets))
		for _, o := range wg.targets {
			cover = cover.Join(l.coverOf(o))
		}
		return cover
	}
	for h := range l.eachHold() {
		if o := l.ns.t.ownerOf(h); o.targetGen == wg.targetGen {
			cover = cover.Join(l.coverOf(o))
		}
	}
	return cover
}

// SetTargets indexes the targets by lock, so that HasEdgeToTarget does not have to scan queues.
func (wg *waitForGraph) SetTargets(targets []*owner) {
	wg.targets = targets
	wg.targetGen++
	wg.t.meter.visit(len(targets))
	for _, o := range targets {
		o.targetGen = wg.targetGen
	}
	wg.markTargetParents(targets)
	for _, o := range targets {
		for qe := range o.contestedEntries {
			if qe.next == nil || qe.satisfied { // no soft edge can lead to this entry
				continue
			}
			if first := &wg.scanOf(qe.lock).firstTarget[qe.mode]; *first == nil || qe.isAheadOf(*first) {
				*first = qe
			}
		}
	}
}

func (wg *waitForGraph) HasEdgeToTarget(o *owner) bool {
	for qe := range o.contestedEntries {
		scan := wg.scanOf(qe.lock)
		if wg.hasHardEdgeToTarget(qe, scan) {
			return true
		}
		for m, other := range scan.firstTarget {
			if other != nil && !qe.satisfied && !qe.mode.Compatible(lockcmd.Mode(m)) && other.isAheadOf(qe) {
				return true
			}
		}
	}
	return false
}

// hasHardEdgeToTarget reports whether the entry has a hard edge to one of the search's targets.
func (wg *waitForGraph) hasHardEdgeToTarget(qe *queueEntry, scan *lockScan) bool {
	if !qe.mode.Compatible(scan.targetCover) && (qe.request.entered == nil || slices.ContainsFunc(wg.targets, qe.waitsForHolder)) {
		return true
	}
	for m, parents := range scan.targetParents {
		if !qe.mode.Compatible(lockcmd.Mode(m)) && slices.ContainsFunc(parents, qe.isBlockedBy) {
			return true
		}
	}
	return false
}

func (wg *waitForGraph) VisitSuccessors(o *owner, visit func(*owner)) {
	for qe := range o.contestedEntries {
		scan := wg.scanOf(qe.lock)
		scan.visitWaitersAhead(qe, visit)
		if qe.lock.ns.hasNesting() {
			scan.visitNested(qe, visit)
		} else if !scan.holdersVisited[qe.mode] {
			scan.holdersVisited[qe.mode] = true
			qe.lock.visitWaitingHolders(qe.mode, nil, visit)
		}
	}
}

func (wg *waitForGraph) Reset() {
	for i := range wg.scans {
		wg.scans[i].scanPos = 0
	}
	clear(wg.scans)
	wg.scans, wg.targets = wg.scans[:0], nil
}

func (*waitForGraph) Visited(o *owner) *bool { return &o.visited }

func (wg *waitForGraph) Compare(o, other *owner) int {
	wg.t.meter.add(1)
	return o.compare(other)
}

// excludeSuccessors makes the next search treat the holders and waiters that block qe as already
// visited on that lock. See mayReach.
func (wg *waitForGraph) excludeSuccessors(qe *queueEntry) {
	scan := wg.scanOf(qe.lock)
	for m := range lockcmd.ModeCount {
		scan.holdersVisited[m] = qe.mode.Covers(m)
		if !qe.mode.Compatible(m) {
			_, scan.unvisited[m] = qe.neighborsInMode(m)
		}
	}
}

// visitWaitersAhead visits the owners of the conflicting entries ahead of qe. It starts with mode
// X, because expanding such a waiter first may prune the others (see dominatesSubtree).
func (scan *lockScan) visitWaitersAhead(qe *queueEntry, visit func(*owner)) {
	if qe.prev == nil || qe.satisfied || scan.prunedUpTo != nil && !scan.prunedUpTo.isAheadOf(qe) {
		return
	}
	isAhead := func(other *queueEntry) bool { return other != nil && other.isAheadOf(qe) }
	if (qe.dominatesSubtree() || qe.canSkipQueue()) && !slices.ContainsFunc(scan.firstTarget[:], isAhead) {
		scan.prunedUpTo = qe
		return
	}
	for m, other := range slices.Backward(scan.unvisited[:]) {
		if other == nil || qe.mode.Compatible(lockcmd.Mode(m)) {
			continue
		}
		if scan.prunedUpTo != nil && other.isAheadOf(scan.prunedUpTo) {
			_, other = scan.prunedUpTo.neighborsInMode(other.mode)
		}
		for ; isAhead(other); other = other.nextInMode {
			scan.ns.t.meter.visit(1)
			if !other.satisfied {
				visit(other.request.owner)
			}
		}
		scan.unvisited[m] = other
	}
}

// contestedEntries yields the owner's queue entries that may have edges.
func (o *owner) contestedEntries(yield func(*queueEntry) bool) {
	for _, r := range o.requests {
		for i := range r.entries {
			r.ns.t.meter.visit(2)
			if qe := &r.entries[i]; qe.isContested() && !yield(qe) {
				return
			}
		}
	}
}

// isContested returns false only if no edge starts or ends at the entry. That is typical for
// intention claims on ancestors.
func (qe *queueEntry) isContested() bool {
	return (!qe.satisfied || qe.lock.overlapped) && (qe.mode == lockcmd.X || qe.lock.isContested(qe.mode))
}

// isContested reports whether any holder or waiter conflicts with m.
func (l *lock) isContested(m lockcmd.Mode) bool {
	return l.waiting.conflicting(m)+l.owners.conflicting(m) > 0
}

// visitWaitingHolders visits the holders other than o that conflict with mode and are waiting
// themselves. No other holder can be on a cycle. It scans the holders or namespace.branching, which
// includes every owner that both holds and waits, whichever is shorter.
func (l *lock) visitWaitingHolders(mode lockcmd.Mode, o *owner, visit func(*owner)) {
	if l.owners.conflicting(mode) == 0 {
		return
	}
	if l.holders() > setOf(l.ns.branching).Len() {
		setOf(l.ns.branching).Scan(func(w *owner) bool {
			l.ns.t.meter.visit(lookupSteps)
			if w != o && !mode.Compatible(l.coverOf(w)) {
				visit(w)
			}
			return true
		})
		return
	}
	for h := range l.eachHold() {
		l.ns.t.meter.visit(lookupSteps)
		if w := l.ns.t.ownerOf(h); w != o && len(w.requests) > 0 && !mode.Compatible(l.coverOf(w)) {
			visit(w)
		}
	}
}
