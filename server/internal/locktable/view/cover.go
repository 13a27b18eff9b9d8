package view

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// MaxCoverScan limits the holds and tombstones that CoveredBy examines on each ancestor.
const MaxCoverScan = 1 << 14

// CoveredBy returns the first conflict.MaxBlockers reasons why a name may be unavailable although it has no holder, waiter or
// tombstone itself (HF-9.1). What holds back the whole namespace comes first, and then the ancestors from the top.
func CoveredBy(t locktable.Table, namespace, name string) (steps []WaitStep) {
	st := locktable.StateOf(t)
	var blockers []lockcmd.Blocker
	if _, draining := st.Draining[namespace]; draining {
		blockers = append(blockers, lockcmd.Blocker{Kind: lockcmd.Frozen, Name: name, Mode: lockcmd.X, ForMove: true})
	}
	if st.InGrace() {
		blockers = append(blockers, lockcmd.Blocker{Kind: lockcmd.GracePeriod, Name: name, Mode: lockcmd.X, Remaining: st.GraceRemaining(), Grace: st.GraceCause()})
	}
	ns := st.Namespaces[namespace]
	for end := 0; ns != nil && end < len(name) && len(blockers) < conflict.MaxBlockers; end++ {
		if name[end] != '/' {
			continue
		}
		if l := ns.Find(name[:end]); l != nil {
			blockers = appendSubtreeWaiters(l, appendSubtreeTombstones(l, appendSubtreeHolders(l, blockers)))
		}
	}
	for _, b := range blockers[:min(len(blockers), conflict.MaxBlockers)] {
		step, _ := explainBlocker(st, b, 1)
		steps = append(steps, step)
	}
	return steps
}

// appendSubtreeHolders appends up to conflict.MaxBlockers holders in S, SIX or X. If they are all hidden among too many
// intention holds, it appends one with only a name and a mode.
func appendSubtreeHolders(l *state.Lock, to []lockcmd.Blocker) []lockcmd.Blocker {
	start, wanted, scanned := len(to), min(int(l.ConflictingHolds(lockcmd.IX)), conflict.MaxBlockers), 0
	for h := range l.EachHold() {
		scanned++
		if len(to)-start == wanted || scanned > MaxCoverScan {
			break
		}
		if g := l.NS.State.GrantOf(h); h.Mode.Covers(lockcmd.S) {
			to = append(to, lockcmd.Blocker{
				Kind: lockcmd.Holder, Name: l.Name, Mode: h.Mode, Session: g.Session().ID, Owner: g.Owner.Key, Grant: g.ID, Cached: g.Cache == state.Marked,
			})
		}
	}
	if wanted > 0 && len(to) == start {
		to = append(to, lockcmd.Blocker{Kind: lockcmd.Holder, Name: l.Name, Mode: l.Held.Join()})
	}
	return to
}

// appendSubtreeTombstones is appendSubtreeHolders for tombstones.
func appendSubtreeTombstones(l *state.Lock, to []lockcmd.Blocker) []lockcmd.Blocker {
	start, wanted, scanned := len(to), min(int(l.Delayed.Conflicting(lockcmd.IX)), conflict.MaxBlockers), 0
	for ts := range l.EachTombstone() {
		scanned++
		if len(to)-start == wanted || scanned > MaxCoverScan {
			break
		}
		if b := conflict.TombstoneBlocker(ts, l); b.Mode.Covers(lockcmd.S) {
			to = append(to, b)
		}
	}
	if wanted > 0 && len(to) == start {
		to = append(to, lockcmd.Blocker{Kind: lockcmd.Tombstone, Name: l.Name, Mode: l.Delayed.Join()})
	}
	return to
}

// appendSubtreeWaiters appends the first waiter in each of S, SIX and X. A new request queues behind it (HF-4.3).
func appendSubtreeWaiters(l *state.Lock, to []lockcmd.Blocker) []lockcmd.Blocker {
	for _, m := range []lockcmd.Mode{lockcmd.X, lockcmd.SIX, lockcmd.S} {
		if qe := l.FirstOf[m]; qe != nil {
			to = append(to, conflict.WaiterBlocker(qe))
		}
	}
	return to
}
