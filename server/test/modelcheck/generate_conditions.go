package modelcheck

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// meetCondition takes a grant, imposes a condition on it, sends requests of every shape and lifts the condition
// (see situation). The requests need the grant's ID, so they are generated once the table has made it.
func (g *generator) meetCondition() {
	owners := g.owners(3)
	if len(owners) == 0 {
		return
	}
	root := g.scriptLockName(0)
	claims := []lockcmd.Claim{{Name: root, Mode: pick(g, []lockcmd.Mode{lockcmd.IS, lockcmd.IS, lockcmd.S, lockcmd.IX})}}
	if g.chance(75) {
		claims = append(claims, lockcmd.Claim{Name: root + "/child", Mode: pick(g, []lockcmd.Mode{lockcmd.X, pick(g, modes)})})
	}
	single := lockcmd.Claim{Name: root + "/single", Mode: lockcmd.S}
	g.enqueue(g.scriptAcquire(owners[0], 0, claims...), g.scriptAcquire(owners[1], 0, single))
	g.sequel = func() {
		var grants []knownGrant
		for _, name := range []string{root, single.Name} {
			if i := slices.IndexFunc(g.grants, func(h knownGrant) bool { return h.names[0] == name }); i >= 0 {
				grants = append(grants, g.grants[i])
			}
		}
		if len(grants) < 2 {
			return
		}
		impose, lift := g.condition(root, grants)
		g.script = append(g.script, impose)
		g.enqueue(g.shuffled(g.requestsAround(root, single, owners, grants[0]))[:7]...)
		g.enqueue(lift...)
	}
}

// condition returns the commands that freeze root, drain its namespace, request the release of the grants or start a
// grace period, and those that undo this. It occasionally returns none.
func (g *generator) condition(root string, grants []knownGrant) (impose, lift []lockcmd.Command) {
	namespace, m := grants[0].client.namespace, &g.moves
	switch g.IntN(7) {
	case 0, 1, 2:
		prefix := pick(g, []string{"", root, root, root + "/child"})
		return []lockcmd.Command{&lockcmd.Freeze{Namespace: namespace, Prefix: prefix, Reason: "repairs"}},
			[]lockcmd.Command{&lockcmd.Thaw{Namespace: namespace, Prefix: prefix}}
	case 3:
		place := func(state lockcmd.PlacementState) lockcmd.Command {
			m.generation++
			return &lockcmd.SetPlacement{Guard: m.guard, Placement: lockcmd.Placement{Namespace: namespace, Generation: m.generation, State: state}}
		}
		return []lockcmd.Command{&lockcmd.EnableSharding{Name: "east", IsDirectory: true}, place(lockcmd.Draining)},
			[]lockcmd.Command{place(lockcmd.Serving), &lockcmd.Reconcile{Guard: m.guard}}
	case 4:
		for _, h := range grants {
			impose = append(impose, &lockcmd.RequestRelease{Grant: h.id, Session: h.client.id, Reason: "deploy", RevokeAfter: pick(g, leases)})
		}
	case 5:
		return []lockcmd.Command{&lockcmd.BeginTerm{GracePeriod: 5_000, StartGrace: lockcmd.GraceAfterLostWrite}}, []lockcmd.Command{&lockcmd.EndGrace{}}
	}
	return impose, nil
}

// requestsAround returns a request of each shape. held is the grant on root, and owners[1] holds single.
func (g *generator) requestsAround(root string, single lockcmd.Claim, owners []lockOwner, held knownGrant) []lockcmd.Command {
	convert := func(name string, mode lockcmd.Mode) lockcmd.Command {
		c := g.convert(held.client, held)
		c.Name, c.Mode, c.WaitLimit = name, mode, 60_000
		return g.saveForRetry(held.client, c)
	}
	acquire := func(claims ...lockcmd.Claim) *lockcmd.Acquire {
		return g.scriptAcquire(pick(g, owners), 1_000, claims...).(*lockcmd.Acquire)
	}
	child, other := lockcmd.Claim{Name: root + "/child", Mode: pick(g, modes)}, lockcmd.Claim{Name: root + "/other", Mode: pick(g, modes)}
	nested, declared := acquire(lockcmd.Claim{Name: root, Mode: pick(g, modes)}), acquire(other)
	nested.Parents = []lockcmd.GrantRef{{Grant: held.id, Session: held.client.id}}
	enclosed := acquire(lockcmd.Claim{Name: root, Mode: pick(g, modes)})
	enclosed.Enclosing = nested.Parents
	declared.Declaration = &lockcmd.Declaration{ID: root, Claims: []lockcmd.Claim{child, other}}
	return []lockcmd.Command{
		convert(root, pick(g, []lockcmd.Mode{lockcmd.IX, lockcmd.SIX})), convert(root, lockcmd.IX), convert(root, pick(g, modes)),
		convert(child.Name, lockcmd.IS), convert(pick(g, held.names), lockcmd.None),
		g.scriptAcquire(owners[1], 1_000, single), nested, enclosed, declared,
		acquire(lockcmd.Claim{Name: root, Mode: pick(g, modes)}, child), acquire(g.permitClaim(root+"/permits", 3)),
	}
}
