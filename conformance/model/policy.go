package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

type (
	// Policy has the roles and quotas (HF-15.1, HF-16.1). The model does not count bytes (HF-16.2),
	// and assumes that a policy is valid unless two roles have the same name.
	Policy struct {
		Roles  []Role
		Quotas []Quota
		Locks  []LockPolicy
		Audit  []AuditRule
	}
	AuditRule struct{ Namespace, Prefix string } // HF-17.1
	Role      struct {
		Name     string
		Subjects []string
		Rules    []Rule
	}
	Rule struct {
		Actions           []string
		Namespace, Prefix string
	}
	// Quota limits a tenant. Scope is "namespace" or "principal", and the keys of Max are
	// "sessions", "grants" and "waiters".
	Quota struct {
		Scope, Name string
		Max         map[string]uint32
	}
	// APIToken is a valid, expired or revoked API token (HF-15.4).
	APIToken struct {
		ID, Name, Hash, CreatedBy string
		CreatedAt, ExpiresAt      int64
	}
)

// rulesOf returns the rules of all roles that the sender of c has.
func (t *Table) rulesOf(c Command) (rules []Rule) {
	if c.Principal == "" || c.Principal == "system:admin" || slices.Contains(c.Groups, "system:admins") {
		return []Rule{{Actions: []string{"admin"}}}
	}
	for _, role := range t.Policy.Roles {
		for _, subject := range role.Subjects {
			for _, name := range append([]string{c.Principal}, c.Groups...) {
				if name == subject || strings.HasSuffix(subject, "*") && strings.HasPrefix(name, subject[:len(subject)-1]) {
					rules = append(rules, role.Rules...)
				}
			}
		}
	}
	return rules
}

// allows reports whether the sender of c may perform an action on a name, or on all names if it is
// empty.
func (t *Table) allows(c Command, action, namespace, name string) bool {
	return slices.ContainsFunc(t.rulesOf(c), func(r Rule) bool {
		return slices.Contains(r.Actions, "admin") || slices.Contains(r.Actions, action) &&
			(r.Namespace == "*" || r.Namespace == namespace) && (r.Prefix == "" || strings.HasPrefix(name+"/", r.Prefix+"/"))
	})
}

// deniedName returns the first of the names on which the action is not allowed, or "".
func (t *Table) deniedName(c Command, action, namespace string, claims []Claim) string {
	return find(claims, func(n Claim) bool { return !t.allows(c, action, namespace, n.Name) }).Name
}

func (t *Table) mayUseNamespace(c Command) bool {
	return slices.ContainsFunc(t.rulesOf(c), func(r Rule) bool { return t.allows(c, "lock", c.Namespace, r.Prefix) })
}

// mayRevoke authorizes a revocation. The target is g or s, and both are nil if it is missing (HF-15.2).
func (t *Table) mayRevoke(c Command, s *Session, g *Grant) bool {
	switch {
	case g != nil:
		return t.deniedName(c, "revoke", g.Session.Namespace, g.Explicit) == ""
	case s != nil:
		return t.allows(c, "revoke", s.Namespace, "")
	}
	return t.allows(c, "revoke", c.Namespace, "")
}

func denied(name string) Result {
	return Result{Outcome: "REJECTED", Rejection: "ACCESS_DENIED", Name: name}
}

// administer changes the policy or the tokens (HF-15.4).
func (t *Table) administer(c Command) Result {
	switch {
	case !t.allows(c, "admin", "", ""):
		return denied("")
	case c.Kind == "CreateToken":
		return t.createToken(c.Token)
	case c.Kind == "RevokeToken":
		return t.revokeToken(c.Token.ID)
	}
	result := t.setPolicy(c)
	result.Revision = t.Revision
	return result
}

func (t *Table) setPolicy(c Command) Result {
	same, names := fmt.Sprint(c.Policy) == fmt.Sprint(t.Policy), map[string]bool{}
	for _, role := range c.Policy.Roles {
		names[role.Name] = true
	}
	switch {
	case c.CheckRevision && c.Revision != t.Revision && !(same && c.Revision+1 == t.Revision):
		return rejected("REVISION_MISMATCH")
	case len(names) < len(c.Policy.Roles):
		return rejected("INVALID_POLICY")
	case !same:
		t.Policy = c.Policy
		t.Revision++
	}
	for _, r := range sorted(t.Queue, byArrival) { // HF-15.3
		claims := r.Command.Claims
		if r.Converts != nil {
			claims = []Claim{{Name: r.ConvertedName()}}
		}
		if t.deniedName(r.Command, "lock", r.Session.Namespace, claims) != "" {
			t.decide(r, Result{Outcome: "REVOKED"})
		}
	}
	t.resize()
	return Result{Outcome: "DONE"}
}

func (t *Table) knownToken(id string) APIToken {
	return find(slices.Concat(t.Tokens, t.Revoked), func(k APIToken) bool { return k.ID == id })
}

func (t *Table) createToken(token APIToken) Result {
	if old := t.knownToken(token.ID); old.ID != "" {
		if old.Name != token.Name || old.Hash != token.Hash {
			return rejected("TOKEN_EXISTS")
		}
		return Result{Outcome: "DONE"}
	}
	const week = 7 * 24 * 60 * 60 * 1000
	full := len(t.Tokens) >= t.tuning.Tokens
	for i, k := range sorted(t.Tokens, func(a, b APIToken) int { return cmp.Compare(a.ExpiresAt, b.ExpiresAt) }) {
		if i < 2 && (k.ExpiresAt+week <= token.CreatedAt || full && k.ExpiresAt <= token.CreatedAt) {
			t.Tokens = drop(t.Tokens, k)
		}
	}
	if len(t.Tokens) >= t.tuning.Tokens {
		return Result{Outcome: "REJECTED", Rejection: "TOO_MANY_TOKENS", Limit: uint32(t.tuning.Tokens)}
	}
	t.Tokens = sorted(append(t.Tokens, token), func(a, b APIToken) int { return strings.Compare(a.ID, b.ID) })
	return Result{Outcome: "DONE"}
}

func (t *Table) revokeToken(id string) Result {
	token := t.knownToken(id)
	if token.ID == "" {
		return rejected("TOKEN_NOT_FOUND")
	}
	if slices.Contains(t.Tokens, token) {
		t.Tokens, t.Revoked = drop(t.Tokens, token), append(t.Revoked, token)
		t.Revoked = t.Revoked[max(0, len(t.Revoked)-t.tuning.Tokens):]
	}
	return Result{Outcome: "DONE"}
}

// overQuota returns a rejection if the namespace or principal of s may not have one more of each
// resource (HF-16.1).
func (t *Table) overQuota(s *Session, resources ...string) (rejection Result, over bool) {
	for _, scope := range []string{"namespace", "principal"} {
		quota := find(t.Policy.Quotas, func(q Quota) bool { return q.Scope == scope && q.Name == s.tenant(scope) })
		if quota.Name == "" {
			quota = find(t.Policy.Quotas, func(q Quota) bool { return q.Scope == scope && q.Name == "*" })
		}
		foreign := func(o *Session) bool { return o.tenant(scope) != s.tenant(scope) }
		for _, resource := range resources {
			if limit := quota.Max[resource]; limit > 0 && t.used(resource, foreign) >= int(limit) {
				return Result{Outcome: "REJECTED", Rejection: "QUOTA_EXCEEDED", Quota: fmt.Sprintf("%d %s per %s", limit, resource, scope)}, true
			}
		}
	}
	return Result{}, false
}

func (s *Session) tenant(scope string) string {
	if scope == "namespace" {
		return s.Namespace
	}
	return s.Principal
}

// used counts a resource in the sessions that are not foreign.
func (t *Table) used(resource string, foreign func(*Session) bool) int {
	switch resource {
	case "sessions":
		return len(without(t.Sessions, func(s *Session) bool { return foreign(s) || s.Ended != "" }))
	case "waiters":
		return len(without(t.Queue, func(r *Request) bool { return foreign(r.Session) }))
	}
	return len(without(t.Grants, func(g *Grant) bool { return foreign(g.Session) })) +
		len(without(t.Tombstones, func(g *Tombstone) bool { return g.Quota == nil || foreign(g.Quota) })) +
		len(without(t.Queue, func(r *Request) bool { return foreign(r.Session) || r.Converts != nil }))
}
