package conflict

import (
	"iter"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// CoveringGrant returns the owner's oldest live grant that covers all claims by itself, or nil
// (HF-5.1). locks[i] is the lock of claims[i], or nil. It also returns nil if the search is interrupted,
// so that the request gets a grant of its own.
func CoveringGrant(o *state.Owner, claims []lockcmd.Claim, locks []*state.Lock) *state.Grant {
	if o.Grants.Len == 0 || lockcmd.HasPermits(claims) {
		return nil
	}
	for _, l := range locks {
		if l == nil {
			return nil
		}
	}
	var best *state.Lock // the lock with the fewest candidates
	fewest := int32(0)
	for i, c := range claims {
		l := locks[i]
		s, holds := l.ModeOf(o)
		if holds == 0 || !s.Cover.Covers(c.Mode) {
			return nil
		}
		if best == nil || holds < fewest || holds == fewest && l.Holders() < best.Holders() {
			best, fewest = l, holds
		}
	}
	if best == nil {
		return nil
	}
	var found *state.Grant
	o.Session.NS.State.TrySearch(func() {
		for g := range candidateGrants(best, o, fewest) {
			if !g.IsEnding() && g.ModeOn(best.Name) != lockcmd.None && g.Covers(claims) {
				found = g
				return
			}
		}
	})
	return found
}

// candidateGrants yields grants of o in ID order, including all that hold l. holds is the number of
// o's holds on l. It scans the lock's holders or the owner's grants, whichever are fewer.
func candidateGrants(l *state.Lock, o *state.Owner, holds int32) iter.Seq[*state.Grant] {
	return func(yield func(*state.Grant) bool) {
		st := l.NS.State
		if h := l.OnlyHoldOf(o); h != nil {
			yield(st.GrantOf(h))
			return
		}
		if int(o.Grants.Len) < l.Holders() {
			o.EachGrant()(yield)
			return
		}
		for h := range l.EachHold() {
			if g := st.GrantOf(h); g.Owner == o {
				holds--
				if !yield(g) || holds == 0 {
					return
				}
			}
		}
	}
}
