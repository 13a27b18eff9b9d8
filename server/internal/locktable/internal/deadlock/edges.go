package deadlock

import (
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// waitForGraph implements [waitgraph.Graph] by reading edges from the lock queues (HF-8.1). It
// keeps a cursor for each lock and mode, so one search visits a queue entry at most once and never
// visits entries in compatible modes (HF-8.6). The "targets" are the owners that the search is
// trying to reach.
type waitForGraph struct {
	st        *state.State
	scans     []lockScan
	targets   []*state.Owner
	targetGen uint64 // incremented by SetTargets
}

// lockScan is the current search's state for one lock.
type lockScan struct {
	*state.Contention
	unvisited      [lockcmd.ModeCount]*state.QueueEntry // first unvisited entry in each mode
	prunedUpTo     *state.QueueEntry                    // entries ahead of this one need no visit
	holdersVisited [lockcmd.ModeCount]bool              // the holders that conflict with the mode were visited
	pending        *[lockcmd.ModeCount]pendingHolders   // see visitNested

	targetGen   uint64                               // the target set that the fields below describe
	firstTarget [lockcmd.ModeCount]*state.QueueEntry // first entry in each mode that belongs to a target
	targetCover lockcmd.Mode                         // join of the modes in which targets hold the lock

	targetParents [][]*state.Grant // the targets' parents that hold the lock, by mode; nil if there are none
}

// scanOf returns the search state of an inflated lock. The pointer is valid until the next call.
func (wg *waitForGraph) scanOf(l *state.Lock) *lockScan {
	wg.st.Meter.Visit(1)
	if l.ScanPos == 0 {
		wg.st.Meter.Visit(state.EntrySteps)
		wg.scans = append(wg.scans, lockScan{Contention: l.Contention, unvisited: l.FirstOf})
		l.ScanPos = uint32(len(wg.scans))
	}
	scan := &wg.scans[l.ScanPos-1]
	if scan.targetGen != wg.targetGen {
		scan.targetGen, scan.firstTarget, scan.targetCover = wg.targetGen, [lockcmd.ModeCount]*state.QueueEntry{}, wg.targetCover(l)
		scan.targetParents = nil
	}
	return scan
}

// targetCover returns the join of the targets' modes on l. It scans the targets or the holders,
// whichever are fewer.
func (wg *waitForGraph) targetCover(l *state.Lock) (cover lockcmd.Mode) {
	if len(wg.targets) < l.Holders() {
		wg.st.Meter.Visit(state.LookupSteps * len(wg.targets))
		for _, o := range wg.targets {
			cover = cover.Join(l.CoverOf(o))
		}
		return cover
	}
	for h := range l.EachHold() {
		if o := l.NS.State.OwnerOf(h); o.TargetGen == wg.targetGen {
			cover = cover.Join(l.CoverOf(o))
		}
	}
	return cover
}

// SetTargets indexes the targets by lock, so that HasEdgeToTarget does not have to scan queues.
func (wg *waitForGraph) SetTargets(targets []*state.Owner) {
	wg.targets = targets
	wg.targetGen++
	wg.st.Meter.Visit(len(targets))
	for _, o := range targets {
		o.TargetGen = wg.targetGen
	}
	wg.markTargetParents(targets)
	for _, o := range targets {
		for qe := range contestedEntries(o) {
			if qe.Next == nil || qe.Satisfied { // no soft edge can lead to this entry
				continue
			}
			if first := &wg.scanOf(qe.Lock).firstTarget[qe.Mode]; *first == nil || qe.IsAheadOf(*first) {
				*first = qe
			}
		}
	}
}

func (wg *waitForGraph) HasEdgeToTarget(o *state.Owner) bool {
	for qe := range contestedEntries(o) {
		scan := wg.scanOf(qe.Lock)
		if wg.hasHardEdgeToTarget(qe, scan) {
			return true
		}
		for m, other := range scan.firstTarget {
			if other != nil && !qe.Satisfied && !qe.Mode.Compatible(lockcmd.Mode(m)) && other.IsAheadOf(qe) {
				return true
			}
		}
	}
	return false
}

// hasHardEdgeToTarget reports whether the entry has a hard edge to one of the search's targets.
func (wg *waitForGraph) hasHardEdgeToTarget(qe *state.QueueEntry, scan *lockScan) bool {
	if !qe.Mode.Compatible(scan.targetCover) && (qe.Request.Entered == nil || slices.ContainsFunc(wg.targets, func(o *state.Owner) bool { return waitsForHolder(qe, o) })) {
		return true
	}
	for m, parents := range scan.targetParents {
		if !qe.Mode.Compatible(lockcmd.Mode(m)) && slices.ContainsFunc(parents, func(g *state.Grant) bool { return conflict.IsBlockedBy(qe, g) }) {
			return true
		}
	}
	return false
}

func (wg *waitForGraph) VisitSuccessors(o *state.Owner, visit func(*state.Owner)) {
	for qe := range contestedEntries(o) {
		scan := wg.scanOf(qe.Lock)
		scan.visitWaitersAhead(qe, visit)
		if qe.Lock.NS.HasNesting() {
			scan.visitNested(qe, visit)
		} else if !scan.holdersVisited[qe.Mode] {
			scan.holdersVisited[qe.Mode] = true
			qe.Lock.VisitWaitingHolders(qe.Mode, nil, visit)
		}
	}
}

func (wg *waitForGraph) Reset() {
	for i := range wg.scans {
		wg.scans[i].ScanPos = 0
	}
	clear(wg.scans)
	wg.scans, wg.targets = wg.scans[:0], nil
}

func (*waitForGraph) Visited(o *state.Owner) *bool { return &o.Visited }

func (wg *waitForGraph) Compare(o, other *state.Owner) int {
	wg.st.Meter.Add(1)
	return o.Compare(other)
}

// excludeSuccessors makes the next search treat the holders and waiters that block qe as already
// visited on that lock. See mayReach.
func (wg *waitForGraph) excludeSuccessors(qe *state.QueueEntry) {
	scan := wg.scanOf(qe.Lock)
	for m := range lockcmd.ModeCount {
		scan.holdersVisited[m] = qe.Mode.Covers(m)
		if !qe.Mode.Compatible(m) {
			_, scan.unvisited[m] = qe.NeighborsInMode(m)
		}
	}
}

// visitWaitersAhead visits the owners of the conflicting entries ahead of qe. It starts with mode
// X, because expanding such a waiter first may prune the others (see dominatesSubtree).
func (scan *lockScan) visitWaitersAhead(qe *state.QueueEntry, visit func(*state.Owner)) {
	if qe.Prev == nil || qe.Satisfied || scan.prunedUpTo != nil && !scan.prunedUpTo.IsAheadOf(qe) {
		return
	}
	isAhead := func(other *state.QueueEntry) bool { return other != nil && other.IsAheadOf(qe) }
	if (dominatesSubtree(qe) || canSkipQueue(qe)) && !slices.ContainsFunc(scan.firstTarget[:], isAhead) {
		scan.prunedUpTo = qe
		return
	}
	for m, other := range slices.Backward(scan.unvisited[:]) {
		if other == nil || qe.Mode.Compatible(lockcmd.Mode(m)) {
			continue
		}
		if scan.prunedUpTo != nil && other.IsAheadOf(scan.prunedUpTo) {
			_, other = scan.prunedUpTo.NeighborsInMode(other.Mode)
		}
		for ; isAhead(other); other = other.NextInMode {
			scan.NS.State.Meter.Visit(1)
			if !other.Satisfied {
				visit(other.Request.Owner)
			}
		}
		scan.unvisited[m] = other
	}
}

// contestedEntries yields the owner's queue entries that may have edges.
func contestedEntries(o *state.Owner) iter.Seq[*state.QueueEntry] {
	return func(yield func(*state.QueueEntry) bool) {
		for _, r := range o.Requests {
			for i := range r.Entries {
				r.NS.State.Meter.Visit(2)
				if qe := &r.Entries[i]; conflict.IsContested(qe) && !yield(qe) {
					return
				}
			}
		}
	}
}
