// Package admit decides whether a command may run, and on what terms: access, quotas, lock policies, the lock order,
// declarations, suspensions and operator deadlines. A check returns a [Rejection], or nil if it passes. It changes no
// entity. Start with [Acquire].
package admit

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Rejection is why a command may not run. A check returns nil if it may. The fields are those of lockcmd.Result.
type Rejection struct {
	Reason          lockcmd.Rejection
	Cause           *lockcmd.Cause
	Namespace, Name string
	Limit           uint32
	Quota           lockcmd.QuotaLimit
}

// because returns a rejection that has a cause.
func because(reason lockcmd.Rejection, cause *lockcmd.Cause) *Rejection {
	return &Rejection{Reason: reason, Cause: cause}
}

// Acquire checks a new acquire that is no re-entry, in the order of HF-4.3. spec must have the owner, the claims,
// their locks and the arrival. Acquire fills in the rest, and adds the lock orders that it observes to orders.
func Acquire(st *state.State, c *lockcmd.Acquire, spec *GrantSpec, orders *[]lockcmd.LockOrder) *Rejection {
	s := spec.Owner.Session
	if limit := effectiveLimits(st).GrantsPerSession; s.Grants.Len+uint32(s.QueuedAcquires) >= limit {
		return &Rejection{Reason: lockcmd.QuotaExceeded, Limit: limit}
	}
	if isLimited(st, &s.Tenant) {
		if no := Quotas(st, &s.Tenant, AcquireUsage(c, st, spec.Expanded)); no != nil {
			return no
		}
	}
	spec.GrantOptions, spec.Nesting = c.GrantOptions.Clone(), resolveNesting(st, s, c)
	if no := checkListed(st, s, spec.Parents); no != nil {
		return no
	}
	if st.Admission.Policy.HasLockPolicies() {
		if no := applyLockPolicies(st, s, spec.Named, &spec.GrantOptions); no != nil {
			return no
		}
	}
	spec.Inherited = InheritedDeadline(st, spec)
	spec.Cached = c.Cached && mayCache(st, c, spec)
	if c.WaitLimit > 0 {
		if no := checkEnclosing(st, spec.Nesting, spec.Expanded); no != nil {
			return no
		}
	}
	return checkPrevention(st, spec, c.WaitLimit, orders)
}

// Upgrade checks an upgrade against its enclosing grants, the lock order and the declaration of its grant, which
// it passes on to r. changed are the claims that the upgrade must wait for.
func Upgrade(st *state.State, r *state.Request, changed []lockcmd.Claim, wait lockcmd.Millis, orders *[]lockcmd.LockOrder) *Rejection {
	if no := checkListed(st, r.Session, r.Parents); no != nil {
		return no
	}
	if wait > 0 {
		if no := checkEnclosing(st, r.Nesting, changed); no != nil {
			return no
		}
		if no := checkRanks(st, r.Owner, r.Parents, r.Named, orders); no != nil {
			return no
		}
	}
	r.Declaration = r.Grant.Declaration
	if r.Declaration == nil {
		return nil
	}
	return checkDeclared(st, r.Session, r.Declaration, lockcmd.ExpandClaims(nil, r.Named))
}

// Renewal checks that the grant may have the new durations and metadata.
func Renewal(st *state.State, g *state.Grant, c *lockcmd.Renew) *Rejection {
	if no := Lock(st, &c.Caller, g.Session().Namespace, ClaimsToAuthorize(g, c)); no != nil {
		return no
	}
	if no := Durations(st, g, c.Lease, c.MinHold); no != nil || c.MinHold == 0 && !c.SetMetadata {
		return no
	}
	var need lockcmd.Usage
	if c.MinHold > 0 {
		need.Bytes = g.MissingReservation()
	}
	if c.SetMetadata {
		need.Bytes += int64(len(c.Metadata) - len(g.Metadata))
	}
	return Quotas(st, &g.Session().Tenant, need)
}

// Wait checks that an enqueued request may wait: that it is within the limits of its queues (HF-12), its
// principal's share of the namespace's wait queue (HF-12.2), the limit on declared waiters, and the quotas.
func Wait(st *state.State, r *state.Request) *Rejection {
	for i := range r.Entries {
		l := r.Entries[i].Lock
		if limit := queueLimit(st, r, l.Name); uint32(l.Queued-1) >= limit {
			return &Rejection{Reason: lockcmd.QueueFull, Name: l.Name, Limit: limit}
		}
	}
	if limit := st.Tuning.QueueSize; limit > 0 && !st.IsV0() && r.Size() > r.NS.QueueSize.Available(r.Session.Principal, limit) {
		return &Rejection{Reason: lockcmd.QueueTooLarge}
	}
	if no := checkDeclaredWait(st, r); no != nil {
		return no
	}
	return Quotas(st, &r.Session.Tenant, lockcmd.Usage{Waiters: 1, Bytes: r.Bytes()})
}

// GrantSpec holds the terms of a new grant. Its options and parents are stored without copying.
type GrantSpec struct {
	lockcmd.GrantOptions
	state.Nesting
	Owner    *state.Owner
	Named    []lockcmd.Claim
	Expanded []lockcmd.Claim
	Locks    []*state.Lock // parallel to expanded; nil where the lock does not exist yet
	Arrival  lockcmd.Index

	Inherited state.OperatorDeadline
	Cached    bool // the grant is marked if it is made on arrival (HF-32.1)
}

// resolveNesting returns the valid parents of an acquire.
func resolveNesting(st *state.State, s *state.Session, c *lockcmd.Acquire) state.Nesting {
	entered := resolveParents(st, s, c.Owner, c.Parents)
	return state.Nesting{Parents: state.Union(entered, resolveParents(st, s, c.Owner, c.Enclosing)), Entered: entered}
}

// resolveParents returns the listed grants that can be parents of a request, in ascending order.
func resolveParents(st *state.State, s *state.Session, ownerKey string, refs []lockcmd.GrantRef) []lockcmd.GrantID {
	var parents []lockcmd.GrantID
	for _, ref := range refs {
		if ref.Session == 0 {
			ref.Session = s.ID
		}
		st.Meter.Add(state.LookupSteps)
		g := st.Grant(ref.Grant)
		switch {
		case g == nil || g.IsEnding() || g.Session().ID != ref.Session:
		case g.Session().Principal != s.Principal || g.Session().NS != s.NS:
		case g.Session() == s && g.Owner.Key == ownerKey:
		default:
			parents = append(parents, g.ID)
		}
	}
	slices.Sort(parents)
	return slices.Compact(parents)
}

// ConversionNesting returns the parents of g and the listed grants. Of the latter, an upgrade enters
// only those that have entered g.
func ConversionNesting(st *state.State, g *state.Grant, refs []lockcmd.GrantRef) state.Nesting {
	listed := resolveParents(st, g.Session(), g.Owner.Key, refs)
	children := slices.DeleteFunc(slices.Clone(listed), func(id lockcmd.GrantID) bool { return !st.Grant(id).Enters(g.ID) })
	if st.IsV0() {
		listed = children
	}
	return state.Nesting{Parents: state.Union(g.Parents, listed), Entered: state.Union(g.Entered, children)}
}

// conflictingEnclosing returns the oldest live parent that is not entered and conflicts with one of the
// expanded claims, and the last such claim. It returns nil if there is none.
func conflictingEnclosing(st *state.State, n state.Nesting, claims []lockcmd.Claim) (*state.Grant, lockcmd.Claim) {
	if len(n.Entered) == len(n.Parents) {
		return nil, lockcmd.Claim{}
	}
	for g := range st.LiveGrants(n.Parents) {
		if n.Enters(g.ID) {
			continue
		}
		for _, c := range slices.Backward(claims) {
			if !c.Mode.Compatible(g.ModeOn(c.Name)) {
				return g, c
			}
		}
	}
	return nil, lockcmd.Claim{}
}

// checkEnclosing checks that the expanded claims would not wait for an enclosing grant (HF-5.5).
func checkEnclosing(st *state.State, n state.Nesting, claims []lockcmd.Claim) *Rejection {
	g, claim := conflictingEnclosing(st, n, claims)
	if g == nil {
		return nil
	}
	named := g.NamedClaims(nil)
	at := slices.IndexFunc(named, func(c lockcmd.Claim) bool { return lockname.InSubtree(c.Name, claim.Name) })
	return because(lockcmd.SelfDeadlock, lockcmd.NewCause(lockcmd.WaitsForEnclosing, named[at].Name, int64(g.ID)))
}
