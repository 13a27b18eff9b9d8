package admit

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Suspended requests (HF-4.13).
//
// A freeze, a move, the grace period and an unsafe declaration all hold a request back in
// the same way. The request stays in the wait order, but its queue entries have the mode None. It therefore
// keeps its place, has a wait limit and counts toward the limits, but blocks nothing and has no wait-for
// edges. For example, with db frozen, A requests both db and cache, and then B requests cache:
//
//	lock    holders   queue
//	cache   B X       A none
//	db                A none
//
// Only SuspensionOf decides whether a request is held back, and only setSuspension changes a waiter.

// RequestInfo is what SuspensionOf needs to know of an acquire or upgrade.
type RequestInfo struct {
	Owner       *state.Owner
	Named       []lockcmd.Claim
	Parents     []lockcmd.GrantID
	Declaration *lockcmd.Declaration
	Arrival     lockcmd.Index
	admission   admission
	Upgrade     bool
}

// admission tells SuspensionOf what is known about the safety of a declared request (HF-29.7).
type admission uint8

const (
	untested admission = iota
	admitted
	refused
)

// SuspensionOf returns the reason to hold a request back.
func SuspensionOf(st *state.State, c *RequestInfo) state.Suspension {
	s := c.Owner.Session
	switch {
	case st.IsV0():
		return suspensionV0(st, c)
	case st.FreezeCount > 0 && isFrozen(st, c):
		return state.ByFreeze
	case len(st.Draining) > 0 && isDrained(st, s, c.Parents, c.Declaration):
		return state.ByMove
	case st.InGrace():
		return state.ByGracePeriod
	case c.Declaration == nil || c.admission == admitted:
		return state.NotSuspended
	case c.admission == refused || !admitsRequest(s, c):
		return state.ByDeclaration
	}
	return state.NotSuspended
}

// InfoOf describes a waiter. Once a declared request has been tested, only admitDeferred tests it again.
func InfoOf(r *state.Request) *RequestInfo {
	c := &RequestInfo{Owner: r.Owner, Named: r.Named, Parents: r.Parents, Declaration: r.Declaration, Arrival: r.Arrival, Upgrade: r.Converts != 0}
	switch {
	case r.IsAdmitted():
		c.admission = admitted
	case r.IsDeferred():
		c.admission = refused
	}
	return c
}

// isFrozen reports whether a freeze stops a request. Re-entry from a nested scope is exempt, because the
// holder could not finish otherwise. The parent must predate every such freeze or pass on the deadline of a
// release request (HF-28.12). Otherwise a holder could keep moving to a new grant faster than an operator can name
// the current one. An upgrade is never exempt, because it does not inherit that deadline.
func isFrozen(st *state.State, c *RequestInfo) bool {
	namespace, named := c.Owner.Session.Namespace, c.Named
	_, f := st.FirstFreeze(namespace, named...)
	if f == nil || c.Upgrade || len(c.Parents) == 0 {
		return f != nil
	}
	since := f.Since
	st.Meter.Visit(len(named) * len(st.Freezes[namespace]))
	for _, other := range st.Freezes[namespace] {
		if other.Since < since && slices.ContainsFunc(named, other.Stops) {
			since = other.Since
		}
	}
	for parent := range st.LiveGrants(c.Parents) {
		if (parent.GrantedAt <= since || awaitsRevocation(parent)) && parent.Covers(named) {
			return false
		}
	}
	return true
}

// awaitsRevocation reports whether the grant has a release request with a deadline that its holder did not set.
func awaitsRevocation(g *state.Grant) bool {
	n := g.Notice
	return n != nil && n.Deadline != 0 && (n.Principal == "" || n.Principal != g.Session().Principal)
}

// isDrained reports whether a move stops a request. A session with a grant is exempt until the revocation, because
// it may need further locks, under any owner, before it can release those that it has (HF-30.4).
func isDrained(st *state.State, s *state.Session, parents []lockcmd.GrantID, declaration *lockcmd.Declaration) bool {
	if phase := st.Draining[s.Namespace]; phase != lockcmd.Draining {
		return phase == lockcmd.Revoking
	}
	for range st.LiveGrants(parents) {
		return false
	}
	if declaration != nil {
		if j := s.NS.Declarations.ByKey[state.JobKey{Principal: s.Principal, ID: declaration.ID}]; j != nil && len(j.Grants) > 0 {
			return false
		}
	}
	return s.Grants.Len == 0
}

// suspensionV0 is SuspensionOf. A freeze or a drain is independent of a deferral, and exempts every re-entry. The
// grace period suspends nothing; see InGraceV0.
func suspensionV0(st *state.State, c *RequestInfo) state.Suspension {
	s := c.Owner.Session
	_, freeze := st.FirstFreeze(s.Namespace, c.Named...)
	frozen, drained := freeze != nil, st.Draining[s.Namespace] == lockcmd.Draining && c.Owner.Grants.Len == 0
	for parent := range st.LiveGrants(c.Parents) {
		frozen, drained = frozen && !parent.Covers(c.Named), false
	}
	deferred := false
	if d := c.Declaration; d != nil {
		j := s.Job(d)
		drained = drained && (j == nil || len(j.Grants) == 0)
		deferred = c.admission == refused || c.admission == untested && !admitsRequest(s, c)
	}
	return state.SuspensionOfV0(frozen || drained || st.Draining[s.Namespace] == lockcmd.Revoking, deferred)
}
