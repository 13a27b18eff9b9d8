package modelcheck

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// randomClaim returns a claim on name, which is for permits in g.permits percent of the cases. The size
// of the semaphore is occasionally different or left to the policy (HF-27.2).
func (g *generator) randomClaim(name string) lockcmd.Claim {
	if !g.chance(g.permits) {
		return lockcmd.Claim{Name: name, Mode: pick(g, modes)}
	}
	c := g.permitClaim(name, 3)
	if g.chance(4 + 3*g.admin) {
		c.Permits = pick(g, []uint32{0, 0, 5})
	}
	return c
}

func (g *generator) permitClaim(name string, size int) lockcmd.Claim {
	return lockcmd.Claim{Name: name, Mode: lockcmd.IX, Permits: uint32(size), Take: uint32(1 + g.IntN(size)/(1+g.IntN(3)))}
}

// number returns a copy of the claims in which some of those for permits are numbered (HF-27.10).
func (g *generator) number(claims []lockcmd.Claim) []lockcmd.Claim {
	claims = slices.Clone(claims)
	for i, c := range claims {
		if c.Take > 0 && g.usesNewVersion(60) {
			preferred := []uint32{uint32(g.IntN(4)), uint32(g.IntN(6)), uint32(g.IntN(3))}
			claims[i].Numbered, claims[i].Slots = true, lockcmd.NewSlots(preferred[:g.IntN(4)]...)
		}
	}
	return claims
}

// resize returns a policy that resizes some of the semaphores, and no longer resizes any other (HF-27.11).
func (g *generator) resize(names ...string) lockcmd.Command {
	c := &lockcmd.SetPolicy{Policy: permissivePolicy}
	for _, name := range names {
		if size := pick(g, []uint32{0, 1, 2, 2, 4, 6}); size != 0 {
			c.Policy.Locks = append(c.Policy.Locks, policy.LockPolicy{Namespace: "default", Prefix: name, LockSettings: policy.LockSettings{Resize: size}})
		}
	}
	return c
}

// permitCycles lets a few owners compete repeatedly for two semaphores and two locks (HF-27.6).
func (g *generator) permitCycles() {
	owners, size := g.owners(2+g.IntN(6)), 2+g.IntN(6)
	var commands []lockcmd.Command
	if len(owners) > 0 && g.chance(25) { // the first owner ends up waiting for all others at once
		gate, one := g.permitClaim(g.scriptLockName(4), 1), g.permitClaim(g.scriptLockName(5), len(owners))
		all := one
		one.Take, all.Take = 1, all.Permits
		commands = append(commands, g.scriptAcquire(owners[0], 0, gate))
		for _, o := range owners[1:] {
			commands = append(commands, g.scriptAcquire(o, 0, one), g.scriptAcquire(o, 60_000, gate))
		}
		commands = append(commands, g.scriptAcquire(owners[0], 60_000, all))
	}
	for range 3 * len(owners) {
		var claims []lockcmd.Claim
		for i := g.IntN(4); i < 4; i += 1 + g.IntN(8) {
			if name := g.scriptLockName(i); i < 2 {
				claims = append(claims, g.permitClaim(name, size))
			} else {
				claims = append(claims, lockcmd.Claim{Name: name, Mode: pick(g, modes)})
			}
		}
		commands = append(commands, g.scriptAcquire(pick(g, owners), 60_000, g.number(claims)...))
	}
	g.script = append(g.script, commands)
	if g.usesNewVersion(70) {
		g.enqueue(g.resize(g.scriptLockName(0), g.scriptLockName(1)))
	}
}
