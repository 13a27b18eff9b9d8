package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// maxCoverScan limits the holds and tombstones that CoveredBy examines on each ancestor.
const maxCoverScan = 1 << 14

// CoveredBy returns the first maxBlockers reasons why a name may be unavailable although it has no holder, waiter or
// tombstone itself (HF-9.1). What holds back the whole namespace comes first, and then the ancestors from the top.
func (t *Table) CoveredBy(namespace, name string) (steps []WaitStep) {
	var blockers []lockcmd.Blocker
	if _, draining := t.draining[namespace]; draining {
		blockers = append(blockers, lockcmd.Blocker{Kind: lockcmd.Frozen, Name: name, Mode: lockcmd.X, ForMove: true})
	}
	if t.inGrace() {
		blockers = append(blockers, lockcmd.Blocker{Kind: lockcmd.GracePeriod, Name: name, Mode: lockcmd.X, Remaining: t.GraceRemaining(), Grace: t.GraceCause()})
	}
	ns := t.namespaces[namespace]
	for end := 0; ns != nil && end < len(name) && len(blockers) < maxBlockers; end++ {
		if name[end] != '/' {
			continue
		}
		if l := ns.find(name[:end]); l != nil {
			blockers = l.appendSubtreeWaiters(l.appendSubtreeTombstones(l.appendSubtreeHolders(blockers)))
		}
	}
	for _, b := range blockers[:min(len(blockers), maxBlockers)] {
		step, _ := t.explainBlocker(b, 1)
		steps = append(steps, step)
	}
	return steps
}

// appendSubtreeHolders appends up to maxBlockers holders in S, SIX or X. If they are all hidden among too many
// intention holds, it appends one with only a name and a mode.
func (l *lock) appendSubtreeHolders(to []lockcmd.Blocker) []lockcmd.Blocker {
	start, wanted, scanned := len(to), min(int(l.conflictingHolds(lockcmd.IX)), maxBlockers), 0
	for h := range l.eachHold() {
		scanned++
		if len(to)-start == wanted || scanned > maxCoverScan {
			break
		}
		if g := l.ns.t.grantOf(h); h.mode.Covers(lockcmd.S) {
			to = append(to, lockcmd.Blocker{Kind: lockcmd.Holder, Name: l.name, Mode: h.mode, Session: g.session().id, Owner: g.owner.key, Grant: g.id})
		}
	}
	if wanted > 0 && len(to) == start {
		to = append(to, lockcmd.Blocker{Kind: lockcmd.Holder, Name: l.name, Mode: l.held.join()})
	}
	return to
}

// appendSubtreeTombstones is appendSubtreeHolders for tombstones.
func (l *lock) appendSubtreeTombstones(to []lockcmd.Blocker) []lockcmd.Blocker {
	start, wanted, scanned := len(to), min(int(l.delayed.conflicting(lockcmd.IX)), maxBlockers), 0
	for ts := range l.eachTombstone() {
		scanned++
		if len(to)-start == wanted || scanned > maxCoverScan {
			break
		}
		if b := ts.blocker(l); b.Mode.Covers(lockcmd.S) {
			to = append(to, b)
		}
	}
	if wanted > 0 && len(to) == start {
		to = append(to, lockcmd.Blocker{Kind: lockcmd.Tombstone, Name: l.name, Mode: l.delayed.join()})
	}
	return to
}

// appendSubtreeWaiters appends the first waiter in each of S, SIX and X. A new request queues behind it (HF-4.3).
func (l *lock) appendSubtreeWaiters(to []lockcmd.Blocker) []lockcmd.Blocker {
	for _, m := range []lockcmd.Mode{lockcmd.X, lockcmd.SIX, lockcmd.S} {
		if qe := l.firstOf[m]; qe != nil {
			to = append(to, qe.blocker())
		}
	}
	return to
}
