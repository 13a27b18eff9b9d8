package tablefuzz

import (
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// maxRounds bounds the entries that a backlog or the remaining waiters of a script may take.
const maxRounds = 2000

// finishWaiters checks that no request waits forever (HF-4.3, HF-8.2). It lifts the operator's holds, and lets
// every owner that is not waiting release its grants. Time advances only while a tombstone or a grace period
// remains, so a lost wakeup or an undetected deadlock cannot hide behind a timeout.
func (w *world) finishWaiters() {
	w.logf("the operator lifts all holds, and the holders finish")
	for round := 0; len(w.waiters) > 0; round++ {
		if round == maxRounds || !w.backlog && !w.liftHolds() && !w.releaseIdleGrants() && !w.advanceToNextDeadline() {
			failf("%d requests wait although every holder that can finish has finished:\n%s", len(w.waiters), view.Dump(w.table))
		}
		w.commit()
	}
}

// liftHolds proposes to end the freezes and drains.
func (w *world) liftHolds() bool {
	for _, namespace := range namespaces {
		for _, f := range view.Freezes(w.table, namespace) {
			w.propose(&lockcmd.Thaw{Namespace: namespace, Prefix: f.Prefix})
		}
		if p := w.table.Placement(namespace); p.State == lockcmd.Draining || p.State == lockcmd.Revoking {
			p.Generation, p.State = p.Generation+1, lockcmd.Serving
			w.propose(&lockcmd.SetPlacement{Guard: w.table.Guard(), Placement: p})
		}
	}
	return len(w.pending) > 0
}

// releaseIdleGrants proposes to release each grant whose owner is not waiting and in which no waiter is nested.
func (w *world) releaseIdleGrants() bool {
	var enclosing []lockcmd.GrantID
	for _, namespace := range namespaces {
		waits := view.LongestWaits(w.table, namespace, func(lockcmd.Claim) bool { return true }, lockcmd.Index{}, len(w.waiters)).Waits
		for _, wait := range waits {
			for _, parent := range wait.Waiter.Parents {
				// An owner never waits for itself (HF-8.1), so it must list the parent in all of its requests.
				if !slices.ContainsFunc(waits, func(other view.WaitView) bool {
					return other.Waiter.Session == wait.Waiter.Session && other.Waiter.Owner == wait.Waiter.Owner && !slices.Contains(other.Waiter.Parents, parent)
				}) {
					enclosing = append(enclosing, parent)
				}
			}
		}
	}
	for _, r := range w.waiters {
		for _, id := range r.enclosing {
			if !slices.ContainsFunc(w.waiters, func(other *waiter) bool {
				return other.session == r.session && other.owner == r.owner && !slices.Contains(other.enclosing, id)
			}) {
				enclosing = append(enclosing, id)
			}
		}
	}
	for _, g := range w.grants {
		isWaiting := slices.ContainsFunc(w.waiters, func(r *waiter) bool { return r.session == g.session && r.owner == g.owner })
		if !isWaiting && !slices.Contains(enclosing, g.id) {
			w.propose(&lockcmd.Release{Caller: lockcmd.Caller{Principal: g.session.principal, Session: g.session.id}, Grant: g.id})
		}
	}
	return len(w.pending) > 0
}

// advanceToNextDeadline proposes an entry at the next deadline, if a tombstone or a grace period remains.
func (w *world) advanceToNextDeadline() bool {
	blocked := w.table.GraceRemaining() > 0
	for _, namespace := range namespaces {
		_, tombstones := w.table.Remaining(namespace)
		blocked = blocked || tombstones > 0
	}
	deadline, ok := w.table.NextDeadline()
	w.stamp = deadline
	return blocked && ok
}

// endEverything lets all sessions expire, and checks that they leave nothing behind.
func (w *world) endEverything() {
	w.logf("all deadlines pass")
	for range 3 { // sessions, their tombstones, and what is retained of them
		w.stamp = w.table.Time() + (longWait + 2*longTTL + time.Minute).Milliseconds()
		w.commit()
		for round := 0; w.backlog; round++ {
			if round == maxRounds {
				failf("the backlog does not drain:\n%s", view.Dump(w.table))
			}
			w.commit()
		}
	}
	for _, namespace := range namespaces {
		if usage := w.table.Usage(lockcmd.NamespaceScope, namespace); usage != (lockcmd.Usage{}) || view.LockCount(w.table, namespace) > 0 {
			failf("namespace %s still uses %+v:\n%s", namespace, usage, view.Dump(w.table))
		}
	}
	w.consumers.checkHistoryIsClosed(w.table)
}
