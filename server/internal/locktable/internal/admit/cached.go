package admit

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// auditSteps is the cost of comparing a name with the audit rules.
const auditSteps = policy.MaxAuditRules / 16

// mayCache reports whether a grant may be reused without the table seeing each use (HF-32.1). spec must have the
// defaults of the lock policies. Such a grant has no operator's deadline, because it continues no other grant.
func mayCache(st *state.State, c *lockcmd.Acquire, spec *GrantSpec) bool {
	o, s := spec.Owner, spec.Owner.Session
	if _, moving := st.Draining[s.Namespace]; moving || s.Implicit || o.Grants.Len > 0 || len(o.Requests) > 0 {
		return false
	}
	if c.Listed() > 0 || c.Declaration != nil || lockcmd.HasPermits(spec.Named) {
		return false
	}
	if spec.Lease > 0 || spec.MaxHold > 0 || spec.MayLeaveTombstone() {
		return false
	}
	st.Meter.Add(auditSteps * len(spec.Named))
	return !slices.ContainsFunc(spec.Named, func(c lockcmd.Claim) bool { return st.Admission.Policy.Audited(s.Namespace, c.Name) })
}

// checkListed rejects a request that lists a cached grant of another session. That session does not learn of the
// request, and could give the grant to a later use while the request still relies on an earlier one (HF-32.6).
// Resolving the parents has paid for the lookups.
func checkListed(st *state.State, s *state.Session, parents []lockcmd.GrantID) *Rejection {
	for _, id := range parents {
		if g := st.Grant(id); g != nil && g.WasCached() && g.Session() != s {
			return because(lockcmd.ForeignCachedGrant, lockcmd.NewCause(lockcmd.ListsCachedGrant, "", int64(id)))
		}
	}
	return nil
}
