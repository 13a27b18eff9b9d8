package locktable

import (
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// tombstonesByGrant holds a lock's tombstones in a deterministic order. It is a B-tree because an
// ancestor has one tombstone for each delayed grant below it, and they expire in any order.
type tombstonesByGrant = sortedMap[*tombstone]

// addTombstone blocks the claims of a grant that has ended, for its lock delay or the rest of its
// minimum hold (HF-4.11, HF-28.1).
func (t *Table) addTombstone(g *grant, delay lockcmd.Millis) {
	s := g.session()
	ts := &tombstone{grant: g.id, namespace: s.namespace, principal: s.principal, deadline: t.globals.time + delay}
	ts.minHold = g.ended != lockcmd.RevokedByOperator && delay == g.minHoldLeft()
	ts.imposed = s.isEvicted()
	ts.minHoldOnly = ts.minHold && !ts.imposed && (g.LockDelay == 0 || !g.ended.Unclean())
	if t.isV0() {
		ts.minHold, ts.imposed, ts.minHoldOnly = delay == g.minHoldLeft(), false, false
	}
	for held := range g.eachHold() {
		ts.claims = append(ts.claims, t.lockOf(held).claimOf(g, held.mode))
	}
	t.attachTombstone(ts)
	t.store.add(ts)
}

func (t *Table) attachTombstone(ts *tombstone) {
	t.tombstones[ts.grant] = ts
	t.chargeTombstone(ts, +1)
	t.meter.add(entitySteps + holdSteps*len(ts.claims))
	ts.ns = t.ensureNamespace(ts.namespace)
	mapOf(&ts.ns.tombstones).Set(ts.grant, ts)
	for _, c := range ts.claims {
		l := ts.ns.ensureLock(c.Name)
		l.inflate()
		if l.tombstones == nil {
			l.tombstones = new(tombstonesByGrant)
		}
		mapOf(l.tombstones).Set(ts.grant, ts)
		if c.TakesPermits() {
			l.ensureSemaphore(c.Permits).addTombstone(ts.grant, c.Take)
		}
		l.countTombstone(ts, c, +1)
	}
	ts.timer = timer{kind: tombstoneTimer, id: lockcmd.Index{Entry: uint64(ts.grant)}}
	if !ts.expired {
		t.deadlines.set(&ts.timer, ts.deadline)
	}
}

func (t *Table) dropTombstone(ts *tombstone) {
	delete(t.tombstones, ts.grant)
	mapOf(&ts.ns.tombstones).Delete(ts.grant)
	t.chargeTombstone(ts, -1)
	t.meter.add(entitySteps + holdSteps*len(ts.claims))
	for _, c := range ts.claims {
		l := ts.ns.find(c.Name)
		mapOf(l.tombstones).Delete(ts.grant)
		if mapOf(l.tombstones).Len() == 0 {
			l.tombstones = nil
		}
		if c.TakesPermits() {
			l.semaphore.removeTombstone(ts.grant)
		}
		l.countTombstone(ts, c, -1)
		l.wake(c.Mode)
		l.compact()
	}
	ts.ns.removeIfEmpty()
	t.store.drop(ts)
}

func (l *lock) countTombstone(ts *tombstone, c lockcmd.Claim, n int32) {
	l.delayed[c.Mode] += n
	if ts.minHoldOnly {
		l.minHolds[c.Mode] += n
	}
	if ts.imposed {
		l.imposed[c.Mode] += n
		if c.TakesPermits() {
			l.semaphore.imposed += int64(n) * int64(c.Take)
		}
	}
}

// imposeTombstone marks an existing tombstone as imposed (HF-4.14).
func (t *Table) imposeTombstone(ts *tombstone) {
	count := func(n int32) {
		for _, c := range ts.claims {
			ts.ns.find(c.Name).countTombstone(ts, c, n)
		}
	}
	t.store.touch(ts.header())
	count(-1)
	ts.imposed, ts.minHoldOnly = true, false
	count(+1)
}

// blockingTombstones counts the tombstones that an unsatisfied entry has to wait for.
func (qe *queueEntry) blockingTombstones() int32 {
	n := qe.lock.delayed.conflicting(qe.mode)
	if qe.passesMinHolds() {
		n -= qe.lock.minHolds.conflicting(qe.mode)
	}
	return n
}

// clearTombstone removes a tombstone on behalf of an operator (HF-28.4).
func (t *Table) clearTombstone(c *lockcmd.ClearTombstone) {
	ts, allowed := t.tombstoneToClear(c, t.accessOf(c.Sender()))
	switch {
	case !t.require(allowed):
	case ts == nil:
		t.reject(lockcmd.NoSuchTombstone)
	default:
		t.succeed()
		t.deadlines.remove(&ts.timer)
		t.dropTombstone(ts)
		t.grantWaitersOrDefer(ts.ns)
	}
}

// tombstoneToClear returns the command's target, or nil, and whether the sender may clear it. Intention
// claims on the ancestors of other claims need no permission.
func (t *Table) tombstoneToClear(c *lockcmd.ClearTombstone, access *policy.Access) (_ *tombstone, allowed bool) {
	ts, allowed := t.tombstones[c.Grant], access.Allows(policy.Revoke, c.Namespace, c.Name)
	if ts == nil || ts.expired || ts.namespace != c.Namespace {
		return nil, allowed
	}
	if _, found := lockcmd.FindClaim(ts.claims, c.Name); !found {
		return nil, allowed
	}
	t.meter.add(entrySteps * len(ts.claims))
	hasChild := map[string]bool{}
	for _, claim := range ts.claims {
		hasChild[lockcmd.ParentOf(claim.Name)] = true
	}
	return ts, allowed && !slices.ContainsFunc(ts.claims, func(claim lockcmd.Claim) bool {
		implied := hasChild[claim.Name] && !claim.Mode.Covers(lockcmd.S) && claim.Take == 0
		return !implied && !access.Allows(policy.Revoke, ts.namespace, claim.Name)
	})
}

// eachTombstone yields the lock's tombstones in grant ID order.
func (l *lock) eachTombstone() iter.Seq[*tombstone] {
	return func(yield func(*tombstone) bool) {
		if l.tombstones != nil {
			mapOf(l.tombstones).Scan(func(_ lockcmd.GrantID, ts *tombstone) bool { return yield(ts) })
		}
	}
}
