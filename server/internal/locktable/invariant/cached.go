package invariant

import (
	"errors"
	"fmt"
	"maps"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkCachedGrants verifies the counts of marked holds, that a marked grant is plain and its owner does nothing else
// (HF-32.1, HF-32.3), and that only its own session lists a cached grant (HF-32.6).
func checkCachedGrants(st *state.State) error {
	marked := map[state.LockRef]state.ModeCounts{}
	for _, g := range st.GrantsByID() {
		if parent := foreignCachedParent(st, g.Session(), g.Parents); parent != 0 {
			return fmt.Errorf("grant %d lists the cached grant %d of another session", g.ID, parent)
		}
		if g.Cache != state.Marked {
			continue
		}
		if g.Owner.Grants.Len != 1 || len(g.Owner.Requests) != 0 || g.Depth != 1 {
			return fmt.Errorf("the owner of the marked grant %d has made another request", g.ID)
		}
		plain := lockcmd.GrantOptions{Metadata: g.Metadata, NotifyContention: g.NotifyContention}
		if g.Session().IsEvicted() {
			plain.LockDelay = g.LockDelay // imposed by the recovery or move (HF-23.2)
		}
		if g.GrantOptions != plain || g.Parents != nil || g.Limit != 0 || g.NewToken != 0 || lockcmd.HasPermits(g.NamedClaims(nil)) {
			return fmt.Errorf("grant %d is marked despite its options", g.ID)
		}
		for h := range g.EachHold() {
			counts := marked[st.LockOf(h).Self]
			counts[h.Mode]++
			marked[st.LockOf(h).Self] = counts
		}
	}
	if !maps.Equal(marked, st.MarkedHolds) {
		return errors.New("the counts of marked holds do not match the grants")
	}
	for _, ns := range st.NamespacesByName() {
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			if parent := foreignCachedParent(st, r.Session, r.Parents); parent != 0 {
				return fmt.Errorf("waiter %s lists the cached grant %d of another session", r.Arrival, parent)
			}
		}
	}
	return nil
}

func foreignCachedParent(st *state.State, s *state.Session, parents []lockcmd.GrantID) lockcmd.GrantID {
	for g := range st.LiveGrants(parents) {
		if g.WasCached() && g.Session() != s {
			return g.ID
		}
	}
	return 0
}
