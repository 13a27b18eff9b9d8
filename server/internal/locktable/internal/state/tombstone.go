package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func (st *State) AttachTombstone(ts *Tombstone) {
	st.Tombstones[ts.Grant] = ts
	st.ChargeTombstone(ts, +1)
	st.Meter.Add(EntitySteps + HoldSteps*len(ts.Claims) + LookupSteps*countSlots(ts.Claims))
	ts.NS = st.EnsureNamespace(ts.Namespace)
	ts.NS.Tombstones.Set(ts.Grant, ts)
	for _, c := range ts.Claims {
		l := ts.NS.ensureLock(c.Name)
		l.inflate()
		if l.Tombstones == nil {
			l.Tombstones = new(btree.Map[lockcmd.GrantID, *Tombstone])
		}
		l.Tombstones.Set(ts.Grant, ts)
		if c.TakesPermits() {
			l.ensureSemaphore(c.Permits).addTombstone(ts.Grant, c)
		}
		l.countTombstone(ts, c, +1)
	}
	ts.Timer = Timer{Kind: TombstoneTimer, ID: lockcmd.Index{Entry: uint64(ts.Grant)}}
	if !ts.Expired {
		st.Deadlines.Set(&ts.Timer, ts.Deadline)
	}
}

func (st *State) DropTombstone(ts *Tombstone) {
	delete(st.Tombstones, ts.Grant)
	ts.NS.Tombstones.Delete(ts.Grant)
	st.ChargeTombstone(ts, -1)
	st.Meter.Add(EntitySteps + HoldSteps*len(ts.Claims) + LookupSteps*countSlots(ts.Claims))
	for _, c := range ts.Claims {
		l := ts.NS.Find(c.Name)
		l.Tombstones.Delete(ts.Grant)
		if l.Tombstones.Len() == 0 {
			l.Tombstones = nil
		}
		if c.TakesPermits() {
			l.Semaphore.removeTombstone(ts.Grant, c)
		}
		l.countTombstone(ts, c, -1)
		l.wake(c.Mode)
		l.compact()
	}
	ts.NS.RemoveIfEmpty()
	st.Store.Drop(ts)
}

func (l *Lock) countTombstone(ts *Tombstone, c lockcmd.Claim, n int32) {
	l.Delayed[c.Mode] += n
	if ts.MinHoldOnly {
		l.MinHolds[c.Mode] += n
	}
	if ts.Imposed {
		l.Imposed[c.Mode] += n
		if c.TakesPermits() {
			l.Semaphore.Imposed += int64(n) * int64(c.Take)
		}
	}
}

// ImposeTombstone marks an existing tombstone as imposed (HF-4.14).
func (st *State) ImposeTombstone(ts *Tombstone) {
	count := func(n int32) {
		for _, c := range ts.Claims {
			ts.NS.Find(c.Name).countTombstone(ts, c, n)
		}
	}
	st.Store.Touch(ts.Header())
	count(-1)
	ts.Imposed, ts.MinHoldOnly = true, false
	count(+1)
}

// EachTombstone yields the lock's tombstones in grant ID order.
func (l *Lock) EachTombstone() iter.Seq[*Tombstone] {
	return func(yield func(*Tombstone) bool) {
		if l.Tombstones != nil {
			l.Tombstones.Scan(func(_ lockcmd.GrantID, ts *Tombstone) bool { return yield(ts) })
		}
	}
}

func (st *State) TombstonesByGrant() []*Tombstone {
	return slices.SortedFunc(maps.Values(st.Tombstones), func(a, b *Tombstone) int { return cmp.Compare(a.Grant, b.Grant) })
}

// Usage returns what the tombstone counts toward its tenant's quotas. A minimum hold can last for
// days, so it keeps the place of its grant.
func (ts *Tombstone) Usage() lockcmd.Usage {
	if ts.MinHold {
		return lockcmd.Usage{Grants: 1, Bytes: ts.Bytes()}
	}
	return lockcmd.Usage{Bytes: ts.Bytes()}
}

// ChargeTombstone charges a tombstone to its tenant if sign is +1, and refunds it if sign is -1.
func (st *State) ChargeTombstone(ts *Tombstone, sign int64) {
	tn, u := st.EnsureTenant(ts.Namespace, ts.Principal), ts.Usage()
	if st.IsV0() {
		u.Bytes -= DelayedClaimSize * int64(len(ts.Claims))
	}
	tn.Charge(lockcmd.Usage{Grants: sign * u.Grants, Bytes: sign * u.Bytes})
	st.RemoveIfUnused(tn)
}
