package policy

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

// Access is what one caller may do under one policy (HF-15.1). It is immutable and safe for
// concurrent use. The zero value allows nothing. The Allows methods do not allocate.
type Access struct {
	roles  []*role  // in document order
	inline [3]*role // backs roles for most callers, which saves an allocation
}

var adminAccess = &Access{roles: []*role{
	compileRole(Role{Name: AdminGroup, Rules: []Rule{{Actions: []string{"admin"}}}}, 0),
}}

// Allows reports whether the action is allowed on a lock, and therefore on all names below it. The
// empty name stands for the whole namespace. A cluster action ignores the namespace and name.
func (a *Access) Allows(action Action, namespace, name string) bool {
	return a.AllowedBy(action, namespace, name) != ""
}

// AllowedBy is like Allows, but returns the name of the first role that allows the action, or "".
// The role of the built-in administrators is named like AdminGroup.
func (a *Access) AllowedBy(action Action, namespace, name string) string {
	for _, role := range a.roles {
		if role.everywhere.has(action) {
			return role.source.Name
		}
		for i := range role.rules {
			if r := &role.rules[i]; r.appliesTo(action, namespace) && lockname.InSubtree(name, r.prefix) {
				return role.source.Name
			}
		}
	}
	return ""
}

// AllowsAny reports whether the action is allowed on at least one name in the subtree of prefix.
// The empty prefix stands for the whole namespace.
func (a *Access) AllowsAny(action Action, namespace, prefix string) bool {
	for _, role := range a.roles {
		for i := range role.rules {
			if r := &role.rules[i]; r.appliesTo(action, namespace) && lockname.InSubtree(r.prefix, prefix) {
				return true
			}
		}
	}
	return a.Allows(action, namespace, prefix)
}

// AllowsCluster reports whether a cluster action is allowed.
func (a *Access) AllowsCluster(action Action) bool {
	return slices.ContainsFunc(a.roles, func(r *role) bool { return r.everywhere.has(action) })
}

// Prefixes returns the sorted roots of the disjoint subtrees of a namespace on which the action is
// allowed. For access to the whole namespace, that is the empty prefix alone.
func (a *Access) Prefixes(action Action, namespace string) []string {
	if a.Allows(action, namespace, "") {
		return []string{""}
	}
	var all, roots []string
	for _, role := range a.roles {
		for i := range role.rules {
			if r := &role.rules[i]; r.appliesTo(action, namespace) {
				all = append(all, r.prefix)
			}
		}
	}
	slices.Sort(all) // ancestors sort before their descendants
	for _, prefix := range all {
		if !slices.ContainsFunc(roots, func(root string) bool { return lockname.InSubtree(prefix, root) }) {
			roots = append(roots, prefix)
		}
	}
	return roots
}

// Roles returns the caller's roles in document order. It omits their subjects, which would reveal
// other principals. The caller must not modify the rules.
func (a *Access) Roles() []Role {
	var roles []Role
	for _, r := range a.roles {
		roles = append(roles, Role{Name: r.source.Name, Rules: r.source.Rules})
	}
	return roles
}

func (r *rule) appliesTo(action Action, namespace string) bool {
	return r.actions.has(action) && matchesNamespace(r.namespace, namespace)
}
