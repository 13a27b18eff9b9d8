package admit

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// RequiredParents returns the parents without which an acquire fails, in ascending order, or a rejection for the
// first one that is not held (HF-5.6). The result does not depend on the grants of other principals.
func RequiredParents(st *state.State, s *state.Session, parents []lockcmd.GrantRef, sessionless bool) (required []lockcmd.GrantID, _ *Rejection) {
	if st.BatchVersion < lockcmd.Version4 {
		return nil, nil
	}
	for _, ref := range parents {
		if ref.Session == 0 && !sessionless {
			continue // SDKs list the scopes of their own session like this, and may release them at any time
		}
		st.Meter.Add(2 * state.LookupSteps)
		holder := st.Sessions[cmp.Or(ref.Session, s.ID)]
		if holder != nil && (holder.Principal != s.Principal || holder.Namespace != s.Namespace) {
			continue
		}
		if st.LiveGrant(holder, ref.Grant) == nil {
			return nil, because(lockcmd.ParentLost, ParentEnded(ref.Grant))
		}
		required = append(required, ref.Grant)
	}
	slices.Sort(required)
	return slices.Compact(required), nil
}

// LostParent returns the cause for the first required parent of a waiter that is no longer held, or nil.
func LostParent(st *state.State, r *state.Request) *lockcmd.Cause {
	for _, id := range r.Required {
		st.Meter.Add(state.LookupSteps)
		if g := st.Grant(id); g == nil || g.IsEnding() {
			return ParentEnded(id)
		}
	}
	return nil
}

// ParentEnded returns the cause with which a request fails because of a parent.
func ParentEnded(id lockcmd.GrantID) *lockcmd.Cause {
	return lockcmd.NewCause(lockcmd.ParentEnded, "", int64(id))
}
