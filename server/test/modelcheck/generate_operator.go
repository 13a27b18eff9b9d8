package modelcheck

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// controls is the generator's state for the commands of HF-28.
type controls struct {
	percent int               // of all commands
	freezes []*lockcmd.Freeze // not yet thawed
}

// control generates an operator's command. It may return nil.
func (g *generator) control() lockcmd.Command {
	principal, reason := pick(g, operators), pick(g, []string{"deploy", "repairs"})
	switch n := g.IntN(100); {
	case n < 25:
		c := &lockcmd.Freeze{Principal: principal, Namespace: pick(g, []string{"default", "default", "other"}), Reason: reason,
			Prefix: pick(g, []string{"", "cold", g.scriptLockName(0), pick(g, g.hot), pick(g, g.hot)})}
		g.controls.freezes = append(g.controls.freezes, c)
		return c
	case n < 70 && len(g.controls.freezes) > 0:
		c := g.controls.freezes[0]
		g.controls.freezes = g.controls.freezes[1:]
		return &lockcmd.Thaw{Principal: principal, Namespace: c.Namespace, Prefix: c.Prefix}
	case len(g.grants) == 0:
		return nil
	case n < 85:
		grant := pick(g, g.grants)
		return &lockcmd.RequestRelease{Principal: principal, Grant: grant.id, Session: grant.client.id,
			Namespace: g.expectedNamespace(grant.client), Reason: reason, RevokeAfter: pick(g, leases)}
	}
	grant := pick(g, g.grants)
	g.enqueue(&lockcmd.ClearTombstone{Principal: principal, Grant: grant.id, Namespace: grant.client.namespace,
		Name: pick(g, []string{grant.names[0], pick(g, g.hot)})})
	return &lockcmd.RevokeGrant{Grant: grant.id}
}

// lockPolicies returns valid policies: no minimum exceeds any maximum.
func (g *generator) lockPolicies() (locks []policy.LockPolicy) {
	sometimes := func(values ...int64) int64 { return pick(g, append(values, 0, 0, 0, 0)) }
	for _, namespace := range []string{"*", "default"} {
		for _, prefix := range append([]string{""}, g.hot...) {
			s := policy.LockSettings{MinTTL: sometimes(300, 2_000), MaxTTL: sometimes(2_000, 5_000), MinHold: sometimes(50, 200),
				MaxHold: sometimes(200, 1_500), LockDelay: sometimes(50, 500), MaxWaiters: uint32(sometimes(1, 3)), Permits: uint32(sometimes(3))}
			s.Rank, s.Ordering = uint32(g.IntN(4)), pick(g, []string{"", "off", "warn", "enforce", "enforce"})
			if g.chance(30) && s != (policy.LockSettings{}) {
				locks = append(locks, policy.LockPolicy{Namespace: namespace, Prefix: prefix, LockSettings: s})
			}
		}
	}
	return locks
}
