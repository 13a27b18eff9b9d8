package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file moves the entries of one namespace between the policies of two clusters (HF-30.7).

// Extract returns the entries that apply to a namespace, with wildcards narrowed to it. It omits cluster
// actions and the quotas of principals, which belong to the cluster.
func (p *Policy) Extract(namespace string) (d Document) {
	for _, role := range p.document.Roles {
		var rules []Rule
		for _, r := range role.Rules {
			if matchesNamespace(r.Namespace, namespace) {
				rules = append(rules, Rule{r.Actions, namespace, r.Prefix})
			}
		}
		if rules != nil {
			d.Roles = append(d.Roles, Role{role.Name, role.Subjects, rules})
		}
	}
	if quota, ok := p.document.quotaFor(namespace); ok {
		d.Quotas = []Quota{quota}
	}
	for _, r := range p.document.Audit {
		if matchesNamespace(r.Namespace, namespace) {
			d.Audit = append(d.Audit, AuditRule{namespace, r.Prefix})
		}
	}
	for _, l := range p.document.Locks {
		if l.Namespace == namespace || l.Namespace == Wildcard && p.locks[namespace][l.Prefix] == nil {
			l.Namespace = namespace
			l.inherit(p.locks[Wildcard][l.Prefix])
			d.Locks = append(d.Locks, l)
		}
	}
	return d
}

// Within returns a copy with the entries that have an effect in a cluster that serves the given namespaces. It keeps
// wildcards, cluster actions and the quotas of principals, and omits the roles that lose their last rule.
func (d Document) Within(serves func(namespace string) bool) Document {
	return d.withoutAll(func(namespace string) bool { return namespace != "" && namespace != Wildcard && !serves(namespace) })
}

// quotaFor returns the namespace's own quota, or else the default narrowed to it.
func (d Document) quotaFor(namespace string) (quota Quota, ok bool) {
	for _, q := range d.Quotas {
		if q.Namespace == namespace || q.Namespace == Wildcard && !ok {
			quota, ok = q, true
		}
	}
	quota.Namespace = namespace
	return quota, ok
}

// Without returns a copy without the entries that name a namespace, and without the roles that lose their
// last rule.
func (d Document) Without(namespace string) Document {
	return d.withoutAll(func(named string) bool { return named == namespace })
}

func (d Document) withoutAll(matches func(namespace string) bool) Document {
	d = d.clone()
	var roles []Role
	for _, role := range d.Roles {
		hadRules := len(role.Rules) > 0
		role.Rules = slices.DeleteFunc(role.Rules, func(r Rule) bool { return matches(r.Namespace) })
		if len(role.Rules) > 0 || !hadRules {
			roles = append(roles, role)
		}
	}
	return Document{
		Roles:  roles,
		Quotas: slices.DeleteFunc(d.Quotas, func(q Quota) bool { return matches(q.Namespace) }),
		Audit:  slices.DeleteFunc(d.Audit, func(r AuditRule) bool { return matches(r.Namespace) }),
		Locks:  slices.DeleteFunc(d.Locks, func(l LockPolicy) bool { return matches(l.Namespace) }),
	}
}

// With returns a copy with the entries of from that name a namespace, so it changes nothing for any other
// namespace. It omits an entry that d already has as a wildcard: such a copy would outlive a later change
// to the wildcard. The result may exceed the limits of a document.
func (d Document) With(namespace string, from Document) Document {
	d = d.clone()
	for _, role := range from.Roles {
		d.addRole(namespace, role)
	}
	for _, quota := range from.Quotas {
		if current, _ := d.quotaFor(namespace); quota.Namespace == namespace && quota != current {
			d.Quotas = append(slices.DeleteFunc(d.Quotas, func(q Quota) bool { return q.Namespace == namespace }), quota)
		}
	}
	for _, r := range from.Audit {
		if r.Namespace == namespace && !slices.Contains(d.Audit, r) && !slices.Contains(d.Audit, AuditRule{Wildcard, r.Prefix}) {
			d.Audit = append(d.Audit, r)
		}
	}
	for _, l := range from.Locks {
		if l.Namespace != namespace || slices.Contains(d.Locks, l) {
			continue
		}
		d.Locks = slices.DeleteFunc(d.Locks, func(own LockPolicy) bool { return own.Namespace == namespace && own.Prefix == l.Prefix })
		if !slices.Contains(d.Locks, LockPolicy{Wildcard, l.Prefix, l.LockSettings}) {
			d.Locks = append(d.Locks, l)
		}
	}
	return d
}

func (d *Document) addRole(namespace string, from Role) {
	var role *Role
	for _, r := range from.Rules {
		if r.Namespace != namespace {
			continue
		}
		if role == nil {
			role = d.ensureRole(from.Name, from.Subjects)
		}
		if !slices.ContainsFunc(role.Rules, r.equal) && !slices.ContainsFunc(role.Rules, Rule{r.Actions, Wildcard, r.Prefix}.equal) {
			role.Rules = append(role.Rules, r)
		}
	}
}

// ensureRole returns a role with exactly these subjects, named NAME, or NAME-2, NAME-3 and so on if that
// role has other subjects. Merging the subjects instead would give each side the other's access.
func (d *Document) ensureRole(name string, subjects []string) *Role {
	for n, candidate := 2, name; ; n++ {
		i := slices.IndexFunc(d.Roles, func(r Role) bool { return r.Name == candidate })
		if i < 0 {
			d.Roles = append(d.Roles, Role{Name: candidate, Subjects: subjects})
			return &d.Roles[len(d.Roles)-1]
		}
		if d.Roles[i].SameSubjects(Role{Subjects: subjects}) {
			return &d.Roles[i]
		}
		candidate = fmt.Sprint(renamedPrefix(name), n)
	}
}

// SameSubjects reports whether two roles have the same subjects, in any order.
func (r Role) SameSubjects(other Role) bool {
	return slices.Equal(slices.Sorted(slices.Values(r.Subjects)), slices.Sorted(slices.Values(other.Subjects)))
}

func renamedPrefix(name string) string {
	const suffixBytes = 8
	return fmt.Sprintf("%.*s-", MaxRoleNameBytes-suffixBytes, name)
}

// MayBeRenamed reports whether r could be what a move has made of the role with the given name.
func (r Role) MayBeRenamed(name string) bool {
	suffix, ok := strings.CutPrefix(r.Name, renamedPrefix(name))
	n, err := strconv.Atoi(suffix)
	return ok && err == nil && n >= 2 &&
		!slices.ContainsFunc(r.Rules, func(rule Rule) bool { return rule.Namespace == "" || rule.Namespace == Wildcard })
}
