package locktable

// Bounded work (HF-2.3a): ends and grants beyond those of a batch's own commands are carried out
// from one backlog, oldest first, as far as the budget of the batch goes.

type backlog struct {
	items []*backlogItem
	head  int
}

func (b *backlog) all() []*backlogItem { return b.items[b.head:] }

func (b *backlog) pushFront(it *backlogItem) {
	if b.head == 0 {
		b.items = append([]*backlogItem{it}, b.items...)
		return
	}
	b.head--
	b.items[b.head] = it
}

func (b *backlog) pop() {
	b.items[b.head] = nil
	b.head++
	if b.head == len(b.items) {
		b.items, b.head = b.items[:0], 0
	}
}

// putOff puts an end behind all that are waiting.
func (t *Table) putOff(it *backlogItem) {
	t.g.backSeq++
	it.seq = t.g.backSeq
	if it.kind == endSession {
		it.s = t.sessions[it.session]
		it.s.item = it
	}
	t.backlog.items = append(t.backlog.items, it)
	t.es.add(it)
}

// owe notes that grants are still to be made in a namespace. It stands in the backlog once.
func (t *Table) owe(sp *space, front bool) {
	if sp.owed != nil && !front {
		return
	}
	t.settled(sp)
	it := &backlogItem{kind: owedGrants, namespace: sp.name}
	sp.owed = it
	if !front {
		t.putOff(it)
		return
	}
	t.g.frontSeq--
	it.seq = t.g.frontSeq
	t.backlog.pushFront(it)
	t.es.add(it)
}

// settled notes that nothing is owed in a namespace any more.
func (t *Table) settled(sp *space) {
	if it := sp.owed; it != nil {
		t.es.touch(it.node())
		it.done, sp.owed = true, nil
	}
}

// workOff carries out ends from the backlog while the budget lasts, each followed by the grants it
// allows.
func (t *Table) workOff() {
	for len(t.backlog.all()) > 0 {
		it := t.backlog.all()[0]
		if t.isVoid(it) {
			t.backlog.pop()
			t.es.drop(it)
			continue
		}
		if t.budget <= 0 {
			return
		}
		t.readAheadOfBacklog(it)
		sp := t.carryOut(it)
		if t.settle(sp) {
			t.owe(sp, true)
		}
	}
}

// isVoid tells whether there is nothing left to do for an item.
func (t *Table) isVoid(it *backlogItem) bool {
	//exhaustive:enforce
	switch it.kind {
	case endSession:
		return it.announced && it.s.waits.size == 0 && it.s.grants.size == 0
	case endWait:
		return it.r.gone
	case endGrant:
		return t.grant(it.grant) == nil
	case endTombstone:
		return it.h.gone
	case owedGrants:
		return it.done
	}
	panic("locktable: unknown backlog item kind")
}

// carryOut does one unit of work and tells in which namespace.
func (t *Table) carryOut(it *backlogItem) *space {
	//exhaustive:enforce
	switch it.kind {
	case endSession:
		t.budget--
		s := it.s
		switch {
		case !it.announced:
			t.es.touch(it.node())
			it.announced = true
			t.announceEnd(s)
		case s.waits.size > 0:
			t.conclude(s.waits.first)
		default:
			t.endGrant(t.es.grants.at(s.grants.first), s.ended, s.detail)
		}
		return s.space
	case endWait:
		t.budget--
		t.conclude(it.r)
		return it.r.space
	case endGrant:
		t.budget--
		g := t.grant(it.grant)
		sp := g.session().space
		t.endGrant(g, g.ending, g.detail)
		return sp
	case endTombstone:
		t.budget--
		t.dropTombstone(it.h)
		return it.h.space
	case owedGrants:
		sp := t.space(it.namespace)
		t.settled(sp)
		return sp
	}
	panic("locktable: unknown backlog item kind")
}

// hasBacklog tells whether an empty batch would have something to do now.
func (t *Table) hasBacklog() bool { return len(t.backlog.all()) > 0 }
