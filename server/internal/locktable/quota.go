package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// QuotaScope is the kind of tenant that a quota limits.
type QuotaScope uint8

// Quota scopes, in the order in which they are checked.
const (
	NamespaceScope QuotaScope = iota
	PrincipalScope

	scopeCount = 2
)

func (s QuotaScope) String() string { return [...]string{"namespace", "principal"}[s] }

// Resource is something that a quota limits.
type Resource uint8

// Resources, in the order in which they are checked. Usage defines them.
const (
	NoResource Resource = iota
	ResourceSessions
	ResourceGrants
	ResourceWaiters
	ResourceBytes
	ResourceMemory // a principal's share of the capacity, in bytes (HF-16.11)
)

func (r Resource) String() string {
	return [...]string{"", "sessions", "grants", "waiters", "bytes", "bytes of memory"}[r]
}

// QuotaLimit is one limit of a quota in the policy (HF-16.1), or a share of memory.
type QuotaLimit struct {
	Scope    QuotaScope
	Resource Resource
	Max      uint64
}

// isLimited reports whether a quota or a share of memory applies to the tenant.
func (t *Table) isLimited(tn *tenant) bool {
	return t.globals.capacity.Bytes > 0 || tn[NamespaceScope].limited || tn[PrincipalScope].limited
}

// checkQuotas rejects the command and returns false if the tenant may not add to its usage. A
// resource that the command does not need may be over its limit (HF-16.1).
func (t *Table) checkQuotas(tn *tenant, need Usage) bool {
	for _, a := range tn {
		if limit := a.firstExceeded(need); limit.Resource != NoResource {
			t.reject(QuotaExceeded)
			t.result.Namespace, t.result.Quota = tn[NamespaceScope].name, limit
			return false
		}
	}
	return t.checkShare(tn, need.Bytes)
}

// firstExceeded returns the first limit that the additional usage would exceed, or zero.
func (a *account) firstExceeded(need Usage) QuotaLimit {
	for _, r := range [...]struct {
		resource   Resource
		used, need int64
		limit      uint64
	}{
		{ResourceSessions, a.Sessions, need.Sessions, uint64(a.quota.MaxSessions)},
		{ResourceGrants, a.Grants, need.Grants, uint64(a.quota.MaxGrants)},
		{ResourceWaiters, a.Waiters, need.Waiters, uint64(a.quota.MaxWaiters)},
		{ResourceBytes, a.Bytes, need.Bytes, a.quota.MaxBytes},
	} {
		if r.limit > 0 && r.need > 0 && uint64(r.used+r.need) > r.limit {
			return QuotaLimit{a.scope, r.resource, r.limit}
		}
	}
	return QuotaLimit{}
}

// checkOpenQuotas is checkQuotas for a command that opens a session. It also checks the limit of HF-12.
func (t *Table) checkOpenQuotas(namespace, principal string, need Usage) bool {
	tn := t.ensureTenant(namespace, principal)
	defer t.removeIfUnused(tn)
	return t.checkSessionQuota(tn[PrincipalScope]) && t.checkQuotas(&tn, need)
}

// checkByteQuotas is checkQuotas for state that belongs to no session.
func (t *Table) checkByteQuotas(namespace, principal string, need int64) bool {
	tn := t.ensureTenant(namespace, principal)
	defer t.removeIfUnused(tn)
	return t.checkQuotas(&tn, Usage{Bytes: need})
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
	if a.scope == NamespaceScope {
		a.quota = p.NamespaceQuota(a.name)
	} else {
		a.quota = p.PrincipalQuota(a.name)
	}
	a.limited = a.quota != policy.Quota{}
}
