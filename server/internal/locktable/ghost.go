package locktable

import (
	"iter"

	"github.com/tidwall/btree"
)

// ghostsByGrant are those on one name, in the same order on every replica. On an ancestor they are as many as all locks
// below it that have expired together, and come and go in any order.
type ghostsByGrant = btree.Map[GrantID, *ghost]

// leaveGhost leaves behind what an unclean end shuts for the lock delay (HF-4.11).
func (t *Table) leaveGhost(g *grant) {
	h := &ghost{grant: g.id, namespace: g.session().namespace, until: t.g.time + g.lockDelay}
	for held := range g.eachHold() {
		h.claims = append(h.claims, Claim{t.lockOf(held).name, held.mode})
	}
	t.attachGhost(h)
	t.es.add(h)
}

func (t *Table) attachGhost(h *ghost) {
	t.ghosts[h.grant] = h
	h.space = t.space(h.namespace)
	for _, c := range h.claims {
		l := h.space.lock(c.Name)
		l.gather()
		if l.ghosts == nil {
			l.ghosts = new(ghostsByGrant)
		}
		l.ghosts.Set(h.grant, h)
		l.shut[c.Mode]++
	}
	h.timer = timer{kind: ghostTimer, id: Index{Entry: uint64(h.grant)}}
	if !h.passed {
		t.deadlines.set(&h.timer, h.until)
	}
}

func (t *Table) dropGhost(h *ghost) {
	delete(t.ghosts, h.grant)
	for _, c := range h.claims {
		l := h.space.find(c.Name)
		if l.ghosts.Delete(h.grant); l.ghosts.Len() == 0 {
			l.ghosts = nil
		}
		l.shut[c.Mode]--
		l.wake(c.Mode)
		l.tidy()
	}
	h.space.tidy()
	t.es.drop(h)
}

// eachGhost goes through the ghosts on a name, by the grants that left them.
func (l *lock) eachGhost() iter.Seq[*ghost] {
	return func(yield func(*ghost) bool) {
		if l.ghosts != nil {
			l.ghosts.Scan(func(_ GrantID, h *ghost) bool { return yield(h) })
		}
	}
}
