package activity

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/input/search"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Targets returns everything that the action applied to, except locks. It is derived when a record is read, so it
// also covers the records of earlier versions.
func (r *Record) Targets() (targets []string) {
	if r.Target != "" {
		targets = append(targets, r.Target)
	}
	var details struct {
		policyChange
		Policy policyChange `json:"policy"`
		Name   string       `json:"name"`
	}
	if json.Unmarshal(r.Details, &details) != nil { // there are none, or they are those of another action
		return targets
	}
	switch r.Action {
	case "token.create":
		return append(targets, "token:"+details.Name)
	case "policy.set":
		return append(targets, details.entries()...)
	case "namespace.place":
		return append(targets, details.Policy.entries()...)
	}
	return targets
}

// Concerns reports whether text occurs in a target or a lock name, in any case.
func (r *Record) Concerns(text string) bool {
	contains := search.Matcher(text)
	return slices.ContainsFunc(r.Locks, func(l Lock) bool { return contains(l.Name) }) || slices.ContainsFunc(r.Targets(), contains)
}

// entries names each entry that was added, modified or removed.
func (c policyChange) entries() (names []string) {
	locks := func(namespace, prefix string) string { return strings.TrimSuffix(namespace+":"+prefix, ":") }
	for _, d := range []policy.Document{c.Added, c.Removed} {
		for _, role := range d.Roles {
			names = append(names, "role "+role.Name)
		}
		for _, quota := range d.Quotas {
			if quota.Namespace != "" {
				names = append(names, "quota of namespace "+quota.Namespace)
			} else {
				names = append(names, "quota of principal "+quota.Principal)
			}
		}
		for _, rule := range d.Audit {
			names = append(names, "audit rule "+locks(rule.Namespace, rule.Prefix))
		}
		for _, l := range d.Locks {
			names = append(names, "lock policy "+locks(l.Namespace, l.Prefix))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
