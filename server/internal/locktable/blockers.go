package locktable

import (
	"iter"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxBlockers is the maximum length of Result.Blockers (HF-4.2).
const maxBlockers = 16

// setBlockers adds a request's position and blockers to the result. If that takes too many steps, the result
// has only the blockers that were found until then.
func (t *Table) setBlockers(r *request) {
	found := blockage{position: 1}
	t.describe(func() { r.findBlockers(&found) })
	t.result.Position, t.result.Blockers, t.result.BlockersTotal = found.position, found.blockers, max(found.total, len(found.blockers))
}

// blockage is a request's queue position, its first maxBlockers blockers, and their total number (HF-4.2).
type blockage struct {
	position int
	blockers []lockcmd.Blocker
	total    int
}

// blockers is findBlockers for a view, which should limit the sum of blockerScanBound over its calls.
func (r *request) blockers() (position int, blockers []lockcmd.Blocker, total int) {
	found := blockage{position: 1}
	r.findBlockers(&found)
	return found.position, found.blockers, found.total
}

// blockerScanBound returns an upper bound on the holds, tombstones and waiters that blockers visits.
func (r *request) blockerScanBound() int {
	n := r.size()
	if r.isDeferred() {
		n += lockcmd.MaxDeclaredNames * len(r.ns.declarations.jobs)
	}
	for i := range r.entries {
		qe := &r.entries[i]
		if l := qe.lock; qe.isContested() || l.delayed.conflicting(qe.mode) > 0 {
			n += l.queued + l.holders() + int(l.delayed.conflicting(lockcmd.X))
		}
	}
	return n
}

// findBlockers describes what blocks a request. Holders come first, then tombstones, then waiters. Each group is sorted by lock
// name, then by grant ID or queue order. The blockers of permits follow (HF-27.8).
func (r *request) findBlockers(b *blockage) {
	if r.isSuspended() {
		b.blockers, b.total = r.suspensionBlockers()
		return
	}
	b.blockers = make([]lockcmd.Blocker, 0, min(r.blockerUpperBound(), maxBlockers))
	for i := range r.entries {
		qe := &r.entries[i]
		l := qe.lock
		remaining := qe.blockingHolds()
		b.total += int(remaining)
		for h := range qe.eachBlockingHold(remaining) {
			if len(b.blockers) == maxBlockers {
				break
			}
			g := l.ns.t.grantOf(h)
			b.blockers = append(b.blockers, lockcmd.Blocker{
				Kind: lockcmd.Holder, Name: l.name, Mode: h.mode, Session: g.session().id,
				Owner: g.owner.key, Grant: g.id, Take: l.claimOf(g, h.mode).Take,
			})
		}
	}
	for i := range r.entries {
		qe := &r.entries[i]
		if qe.satisfied {
			continue
		}
		tombstones := qe.tombstoneBlockers()
		b.blockers = append(b.blockers, tombstones[:min(len(tombstones), maxBlockers-len(b.blockers))]...)
		b.total += int(qe.blockingTombstones())
	}
	for i := range r.entries {
		qe := &r.entries[i]
		ahead := 0
		if qe.satisfied {
			continue
		}
		for other := range qe.conflictsAhead() {
			if qe.next == nil && len(b.blockers) == maxBlockers { // count the rest without scanning
				rest := qe.conflictsAheadOfTail() - ahead
				ahead, b.total = ahead+rest, b.total+rest
				break
			}
			ahead, b.total = ahead+1, b.total+1
			if len(b.blockers) < maxBlockers {
				b.blockers = append(b.blockers, other.blocker())
			}
		}
		b.position = max(b.position, 1+ahead+qe.permitWaitersAhead())
	}
	for i := range r.entries {
		if qe := &r.entries[i]; qe.take > 0 {
			b.blockers, b.total = qe.appendPermitBlockers(b.blockers, b.total)
			b.position = max(b.position, 1+qe.permitWaitersAhead()) // the loop above skips a satisfied mode
		}
	}
}

// blockerUpperBound estimates the number of blockers from the per-mode counts, for sizing a slice.
func (r *request) blockerUpperBound() int {
	n := int32(0)
	for i := range r.entries {
		if qe := &r.entries[i]; !qe.satisfied {
			n += qe.lock.conflictingHolds(qe.mode) + qe.lock.delayed.conflicting(qe.mode) + qe.lock.waiting.conflicting(qe.mode)
		}
	}
	return int(n)
}

// eachBlockingHold yields the holds that block the entry, in grant ID order. remaining must be
// qe.blockingHolds(). The blocking holds are often a few recent writers that follow thousands of
// compatible readers. A second cursor therefore scans backward, and once it has seen all the
// remaining blockers, the forward cursor jumps to the earliest of them.
func (qe *queueEntry) eachBlockingHold(remaining int32) iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		l, t := qe.lock, qe.lock.ns.t
		blocks := func(h *hold) bool { return !qe.mode.Compatible(h.mode) && !qe.request.ignores(t.grantOf(h)) }
		front, back := l.firstHold(), l.holds.Last
		behind, earliest := int32(0), back // count and first of the matches found from the back
		for remaining > 0 {
			t.meter.visit(2)
			if back != 0 && behind == remaining {
				front, back = earliest, 0
			}
			h := t.holds.At(front)
			front = h.links.Next
			if blocks(h) {
				remaining--
				if !yield(h) {
					return
				}
			}
			if back != 0 && behind < remaining {
				h = t.holds.At(back)
				if blocks(h) {
					behind, earliest = behind+1, back
				}
				back = h.links.Prev
			}
		}
	}
}

// conflictsAheadOfTail counts the waiters that conflict with qe, which must be last in its queue.
func (qe *queueEntry) conflictsAheadOfTail() int {
	n := int(qe.lock.waiting.conflicting(qe.mode))
	if !qe.mode.Compatible(qe.mode) {
		n-- // exclude qe itself
	}
	for other := range qe.request.owner.entriesAt(qe.lock) {
		if other != qe && !other.satisfied && !qe.mode.Compatible(other.mode) {
			n--
		}
	}
	return n
}

func (qe *queueEntry) blocker() lockcmd.Blocker {
	r := qe.request
	return lockcmd.Blocker{
		Kind: lockcmd.WaiterAhead, Name: qe.lock.name, Mode: qe.mode, Session: r.session.id, Owner: r.ownerKey,
		Request: r.id, Arrival: r.arrival, Take: qe.take,
	}
}

// tombstoneBlockers returns up to maxBlockers tombstones that block the entry, in grant ID order.
func (qe *queueEntry) tombstoneBlockers() []lockcmd.Blocker {
	if qe.blockingTombstones() == 0 {
		return nil
	}
	l, passes := qe.lock, qe.passesMinHolds()
	var all []lockcmd.Blocker
	for ts := range l.eachTombstone() {
		l.ns.t.meter.visit(lookupSteps)
		if len(all) == maxBlockers {
			break
		}
		if b := ts.blocker(l); !qe.mode.Compatible(b.Mode) && (!passes || !ts.minHoldOnly) {
			all = append(all, b)
		}
	}
	return all
}

// blocker describes the tombstone as a blocker on one of its locks.
func (ts *tombstone) blocker(l *lock) lockcmd.Blocker {
	at, _ := lockcmd.FindClaim(ts.claims, l.name)
	return lockcmd.Blocker{Kind: lockcmd.Tombstone, Name: l.name, Mode: ts.claims[at].Mode, Take: ts.claims[at].Take, Grant: ts.grant,
		Remaining: max(0, ts.deadline-l.ns.t.globals.time)}
}
