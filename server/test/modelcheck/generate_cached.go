package modelcheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// addHints sometimes makes an acquire provisional, or lets it wish for a cached grant. It then removes most of the
// options that would prevent a mark (HF-32.1, HF-32.5).
func (g *generator) addHints(a *lockcmd.Acquire) {
	a.Provisional = g.usesNewVersion(g.caching / 2)
	a.Cached = g.usesNewVersion(g.caching)
	if !a.Cached {
		return
	}
	for _, duration := range []*lockcmd.Millis{&a.Lease, &a.MaxHold, &a.MinHold, &a.LockDelay} {
		if g.chance(90) {
			*duration = 0
		}
	}
	if g.chance(75) {
		a.Owner = fmt.Sprint("c", g.IntN(1000))
	}
}

// cachedHolders caches grants in a subtree, sometimes more than one request recalls. It then sends requests for
// the subtree, of which some list one of those grants or upgrade it, and renewals (HF-32.3, HF-32.4, HF-32.6).
func (g *generator) cachedHolders() {
	owners := g.owners(2)
	if len(owners) == 0 {
		return
	}
	root := g.scriptLockName(0)
	claim := func(modes ...lockcmd.Mode) lockcmd.Claim {
		return lockcmd.Claim{Name: root + pick(g, []string{"", "/a", "/b"}), Mode: pick(g, modes)}
	}
	var holders []lockcmd.Command
	for i := range pick(g, []int{1, 1, 1, 2, 2, 3, 3, 5, 5, 70}) {
		a := g.scriptAcquire(lockOwner{pick(g, owners).client, fmt.Sprint("c", g.scripts, "-", i)}, 0, claim(lockcmd.S, lockcmd.IS)).(*lockcmd.Acquire)
		a.Cached = true
		holders = append(holders, a)
	}
	g.script = append(g.script, holders)
	g.sequel = func() {
		i := slices.IndexFunc(g.grants, func(h knownGrant) bool { return strings.HasPrefix(h.names[0], root) })
		if i < 0 {
			return
		}
		held := g.grants[i]
		ref := []lockcmd.GrantRef{{Grant: held.id, Session: held.client.id}}
		commands := []lockcmd.Command{g.renew(held.client, held), g.convert(held.client, held)}[:g.IntN(3)]
		for range 4 {
			a := g.scriptAcquire(pick(g, owners), pick(g, []lockcmd.Millis{0, 0, 0, 1}), claim(modes...)).(*lockcmd.Acquire)
			a.Provisional = g.chance(30)
			switch g.IntN(6) {
			case 0:
				a.Parents = ref
			case 1:
				a.Enclosing = ref
			}
			commands = append(commands, a)
		}
		g.enqueue(g.shuffled(commands)...)
	}
}
