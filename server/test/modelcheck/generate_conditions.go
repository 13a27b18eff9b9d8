package modelcheck

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// meetCondition takes a grant, imposes a condition on it, sends requests of every shape and lifts the condition
// (see situation). The requests need the grant's ID, so they are generated once the table has made it.
func (g *generator) meetCondition() {
	owners := g.owners(3)
	if len(owners) == 0 {
		return
	}
	root := g.scriptLockName(0)
	claims := []locktable.Claim{{Name: root, Mode: pick(g, []locktable.Mode{locktable.IS, locktable.IS, locktable.S, locktable.IX})}}
	if g.chance(75) {
		claims = append(claims, locktable.Claim{Name: root + "/child", Mode: pick(g, []locktable.Mode{locktable.X, pick(g, modes)})})
	}
	single := locktable.Claim{Name: root + "/single", Mode: locktable.S}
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

// condition returns the commands that freeze root, drain its namespace or request the release of the grants, and
// those that undo this. It occasionally returns none.
func (g *generator) condition(root string, grants []knownGrant) (impose, lift []locktable.Command) {
	namespace, m := grants[0].client.namespace, &g.moves
	switch g.IntN(6) {
	case 0, 1, 2:
		prefix := pick(g, []string{"", root, root, root + "/child"})
		return []locktable.Command{&locktable.Freeze{Namespace: namespace, Prefix: prefix, Reason: "repairs"}},
			[]locktable.Command{&locktable.Thaw{Namespace: namespace, Prefix: prefix}}
	case 3:
		place := func(state locktable.PlacementState) locktable.Command {
			m.generation++
			return &locktable.SetPlacement{Guard: m.guard, Placement: locktable.Placement{Namespace: namespace, Generation: m.generation, State: state}}
		}
		return []locktable.Command{&locktable.EnableSharding{Name: "east", IsDirectory: true}, place(locktable.Draining)},
			[]locktable.Command{place(locktable.Serving), &locktable.Reconcile{Guard: m.guard}}
	case 4:
		for _, h := range grants {
			impose = append(impose, &locktable.RequestRelease{Grant: h.id, Session: h.client.id, Reason: "deploy", RevokeAfter: pick(g, leases)})
		}
	}
	return impose, nil
}

// requestsAround returns a request of each shape. held is the grant on root, and owners[1] holds single.
func (g *generator) requestsAround(root string, single locktable.Claim, owners []lockOwner, held knownGrant) []locktable.Command {
	convert := func(name string, mode locktable.Mode) locktable.Command {
		c := g.convert(held.client, held)
		c.Name, c.Mode, c.WaitLimit = name, mode, 60_000
		return g.saveForRetry(held.client, c)
	}
	acquire := func(claims ...locktable.Claim) *locktable.Acquire {
		return g.scriptAcquire(pick(g, owners), 1_000, claims...).(*locktable.Acquire)
	}
	child, other := locktable.Claim{Name: root + "/child", Mode: pick(g, modes)}, locktable.Claim{Name: root + "/other", Mode: pick(g, modes)}
	nested, declared := acquire(locktable.Claim{Name: root, Mode: pick(g, modes)}), acquire(other)
	nested.Parents = []locktable.GrantRef{{Grant: held.id, Session: held.client.id}}
	enclosed := acquire(locktable.Claim{Name: root, Mode: pick(g, modes)})
	enclosed.Enclosing = nested.Parents
	declared.Declaration = &locktable.Declaration{ID: root, Claims: []locktable.Claim{child, other}}
	return []locktable.Command{
		convert(root, pick(g, []locktable.Mode{locktable.IX, locktable.SIX})), convert(root, locktable.IX), convert(root, pick(g, modes)),
		convert(child.Name, locktable.IS), convert(pick(g, held.names), locktable.None),
		g.scriptAcquire(owners[1], 1_000, single), nested, enclosed, declared,
		acquire(locktable.Claim{Name: root, Mode: pick(g, modes)}, child), acquire(g.permitClaim(root+"/permits", 3)),
	}
}
