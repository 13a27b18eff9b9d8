package modelcheck

import (
	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// policyToModel converts the parts of a policy that the model implements.
func policyToModel(d policy.Document) (m model.Policy) {
	for _, r := range d.Roles {
		role := model.Role{Name: r.Name, Subjects: r.Subjects}
		for _, rule := range r.Rules {
			role.Rules = append(role.Rules, model.Rule(rule))
		}
		m.Roles = append(m.Roles, role)
	}
	for _, q := range d.Quotas {
		quota := model.Quota{Scope: "namespace", Name: q.Namespace,
			Max: map[string]uint32{"sessions": q.MaxSessions, "grants": q.MaxGrants, "waiters": q.MaxWaiters}}
		if q.Principal != "" {
			quota.Scope, quota.Name = "principal", q.Principal
		}
		m.Quotas = append(m.Quotas, quota)
	}
	for _, l := range d.Locks {
		m.Locks = append(m.Locks, model.LockPolicy{Namespace: l.Namespace, Prefix: l.Prefix, LockSettings: model.LockSettings(l.LockSettings)})
	}
	for _, a := range d.Audit {
		m.Audit = append(m.Audit, model.AuditRule(a))
	}
	return m
}

func quotasFromModel(quotas []model.Quota) (out []policy.Quota) {
	for _, q := range quotas {
		quota := policy.Quota{Namespace: q.Name, MaxSessions: q.Max["sessions"], MaxGrants: q.Max["grants"], MaxWaiters: q.Max["waiters"]}
		if q.Scope == "principal" {
			quota.Namespace, quota.Principal = "", q.Name
		}
		out = append(out, quota)
	}
	return out
}
