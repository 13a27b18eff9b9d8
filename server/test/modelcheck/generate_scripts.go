package modelcheck

import (
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// addScript queues a command sequence that independent random choices would rarely produce.
func (g *generator) addScript() {
	g.scripts++
	if g.chance(g.permits) {
		g.permitCycles()
		return
	}
	if g.upgraded && g.chance(g.caching/2) {
		g.cachedHolders()
		return
	}
	switch g.IntN(20) {
	case 0, 1, 2, 3:
		g.holderCycle(2 + g.IntN(7))
	case 4, 5:
		g.queueCycle()
	case 6:
		g.competingUpgrades()
	case 7:
		g.massExpiry()
	case 8:
		g.overtake()
	case 9:
		g.cancelBeforeAcquire()
	case 10:
		g.manyBlockers()
	case 11:
		g.overlappingConversions()
	case 12, 13:
		g.nestedHolds()
	default:
		g.meetCondition()
	}
}

// nestedHolds takes a grant, and then sends requests that are nested in it: a child that ends before its minimum
// hold, re-entries (HF-28.1), and a waiter whose enclosing grant is upgraded (HF-5.5).
func (g *generator) nestedHolds() {
	owners := g.owners(2)
	if len(owners) == 0 {
		return
	}
	root, busy := lockcmd.Claim{Name: g.scriptLockName(0), Mode: pick(g, modes)}, lockcmd.Claim{Name: g.scriptLockName(1), Mode: lockcmd.X}
	g.enqueue(g.scriptAcquire(owners[0], 0, root), g.scriptAcquire(owners[1], 0, busy))
	g.sequel = func() {
		i := slices.IndexFunc(g.grants, func(h knownGrant) bool { return h.names[0] == root.Name })
		if i < 0 {
			return
		}
		held := g.grants[i]
		acquire := func(key string, claims ...lockcmd.Claim) *lockcmd.Acquire {
			a := g.scriptAcquire(lockOwner{held.client, key}, 60_000, claims...).(*lockcmd.Acquire)
			a.Parents = []lockcmd.GrantRef{{Grant: held.id}}
			return a
		}
		child := acquire("child", lockcmd.Claim{Name: root.Name + "/child", Mode: lockcmd.X})
		child.MinHold, child.MaxHold, child.LockDelay = 5_000, 1, pick(g, delays)
		enclosed := acquire("enclosed", lockcmd.Claim{Name: root.Name, Mode: pick(g, []lockcmd.Mode{lockcmd.IS, root.Mode})}, busy)
		enclosed.Parents, enclosed.Enclosing = nil, enclosed.Parents
		upgrade := g.convert(held.client, held)
		upgrade.Name, upgrade.Mode, upgrade.WaitLimit = root.Name, lockcmd.X, 60_000
		g.enqueue(g.shuffled([]lockcmd.Command{
			child, enclosed, g.saveForRetry(held.client, upgrade),
			acquire("again", root), acquire("other", lockcmd.Claim{Name: root.Name, Mode: pick(g, modes)}),
		})...)
	}
}

// lockOwner identifies an owner by session and key.
type lockOwner struct {
	client *client
	key    string
}

// owners returns n distinct owners in one namespace, or none if it has no live explicit session.
func (g *generator) owners(n int) (out []lockOwner) {
	var alive []*client
	namespace := "default"
	if first := g.pickClient(); first != nil {
		namespace = first.namespace
	}
	for _, c := range g.sessions {
		if !c.ended && c.namespace == namespace && !c.implicit {
			alive = append(alive, c)
		}
	}
	for i := 0; len(alive) > 0 && len(out) < n; i++ {
		out = append(out, lockOwner{alive[i%len(alive)], fmt.Sprint("k", i/len(alive))})
	}
	return out
}

func (g *generator) scriptAcquire(owner lockOwner, wait lockcmd.Millis, claims ...lockcmd.Claim) lockcmd.Command {
	owner.client.next++
	a := &lockcmd.Acquire{Owner: owner.key, Claims: claims, WaitLimit: wait, Priority: pick(g, priorities),
		Caller: lockcmd.Caller{Principal: owner.client.principal, Session: owner.client.id, Request: owner.client.next}}
	if g.chance(15) {
		a.OnDeadlock = lockcmd.ReleaseOwner
	}
	if g.chance(10) {
		a.LockDelay = 100
	}
	return g.saveForRetry(owner.client, a)
}

func (g *generator) scriptLockName(i int) string {
	if g.scripts%3 == 0 {
		return fmt.Sprintf("y%d/%d", g.scripts, i)
	}
	return fmt.Sprintf("y%d-%d", g.scripts, i)
}

// enqueue appends commands to the script, split randomly into batches.
func (g *generator) enqueue(commands ...lockcmd.Command) {
	var batch []lockcmd.Command
	for _, c := range commands {
		if c == nil {
			continue
		}
		batch = append(batch, c)
		if g.chance(40) {
			g.script, batch = append(g.script, batch), nil
		}
	}
	if batch != nil {
		g.script = append(g.script, batch)
	}
}

func (g *generator) shuffled(commands []lockcmd.Command) []lockcmd.Command {
	for i := len(commands) - 1; i > 0; i-- {
		j := g.IntN(i + 1)
		commands[i], commands[j] = commands[j], commands[i]
	}
	return commands
}

// holderCycle builds a deadlock of n owners, each waiting for the lock that the next one holds.
func (g *generator) holderCycle(n int) {
	owners := g.owners(n)
	if len(owners) < n {
		return
	}
	var first, second []lockcmd.Command
	for i, o := range owners {
		first = append(first, g.scriptAcquire(o, 0, lockcmd.Claim{Name: g.scriptLockName(i), Mode: lockcmd.X}))
		wanted := []lockcmd.Claim{{Name: g.scriptLockName((i + 1) % n), Mode: pick(g, modes)}}
		if g.chance(20) {
			wanted = append(wanted, lockcmd.Claim{Name: g.scriptLockName(100 + g.IntN(3)), Mode: pick(g, modes)})
		}
		second = append(second, g.scriptAcquire(o, 60_000, wanted...))
	}
	// Use one batch, because other commands and expiry break most long cycles before they close.
	if g.chance(10 * n) {
		g.script = append(g.script, append(first, g.shuffled(second)...))
		return
	}
	g.enqueue(first...)
	g.enqueue(g.shuffled(second)...)
}

// queueCycle builds wait cycles in which some edges result from queue order.
func (g *generator) queueCycle() {
	n := 2 + g.IntN(5)
	owners := g.owners(n + 2)
	if len(owners) < n+2 {
		return
	}
	var first, second []lockcmd.Command
	for i, o := range owners[:n] {
		first = append(first, g.scriptAcquire(o, 0, lockcmd.Claim{Name: g.scriptLockName(i), Mode: pick(g, modes)}))
	}
	for range n + 2 {
		o := pick(g, owners)
		claims := []lockcmd.Claim{{Name: g.scriptLockName(g.IntN(n)), Mode: pick(g, modes)}}
		if other := g.scriptLockName(g.IntN(n)); g.chance(60) && other != claims[0].Name {
			claims = append(claims, lockcmd.Claim{Name: other, Mode: pick(g, modes)})
		}
		second = append(second, g.scriptAcquire(o, 60_000, claims...))
	}
	g.enqueue(first...)
	g.enqueue(second...)
}

// competingUpgrades makes two or three holders of a shared lock request another mode.
func (g *generator) competingUpgrades() {
	owners := g.owners(2 + g.IntN(2))
	var acquires, converts []lockcmd.Command
	for _, o := range owners {
		acquires = append(acquires, g.scriptAcquire(o, 0, lockcmd.Claim{Name: g.scriptLockName(0), Mode: lockcmd.S}))
	}
	for _, h := range g.grants {
		if g.chance(50) {
			converts = append(converts, g.saveForRetry(h.client, g.convert(h.client, h)))
		}
	}
	for _, o := range owners {
		converts = append(converts, g.scriptAcquire(o, 60_000, lockcmd.Claim{Name: g.scriptLockName(0), Mode: pick(g, modes)}))
	}
	g.enqueue(acquires...)
	g.enqueue(converts...)
}

// massExpiry makes many waits and grants expire in a single advance of cluster time.
func (g *generator) massExpiry() {
	owners := g.owners(8)
	var all []lockcmd.Command
	for i, o := range owners {
		all = append(all, g.scriptAcquire(o, 0, lockcmd.Claim{Name: g.scriptLockName(i % 3), Mode: pick(g, modes)}))
		all = append(all, g.scriptAcquire(o, pick(g, []lockcmd.Millis{50, 60_000}),
			lockcmd.Claim{Name: g.scriptLockName((i + 1) % 3), Mode: pick(g, modes)}))
	}
	g.enqueue(all...)
	g.now += pick(g, []lockcmd.Millis{0, 0, 900, 1_900})
}

// overtake sends high-priority requests past a waiter, to exercise the pass limit.
func (g *generator) overtake() {
	owners := g.owners(4)
	if len(owners) < 3 {
		return
	}
	shared := lockcmd.Claim{Name: g.scriptLockName(0), Mode: lockcmd.S}
	all := []lockcmd.Command{g.scriptAcquire(owners[0], 0, shared),
		g.scriptAcquire(owners[1], 60_000, lockcmd.Claim{Name: g.scriptLockName(0), Mode: lockcmd.X})}
	for range 3 + g.IntN(4) {
		c := g.scriptAcquire(owners[2+g.IntN(len(owners)-2)], pick(g, waits), lockcmd.Claim{Name: g.scriptLockName(0), Mode: pick(g, modes)})
		a := *c.(*lockcmd.Acquire) // copy, so that the command saved for retries is unchanged
		a.Priority = int32(50 + g.IntN(3))
		a.Owner = fmt.Sprint("o", g.IntN(5))
		all = append(all, &a)
	}
	g.enqueue(all...)
}

// manyBlockers gives a lock more holders and waiters than a result can list.
func (g *generator) manyBlockers() {
	owners := g.owners(24)
	var all []lockcmd.Command
	mode := pick(g, []lockcmd.Mode{lockcmd.S, lockcmd.IX, lockcmd.IS})
	for i, o := range owners {
		if i > 10 && g.chance(50) {
			mode = pick(g, modes)
		}
		all = append(all, g.scriptAcquire(o, pick(g, waits), lockcmd.Claim{Name: g.scriptLockName(0), Mode: mode}))
	}
	g.enqueue(all...)
}

// overlappingConversions converts a grant while an earlier conversion is still waiting.
func (g *generator) overlappingConversions() {
	var all []lockcmd.Command
	for _, o := range g.owners(2) {
		all = append(all, g.scriptAcquire(o, 0, lockcmd.Claim{Name: pick(g, g.hot), Mode: lockcmd.S}))
	}
	for range 4 {
		if grant, owner := g.pickGrant(g.pickClient()); owner != nil {
			for range 3 {
				v := g.convert(owner, grant)
				v.Mode, v.WaitLimit = pick(g, []lockcmd.Mode{lockcmd.X, lockcmd.SIX}), 60_000
				all = append(all, g.saveForRetry(owner, v))
			}
		}
	}
	g.enqueue(all...)
}

// cancelBeforeAcquire cancels a request ID before the acquire with that ID arrives.
func (g *generator) cancelBeforeAcquire() {
	c := g.pickClient()
	if c == nil {
		return
	}
	cancel := &lockcmd.Cancel{Caller: lockcmd.Caller{Principal: c.principal, Session: c.id, Request: c.next + 1}}
	g.enqueue(cancel, g.saveForRetry(c, g.acquire(c)), cancel, g.retry(c))
}
