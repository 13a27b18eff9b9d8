package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// isLimited reports whether a quota or a share of memory applies to the tenant.
func (t *Table) isLimited(tn *tenant) bool {
	return t.globals.capacity.Bytes > 0 || tn[lockcmd.NamespaceScope].limited || tn[lockcmd.PrincipalScope].limited
}

// checkQuotas rejects the command and returns false if the tenant may not add to its usage. A
// resource that the command does not need may be over its limit (HF-16.1).
func (t *Table) checkQuotas(tn *tenant, need lockcmd.Usage) bool {
	for _, a := range tn {
		if limit := a.firstExceeded(need); limit.Resource != lockcmd.NoResource {
			t.reject(lockcmd.QuotaExceeded)
			t.result.Namespace, t.result.Quota = tn[lockcmd.NamespaceScope].name, limit
			return false
		}
	}
	return t.checkShare(tn, need.Bytes)
}

// firstExceeded returns the first limit that the additional usage would exceed, or zero.
func (a *account) firstExceeded(need lockcmd.Usage) lockcmd.QuotaLimit {
	for _, r := range [...]struct {
		resource   lockcmd.Resource
		used, need int64
		limit      uint64
	}{
		{lockcmd.ResourceSessions, a.Sessions, need.Sessions, uint64(a.quota.MaxSessions)},
		{lockcmd.ResourceGrants, a.Grants, need.Grants, uint64(a.quota.MaxGrants)},
		{lockcmd.ResourceWaiters, a.Waiters, need.Waiters, uint64(a.quota.MaxWaiters)},
		{lockcmd.ResourceBytes, a.Bytes, need.Bytes, a.quota.MaxBytes},
	} {
		if r.limit > 0 && r.need > 0 && uint64(r.used+r.need) > r.limit {
			return lockcmd.QuotaLimit{Scope: a.scope, Resource: r.resource, Max: r.limit}
		}
	}
	return lockcmd.QuotaLimit{}
}

// checkOpenQuotas is checkQuotas for a command that opens a session. It also checks the limit of HF-12.
func (t *Table) checkOpenQuotas(namespace, principal string, need lockcmd.Usage) bool {
	tn := t.ensureTenant(namespace, principal)
	defer t.removeIfUnused(tn)
	return t.checkSessionQuota(tn[lockcmd.PrincipalScope]) && t.checkQuotas(&tn, need)
}

// checkByteQuotas is checkQuotas for state that belongs to no session.
func (t *Table) checkByteQuotas(namespace, principal string, need int64) bool {
	tn := t.ensureTenant(namespace, principal)
	defer t.removeIfUnused(tn)
	return t.checkQuotas(&tn, lockcmd.Usage{Bytes: need})
}

// updateQuotas applies a new policy to the existing accounts. It ends nothing.
func (t *Table) updateQuotas() {
	p := t.admission.Policy
	t.hasByteQuota = slices.ContainsFunc(p.Document().Quotas, func(q policy.Quota) bool { return q.MaxBytes > 0 })
	for _, accounts := range t.accounts {
		for _, a := range accounts {
			a.setQuota(p)
		}
	}
}

func (a *account) setQuota(p *policy.Policy) {
	if a.scope == lockcmd.NamespaceScope {
		a.quota = p.NamespaceQuota(a.name)
	} else {
		a.quota = p.PrincipalQuota(a.name)
	}
	a.limited = a.quota != policy.Quota{}
}
