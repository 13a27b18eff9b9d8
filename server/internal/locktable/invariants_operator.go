package locktable

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkSuspensions verifies that a suspended waiter blocks nothing, and that every waiter has the reason that
// applies to it (HF-4.13). An exemption from a freeze or a move can start or end without a review.
func (t *Table) checkSuspensions() error {
	for _, ns := range t.namespacesByName() {
		if ns.review != nil && ns.pendingGrants == nil {
			return fmt.Errorf("the review of namespace %s is not in the backlog", ns.name)
		}
		for r := ns.order.First; r != nil; r = r.order.Next {
			if r.reviewNext != (r == ns.review) {
				return fmt.Errorf("waiter %s disagrees with the review's cursor", r.arrival)
			}
			unreviewed := ns.review != nil && r.label >= ns.review.label
			_, f := t.firstFreeze(ns.name, r.named...)
			mayBeExempt := f != nil && r.parents != nil || t.draining[ns.name] == lockcmd.Draining
			if len(r.entries) == 0 || r.isSuspended() != (r.entries[0].mode == lockcmd.None) {
				return fmt.Errorf("the queue entries of waiter %s do not match suspension %d", r.arrival, r.suspension)
			}
			if !mayBeExempt && !unreviewed && t.suspensionOf(r.info()) != r.suspension {
				return fmt.Errorf("waiter %s has suspension %d, want %d", r.arrival, r.suspension, t.suspensionOf(r.info()))
			}
		}
	}
	return nil
}

// checkListeners verifies the index of listeners, and that none of them blocks a waiter (HF-28.9).
func (t *Table) checkListeners() error {
	surplus := 0
	for _, grants := range t.listeners.grants {
		surplus += mapOf(grants).Len()
	}
	for _, g := range t.grantsByID() {
		if !g.isListener() {
			continue
		}
		for key := range g.listenerKeys {
			surplus--
			if indexed := t.listeners.grants[key]; indexed == nil || !hasListener(indexed, g) {
				return fmt.Errorf("listener %d is not indexed", g.id)
			}
			l := t.locks.At(key.lock)
			pending := t.backlog.resumable[resumeKey{itemNotify, l.ns.name, l.name, key.mode}] != nil
			if !pending && !g.isEnding() && l.hasWaiterFor(key.mode, g, l.sampleWaiters(key.mode)) {
				return fmt.Errorf("listener %d blocks a waiter, but has no notice", g.id)
			}
		}
	}
	if surplus != 0 {
		return fmt.Errorf("the index of listeners has %d stale entries", surplus)
	}
	return nil
}

// checkOperatorDeadlines verifies the index of deadlines, and that no grant or wait has outlasted its own (HF-28.12).
func (t *Table) checkOperatorDeadlines() error {
	surplus := setOf(t.deadlineIndex).Len()
	for _, g := range t.grantsByID() {
		if !g.isEnding() && g.due() != 0 && g.due() <= t.globals.time && !t.hasDueTimer() {
			return fmt.Errorf("grant %d has outlasted its deadline %d", g.id, g.due())
		}
		for key := range g.deadlineKeys {
			surplus--
			if _, found := setOf(t.deadlineIndex).Get(key); !found {
				return fmt.Errorf("the deadline of grant %d is not indexed", g.id)
			}
		}
	}
	if surplus != 0 {
		return fmt.Errorf("the index of deadlines has %d stale entries", surplus)
	}
	for _, ns := range t.namespacesByName() {
		for r := ns.order.First; r != nil; r = r.order.Next {
			if lockcmd.EarlierDeadline(r.deadline, r.inherited.due()) != r.deadline {
				return fmt.Errorf("waiter %s can outlast its inherited deadline %d", r.arrival, r.inherited.due())
			}
		}
	}
	return nil
}

func hasListener(listeners *listenersByID, g *grant) bool {
	found, _ := mapOf(listeners).Get(g.id)
	return found == g
}

// checkPlacements verifies that only served namespaces have live sessions, and that nothing is held or can
// be granted after a revocation (HF-30.3, HF-30.5).
func (t *Table) checkPlacements() error {
	if t.admission.Sharding != t.globals.sharding {
		return fmt.Errorf("the published sharding is %+v, want %+v", t.admission.Sharding, t.globals.sharding)
	}
	for _, s := range t.sessions {
		if !s.alive() {
			continue
		}
		revoking := t.Placement(s.namespace).State == lockcmd.Revoking
		if !t.admission.Serves(s.namespace) || revoking && s.grants.Len > 0 {
			return fmt.Errorf("session %d is alive despite the placement %+v", s.id, t.Placement(s.namespace))
		}
		for r := s.waits.First; revoking && r != nil; r = r.sessionLinks.Next {
			if r.isQueued() && !r.isSuspended() && s.ns.review == nil {
				return fmt.Errorf("waiter %s can be granted after the revocation", r.arrival)
			}
		}
	}
	return nil
}
