package invariant

import (
	"fmt"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkSuspensions verifies that a suspended waiter blocks nothing, and that every waiter has the reason that
// applies to it (HF-4.13). An exemption from a freeze or a move can start or end without a review.
func checkSuspensions(st *state.State) error {
	for _, ns := range st.NamespacesByName() {
		if ns.Review != nil && ns.PendingGrants == nil {
			return fmt.Errorf("the review of namespace %s is not in the backlog", ns.Name)
		}
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			if r.ReviewNext != (r == ns.Review) {
				return fmt.Errorf("waiter %s disagrees with the review's cursor", r.Arrival)
			}
			unreviewed := ns.Review != nil && r.Label >= ns.Review.Label
			_, f := st.FirstFreeze(ns.Name, r.Named...)
			mayBeExempt := f != nil && r.Parents != nil || st.Draining[ns.Name] == lockcmd.Draining
			if len(r.Entries) == 0 || r.IsSuspended() != (r.Entries[0].Mode == lockcmd.None) {
				return fmt.Errorf("the queue entries of waiter %s do not match suspension %d", r.Arrival, r.Suspension)
			}
			if !mayBeExempt && !unreviewed && admit.SuspensionOf(st, admit.InfoOf(r)) != r.Suspension {
				return fmt.Errorf("waiter %s has suspension %d, want %d", r.Arrival, r.Suspension, admit.SuspensionOf(st, admit.InfoOf(r)))
			}
		}
	}
	return nil
}

// checkListeners verifies the index of listeners, and that none of them blocks a waiter (HF-28.9).
func checkListeners(st *state.State) error {
	surplus := 0
	for _, grants := range st.Listeners.Grants {
		surplus += grants.Len()
	}
	for _, g := range st.GrantsByID() {
		if !g.IsListener() {
			continue
		}
		for key := range g.ListenerKeys {
			surplus--
			if indexed := st.Listeners.Grants[key]; indexed == nil || !hasListener(indexed, g) {
				return fmt.Errorf("listener %d is not indexed", g.ID)
			}
			l := st.Locks.At(key.Lock)
			pending := st.Backlog.Resumable[state.ResumeKey{Kind: state.ItemNotify, Namespace: l.NS.Name, Name: l.Name, Mode: key.Mode}] != nil
			if !pending && !g.IsEnding() && conflict.HasWaiterFor(l, key.Mode, g, conflict.SampleWaiters(l, key.Mode)) {
				return fmt.Errorf("listener %d blocks a waiter, but has no notice", g.ID)
			}
		}
	}
	if surplus != 0 {
		return fmt.Errorf("the index of listeners has %d stale entries", surplus)
	}
	return nil
}

// checkOperatorDeadlines verifies the index of deadlines, and that no grant or wait has outlasted its own (HF-28.12).
func checkOperatorDeadlines(st *state.State) error {
	surplus := st.DeadlineIndex.Len()
	for _, g := range st.GrantsByID() {
		if !g.IsEnding() && g.Due() != 0 && g.Due() <= st.Globals.Time && !st.HasDueTimer() {
			return fmt.Errorf("grant %d has outlasted its deadline %d", g.ID, g.Due())
		}
		for key := range g.DeadlineKeys {
			surplus--
			if _, found := st.DeadlineIndex.Get(key); !found {
				return fmt.Errorf("the deadline of grant %d is not indexed", g.ID)
			}
		}
	}
	if surplus != 0 {
		return fmt.Errorf("the index of deadlines has %d stale entries", surplus)
	}
	for _, ns := range st.NamespacesByName() {
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			if lockcmd.EarlierDeadline(r.Deadline, r.Inherited.Due()) != r.Deadline {
				return fmt.Errorf("waiter %s can outlast its inherited deadline %d", r.Arrival, r.Inherited.Due())
			}
		}
	}
	return nil
}

func hasListener(listeners *btree.Map[lockcmd.GrantID, *state.Grant], g *state.Grant) bool {
	found, _ := listeners.Get(g.ID)
	return found == g
}

// checkPlacements verifies that only served namespaces have live sessions, and that nothing is held or can
// be granted after a revocation (HF-30.3, HF-30.5).
func checkPlacements(st *state.State) error {
	if st.Admission.Sharding != st.Globals.Sharding {
		return fmt.Errorf("the published sharding is %+v, want %+v", st.Admission.Sharding, st.Globals.Sharding)
	}
	for _, s := range st.Sessions {
		if !s.Alive() {
			continue
		}
		revoking := st.Admission.Placement(s.Namespace).State == lockcmd.Revoking
		if !st.Admission.Serves(s.Namespace) || revoking && s.Grants.Len > 0 {
			return fmt.Errorf("session %d is alive despite the placement %+v", s.ID, st.Admission.Placement(s.Namespace))
		}
		for r := s.Waits.First; revoking && r != nil; r = r.SessionLinks.Next {
			if r.IsQueued() && !r.IsSuspended() && s.NS.Review == nil {
				return fmt.Errorf("waiter %s can be granted after the revocation", r.Arrival)
			}
		}
	}
	return nil
}
