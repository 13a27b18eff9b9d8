package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

// Built-in subjects that are allowed every action, whatever the policy says (HF-15.1).
const (
	AdminPrincipal = "system:admin"
	AdminGroup     = "system:admins"
)

// Policy is a validated and indexed Document. It is immutable and safe for concurrent use. The zero
// value is the policy of a new cluster, which has no roles, quotas or audit rules.
type Policy struct {
	document        Document
	exact           map[string][]*role // by subject
	patterns        map[string][]*role // by the part of the subject before the wildcard
	namespaceQuotas map[string]Quota
	principalQuotas map[string]Quota
	locks           map[string]map[string]*LockSettings // by namespace and prefix
	maxHoldBelow    map[[2]string]int64                 // by namespace and ancestor of a prefix
}

// role is a compiled Role.
type role struct {
	source     Role
	position   int       // in the document
	everywhere actionSet // cluster actions, and the lock actions that Admin implies
	rules      []rule
}

// rule is a compiled Rule with lock actions.
type rule struct {
	actions           actionSet
	namespace, prefix string
}

// Compile validates a document and returns its policy, which shares no memory with the document.
// The error is an *Error.
func Compile(document Document) (*Policy, error) {
	if err := document.validate(); err != nil {
		return nil, err
	}
	p := &Policy{
		document: document.clone(),
		exact:    map[string][]*role{}, patterns: map[string][]*role{},
		namespaceQuotas: map[string]Quota{}, principalQuotas: map[string]Quota{},
	}
	for i, source := range p.document.Roles {
		r := compileRole(source, i)
		for _, subject := range source.Subjects {
			if stem, ok := strings.CutSuffix(subject, Wildcard); ok {
				p.patterns[stem] = append(p.patterns[stem], r)
			} else {
				p.exact[subject] = append(p.exact[subject], r)
			}
		}
	}
	for _, quota := range p.document.Quotas {
		quota.Burst = cmp.Or(quota.Burst, quota.Rate)
		if quota.Namespace != "" {
			p.namespaceQuotas[quota.Namespace] = quota
		} else {
			p.principalQuotas[quota.Principal] = quota
		}
	}
	if err := p.compileLocks(); err != nil {
		return nil, err
	}
	return p, nil
}

func compileRole(source Role, position int) *role {
	r := &role{source: source, position: position}
	for _, from := range source.Rules {
		var actions actionSet
		for _, name := range from.Actions {
			action, _ := ParseAction(name)
			actions |= action.implied()
		}
		if from.Namespace == "" {
			r.everywhere |= actions
		} else {
			r.rules = append(r.rules, rule{actions, from.Namespace, from.Prefix})
		}
	}
	return r
}

// Document returns the source of the policy. The caller must not modify its slices.
func (p *Policy) Document() Document { return p.document }

// For returns the access of a principal that belongs to the given groups. The empty principal, which
// exists only while authentication is disabled, is allowed everything.
//
// Its cost depends on the number of matching roles, not on the size of the policy.
func (p *Policy) For(principal string, groups []string) *Access {
	if principal == "" || principal == AdminPrincipal || slices.Contains(groups, AdminGroup) {
		return adminAccess
	}
	a := &Access{}
	a.roles = p.appendRoles(a.inline[:0], principal)
	for _, group := range groups {
		a.roles = p.appendRoles(a.roles, group)
	}
	slices.SortFunc(a.roles, func(x, y *role) int { return x.position - y.position })
	a.roles = slices.Compact(a.roles)
	return a
}

// appendRoles appends the roles that have a subject matching a principal or group.
func (p *Policy) appendRoles(roles []*role, name string) []*role {
	roles = append(roles, p.exact[name]...)
	if len(p.patterns) == 0 {
		return roles
	}
	for i := range len(name) {
		if isSeparator(name[i]) {
			roles = append(roles, p.patterns[name[:i+1]]...)
		}
	}
	return roles
}

// RelevantGroups returns the groups that affect For, in their original order. Commands carry only
// these, because an identity provider may report hundreds. The result may be groups itself.
func (p *Policy) RelevantGroups(groups []string) []string {
	irrelevant := func(group string) bool {
		var buf [4]*role
		return group != AdminGroup && len(p.appendRoles(buf[:0], group)) == 0
	}
	if !slices.ContainsFunc(groups, irrelevant) {
		return groups
	}
	var relevant []string
	for _, group := range groups {
		if !irrelevant(group) {
			relevant = append(relevant, group)
		}
	}
	return relevant
}

// NamespaceQuota returns the namespace's own quota, or else the default for namespaces, or else the
// zero Quota, which is unlimited. Burst is set whenever Rate is.
func (p *Policy) NamespaceQuota(namespace string) Quota { return quotaOf(p.namespaceQuotas, namespace) }

// PrincipalQuota is like NamespaceQuota for a principal. The default also applies to the empty
// principal and to administrators.
func (p *Policy) PrincipalQuota(principal string) Quota { return quotaOf(p.principalQuotas, principal) }

func quotaOf(quotas map[string]Quota, name string) Quota {
	if quota, ok := quotas[name]; ok {
		return quota
	}
	return quotas[Wildcard]
}

// Audited reports whether an audit rule selects the lock. A rule also selects the ancestors of its
// prefix, since locking one locks the whole subtree. The empty name is selected only by rules for the
// whole namespace.
func (p *Policy) Audited(namespace, name string) bool {
	for _, r := range p.document.Audit {
		if matchesNamespace(r.Namespace, namespace) &&
			(lockname.InSubtree(name, r.Prefix) || name != "" && lockname.InSubtree(r.Prefix, name)) {
			return true
		}
	}
	return false
}

func matchesNamespace(pattern, namespace string) bool {
	return pattern == namespace || pattern == Wildcard
}
