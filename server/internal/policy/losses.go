package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Losses describes what replacing d with next takes away: the roles, quotas, audit rules and lock policies
// that next lacks, and the subjects and actions that a remaining role loses. A changed limit is not a loss.
func (d Document) Losses(next Document) (losses []string) {
	for _, old := range d.Roles {
		if i := slices.IndexFunc(next.Roles, func(r Role) bool { return r.Name == old.Name }); i >= 0 {
			losses = append(losses, old.losses(next.Roles[i])...)
		} else {
			losses = append(losses, fmt.Sprintf("role %s, of %s", old.Name, cmp.Or(strings.Join(old.Subjects, ", "), "nobody")))
		}
	}
	for _, old := range d.Quotas {
		if !slices.ContainsFunc(next.Quotas, old.SameScope) {
			losses = append(losses, "the quota of "+old.Scope())
		}
	}
	for _, old := range d.Audit {
		if !slices.Contains(next.Audit, old) {
			losses = append(losses, "the audit rule for "+describeLocks(old.Namespace, old.Prefix))
		}
	}
	for _, old := range d.Locks {
		if !slices.ContainsFunc(next.Locks, func(l LockPolicy) bool { return l.Namespace == old.Namespace && l.Prefix == old.Prefix }) {
			losses = append(losses, "the lock policy for "+describeLocks(old.Namespace, old.Prefix))
		}
	}
	return losses
}

// Differences describes how d deviates from wanted, or returns nil if both have the same effect under the same names.
func (d Document) Differences(wanted Document) (differences []string) {
	for _, extra := range d.Losses(wanted) {
		differences = append(differences, "still has "+extra)
	}
	for _, missing := range wanted.Losses(d) {
		differences = append(differences, "lacks "+missing)
	}
	for _, q := range d.Quotas {
		if i := slices.IndexFunc(wanted.Quotas, q.SameScope); i >= 0 && wanted.Quotas[i] != q {
			differences = append(differences, "has other limits in the quota of "+q.Scope())
		}
	}
	for _, l := range d.Locks {
		if slices.ContainsFunc(wanted.Locks, func(w LockPolicy) bool { return w.Namespace == l.Namespace && w.Prefix == l.Prefix && w != l }) {
			differences = append(differences, "has other settings in the lock policy for "+describeLocks(l.Namespace, l.Prefix))
		}
	}
	return differences
}

func (r Role) losses(next Role) (losses []string) {
	for _, subject := range r.Subjects {
		if !slices.Contains(next.Subjects, subject) {
			losses = append(losses, fmt.Sprintf("the subject %s of role %s", subject, r.Name))
		}
	}
	access := &Access{roles: []*role{compileRole(next, 0)}}
	for _, rule := range r.Rules {
		for _, name := range rule.Actions {
			switch action, _ := ParseAction(name); {
			case access.Allows(action, rule.Namespace, rule.Prefix):
			case action.IsCluster():
				losses = append(losses, fmt.Sprintf("the %s action of role %s", name, r.Name))
			default:
				losses = append(losses, fmt.Sprintf("the %s action of role %s on %s", name, r.Name, describeLocks(rule.Namespace, rule.Prefix)))
			}
		}
	}
	return losses
}

// SameScope reports whether two quotas limit the same namespace or principal.
func (q Quota) SameScope(other Quota) bool {
	return q.Namespace == other.Namespace && q.Principal == other.Principal
}

// Scope returns "namespace NAME" or "principal NAME".
func (q Quota) Scope() string {
	field, value := q.target()
	return field + " " + value
}

func describeLocks(namespace, prefix string) string {
	return cmp.Or(prefix, "all locks") + " in namespace " + namespace
}
