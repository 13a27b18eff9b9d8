package modelcheck

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// The principals that open sessions.
const (
	mainPrincipal  = "token:p"
	otherPrincipal = "oidc:corp:q"
)

var (
	subjects   = []string{mainPrincipal, mainPrincipal, otherPrincipal, "token:*", "oidc:corp:*", "group:corp:a", "group:corp:b", "group:*"}
	groupLists = [][]string{nil, nil, nil, {"group:corp:a"}, {"group:corp:ab"}, {"group:corp:a", "group:corp:b"}, {policy.AdminGroup}}
	operators  = []string{"", "", "", policy.AdminPrincipal, mainPrincipal, otherPrincipal}
	actions    = [][]string{{"lock"}, {"lock"}, {"lock", "revoke"}, {"revoke"}, {"read"}}

	// permissivePolicy is in effect most of the time, so that queues and deadlocks can build up.
	permissivePolicy = policy.Document{Roles: []policy.Role{{Name: "all", Subjects: []string{mainPrincipal, otherPrincipal},
		Rules: []policy.Rule{{Actions: []string{"lock", "revoke"}, Namespace: "*"}}}}}
)

// administer changes the policy or the API tokens (HF-15.4).
func (g *generator) administer() lockcmd.Command {
	principal, groups, id := pick(g, operators), pick(g, groupLists), fmt.Sprint("t", g.IntN(5))
	switch n := g.IntN(100); {
	case n < 30:
		return &lockcmd.CreateToken{Principal: principal, Groups: groups, ID: id, Name: pick(g, []string{"p", "p", "q"}),
			Hash: [32]byte{byte(g.IntN(2))}, CreatedAt: g.now, ExpiresAt: g.now + pick(g, ttls)}
	case n < 45:
		return &lockcmd.RevokeToken{Principal: principal, Groups: groups, ID: id}
	}
	c := &lockcmd.SetPolicy{Principal: principal, Groups: groups, Policy: permissivePolicy}
	if g.chance(45) {
		c.Policy.Roles = g.roles()
	}
	if g.chance(45) {
		c.Policy.Quotas = g.quotas()
	}
	if g.chance(45) {
		c.Policy.Locks = g.lockPolicies()
	}
	if g.caching > 0 && g.chance(40) {
		c.Policy.Audit = []policy.AuditRule{{Namespace: pick(g, []string{"default", "other", "*"}), Prefix: pick(g, []string{"", "cold", pick(g, g.hot)})}}
	}
	if g.chance(25) {
		c.CheckRevision, c.ExpectedRevision = true, g.revision-min(g.revision, uint64(g.IntN(3)))
	}
	return c
}

func (g *generator) roles() (roles []policy.Role) {
	for i := range g.IntN(5) {
		role := policy.Role{Name: fmt.Sprint("r", i), Subjects: []string{pick(g, subjects), pick(g, subjects)}}
		for range 1 + g.IntN(3) {
			role.Rules = append(role.Rules, policy.Rule{Actions: pick(g, actions),
				Namespace: pick(g, []string{"default", "default", "other", "*"}),
				Prefix:    pick(g, []string{"", "cold", "cold/1", pick(g, g.hot), pick(g, g.hot)})})
		}
		if g.chance(10) {
			role.Rules = append(role.Rules, policy.Rule{Actions: []string{pick(g, []string{"admin", "operate", "audit"})}})
		}
		if g.chance(5) {
			role.Name = "r0" // invalid, except in the first role
		}
		roles = append(roles, role)
	}
	return roles
}

func (g *generator) quotas() (quotas []policy.Quota) {
	limits := []uint32{0, 0, 0, 1, 2, 4, 8, 16}
	for _, q := range []policy.Quota{{Namespace: "*"}, {Namespace: "default"}, {Principal: "*"}, {Principal: mainPrincipal}} {
		if g.chance(40) {
			q.MaxSessions, q.MaxGrants, q.MaxWaiters = 2*pick(g, limits), 2*pick(g, limits), pick(g, limits)
			quotas = append(quotas, q)
		}
	}
	return quotas
}
