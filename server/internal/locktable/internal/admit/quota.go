package admit

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// isLimited reports whether a quota or a share of memory applies to the tenant.
func isLimited(st *state.State, tn *state.Tenant) bool {
	return st.Globals.Capacity.Bytes > 0 || tn[lockcmd.NamespaceScope].Limited || tn[lockcmd.PrincipalScope].Limited
}

// firstExceeded returns the first limit that the additional usage would exceed, or zero.
func firstExceeded(a *state.Account, need lockcmd.Usage) lockcmd.QuotaLimit {
	for _, r := range [...]struct {
		resource   lockcmd.Resource
		used, need int64
		limit      uint64
	}{
		{lockcmd.ResourceSessions, a.Sessions, need.Sessions, uint64(a.Quota.MaxSessions)},
		{lockcmd.ResourceGrants, a.Grants, need.Grants, uint64(a.Quota.MaxGrants)},
		{lockcmd.ResourceWaiters, a.Waiters, need.Waiters, uint64(a.Quota.MaxWaiters)},
		{lockcmd.ResourceBytes, a.Bytes, need.Bytes, a.Quota.MaxBytes},
	} {
		if r.limit > 0 && r.need > 0 && uint64(r.used+r.need) > r.limit {
			return lockcmd.QuotaLimit{Scope: a.Scope, Resource: r.resource, Max: r.limit}
		}
	}
	return lockcmd.QuotaLimit{}
}

func overQuota(tn *state.Tenant, limit lockcmd.QuotaLimit) *Rejection {
	return &Rejection{Reason: lockcmd.QuotaExceeded, Namespace: tn[lockcmd.NamespaceScope].Name, Quota: limit}
}

// Quotas checks that the tenant may add to its usage. A resource that the command does not need may be over its
// limit (HF-16.1).
func Quotas(st *state.State, tn *state.Tenant, need lockcmd.Usage) *Rejection {
	for _, a := range tn {
		if limit := firstExceeded(a, need); limit.Resource != lockcmd.NoResource {
			return overQuota(tn, limit)
		}
	}
	return Share(st, tn, need.Bytes)
}

// OpenQuotas is Quotas for a command that opens a session. It also checks the limit of HF-12.
func OpenQuotas(st *state.State, namespace, principal string, need lockcmd.Usage) *Rejection {
	tn := st.EnsureTenant(namespace, principal)
	defer st.RemoveIfUnused(tn)
	if limit := effectiveLimits(st).SessionsPerPrincipal; tn[lockcmd.PrincipalScope].Sessions >= int64(limit) {
		return &Rejection{Reason: lockcmd.QuotaExceeded, Limit: limit}
	}
	return Quotas(st, &tn, need)
}

// ByteQuotas is Quotas for state that belongs to no session.
func ByteQuotas(st *state.State, namespace, principal string, need int64) *Rejection {
	tn := st.EnsureTenant(namespace, principal)
	defer st.RemoveIfUnused(tn)
	return Quotas(st, &tn, lockcmd.Usage{Bytes: need})
}

// AcquireUsage returns what the acquire needs for a new grant.
func AcquireUsage(c *lockcmd.Acquire, st *state.State, expanded []lockcmd.Claim) lockcmd.Usage {
	n := state.GrantBytes(c.Owner, c.Metadata, c.Listed()) + int64(state.DeclarationBytes(c.Declaration, st)) + state.ClaimBytes(expanded) +
		state.NumberedBytes(c.Claims)
	if c.MayLeaveTombstone() && !st.IsV0() {
		n += state.DelayedClaimSize * int64(len(expanded))
	}
	return lockcmd.Usage{Grants: 1, Bytes: n}
}

// effectiveLimits returns the configured limits, with the session and grant quotas reduced to 0
// while memory is full (HF-10.6).
func effectiveLimits(st *state.State) lockcmd.Limits {
	limits := st.Globals.Limits
	if st.Globals.MemoryFull {
		limits.GrantsPerSession, limits.SessionsPerPrincipal = 0, 0
	}
	return limits
}
