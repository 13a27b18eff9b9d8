package locktable

import (
	"iter"

	"github.com/tidwall/btree"
)

// tombstonesByGrant are those on one name, in the same order on every replica. On an ancestor they are as many as all locks
// below it that have expired together, and come and go in any order.
type tombstonesByGrant = btree.Map[GrantID, *tombstone]

// leaveTombstone leaves behind what an unclean end shuts for the lock delay (HF-4.11).
func (t *Table) leaveTombstone(g *grant) {
	h := &tombstone{grant: g.id, namespace: g.session().namespace, until: t.g.time + g.LockDelay}
	for held := range g.eachHold() {
		h.claims = append(h.claims, Claim{t.lockOf(held).name, held.mode})
	}
	t.attachTombstone(h)
	t.es.add(h)
}

func (t *Table) attachTombstone(h *tombstone) {
	t.tombstones[h.grant] = h
	h.space = t.space(h.namespace)
	for _, c := range h.claims {
		l := h.space.lock(c.Name)
		l.gather()
		if l.tombstones == nil {
			l.tombstones = new(tombstonesByGrant)
		}
		l.tombstones.Set(h.grant, h)
		l.shut[c.Mode]++
	}
	h.timer = timer{kind: tombstoneTimer, id: Index{Entry: uint64(h.grant)}}
	if !h.passed {
		t.deadlines.set(&h.timer, h.until)
	}
}

func (t *Table) dropTombstone(h *tombstone) {
	delete(t.tombstones, h.grant)
	for _, c := range h.claims {
		l := h.space.find(c.Name)
		if l.tombstones.Delete(h.grant); l.tombstones.Len() == 0 {
			l.tombstones = nil
		}
		l.shut[c.Mode]--
		l.wake(c.Mode)
		l.tidy()
	}
	h.space.tidy()
	t.es.drop(h)
}

// eachTombstone goes through the tombstones on a name, by the grants that left them.
func (l *lock) eachTombstone() iter.Seq[*tombstone] {
	return func(yield func(*tombstone) bool) {
		if l.tombstones != nil {
			l.tombstones.Scan(func(_ GrantID, h *tombstone) bool { return yield(h) })
		}
	}
}
