package locktable

import (
	"iter"
)

// modeOn is the grant's mode on a name, implied ones too.
func (g *grant) modeOn(name string) Mode {
	for h := range g.eachHold() {
		if g.table().lockOf(h).name == name {
			return h.mode
		}
	}
	return None
}

func (g *grant) table() *Table { return g.session().space.t }

// eachHold goes through what a grant holds, by name. A hold may be dropped as it is visited.
func (g *grant) eachHold() iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		t := g.table()
		for n := g.holds; n != 0; {
			h := t.holds.at(n)
			n = h.next
			if !yield(h) {
				return
			}
		}
	}
}

// named appends the named claims of a grant, in byte order of their names.
func (g *grant) named(to []Claim) []Claim {
	t := g.table()
	for n := g.holds; n != 0; {
		h := t.holds.at(n)
		if h.named != None {
			to = append(to, Claim{t.lockOf(h).name, h.named})
		}
		n = h.next
	}
	return to
}

// terms are what an acquire lays down for its grant.
type terms struct {
	GrantOptions
	owner    *owner
	named    []Claim
	expanded []Claim
	at       []*lock // of the expanded claims, nil for those that there are not
	parents  []GrantID
}

// newGrant makes a grant (HF-5.1).
func (t *Table) newGrant(a *terms) *grant {
	g := t.es.newGrant()
	g.id, g.depth, g.grantedAt = GrantID(t.nextToken()), 1, t.g.time
	g.owner, g.grantTerms = a.owner, &noTerms
	if a.GrantOptions != (GrantOptions{}) {
		g.own().GrantOptions = a.GrantOptions
	}
	if a.Lease > 0 {
		g.own().leaseEnd = t.g.time + a.Lease
	}
	if a.parents != nil {
		t.nest(g, a.parents, a.expanded)
	}
	t.attachGrant(g, a.named, a.expanded, a.at)
	t.es.join(g.node())
	return g
}

// attachGrant sets what is derived of a grant that lives, from its named claims and what they come
// to, and the locks of these.
func (t *Table) attachGrant(g *grant, named, expanded []Claim, at []*lock) {
	t.grantIndex.add(grantHash(g.id), g.place)
	t.live++
	s := g.session()
	s.grants.push(grantRef(g.place), &g.links, t.grantLinks(s.grants.last))
	g.owner.addGrant(g, len(expanded))
	g.owner.noteJunction()
	end := &g.holds
	for i, c := range expanded {
		claimed := None
		if len(named) > 0 && named[0].Name == c.Name {
			claimed, named = named[0].Mode, named[1:]
		}
		l := at[i]
		if l == nil {
			l = s.space.newLock(c.Name)
		}
		n, h := t.holds.take()
		h.grant, h.named = grantRef(g.place), claimed
		t.addHold(n, h, g.owner, l, c.Mode)
		*end, end = n, &h.next
	}
	if g.ending == NotEnded {
		t.setTimers(g)
	}
}

func (t *Table) grantLinks(n grantRef) *chainLinks[grantRef] { return &t.es.grants.at(n).links }

// setTimers sets the timers of lease and max_hold; most grants have none.
func (t *Table) setTimers(g *grant) {
	if g.leaseEnd == 0 && g.maxHoldEnd() == 0 {
		return
	}
	if g.timers == nil {
		id := Index{Entry: uint64(g.id)}
		g.timers = &[2]timer{{kind: leaseTimer, id: id}, {kind: maxHoldTimer, id: id}}
	}
	if g.leaseEnd > 0 {
		t.deadlines.set(&g.timers[0], g.leaseEnd)
	}
	if g.maxHoldEnd() > 0 {
		t.deadlines.set(&g.timers[1], g.maxHoldEnd())
	}
}

func (t *Table) stopTimers(g *grant) {
	if g.timers != nil {
		t.deadlines.remove(&g.timers[0])
		t.deadlines.remove(&g.timers[1])
	}
}

func (t *Table) renewLease(g *grant) {
	if g.Lease > 0 && t.g.time+g.Lease > g.leaseEnd {
		t.es.touch(g.node())
		g.leaseEnd = t.g.time + g.Lease
		t.setTimers(g)
	}
}

// setEnding decides the end of a grant: from now on it only excludes others (HF-2.3a), and a
// conversion of it waits no longer.
func (t *Table) setEnding(g *grant, why EndReason, detail string) {
	t.es.touch(g.node())
	g.ending = why
	g.tell(detail)
	t.stopTimers(g)
	if r := g.convert; r != nil && r.inOrder() {
		t.decide(r, Cancelled, why, detail)
	}
	for h := range g.eachHold() {
		t.setHold(h, h.mode, true)
	}
}

// tell keeps the operator's words about the end of a grant.
func (g *grant) tell(detail string) {
	if detail != g.detail {
		g.own().detail = detail
	}
}

// unclean tells which ends leave a tombstone (HF-4.11).
func (why EndReason) unclean() bool { return why != Released && why != Closed }

// endGrant carries out the end of a grant: what it held is free, unless it leaves a tombstone.
func (t *Table) endGrant(g *grant, why EndReason, detail string) {
	t.endShown(g, t.info(g), why, detail)
}

// endShown is endGrant with what the grant shows of itself.
func (t *Table) endShown(g *grant, info GrantInfo, why EndReason, detail string) {
	if r := g.convert; r != nil {
		if r.inOrder() {
			t.decide(r, Cancelled, why, detail)
		}
		if r.decided == Cancelled {
			t.conclude(r)
		}
	}
	t.es.touch(g.node())
	s := g.session()
	info.Deadlines = Deadlines{}
	g.ended = why
	g.tell(detail)
	t.stopTimers(g)
	t.grantIndex.remove(grantHash(g.id), g.place)
	t.live--
	s.grants.remove(&g.links, t.grantLinks(g.links.prev), t.grantLinks(g.links.next))
	if g.LockDelay > 0 && why.unclean() {
		t.leaveTombstone(g)
	}
	t.dropHolds(g)
	t.emit(Event{
		Kind: EventGrantEnded, Namespace: s.namespace, Session: s.id, Owner: g.owner.key,
		Claims: info.Claims, Grant: info, Ended: why, Detail: detail,
	})
	t.bury(g)
	t.endImplicit(s, why, detail)
}

// bury forgets an ended grant that no answer refers to. It must not be used after that.
func (t *Table) bury(g *grant) {
	if g.ended != NotEnded && g.refs == 0 {
		t.es.dropGrant(g)
	}
}

// info shows the grant with its present deadlines.
func (g *grant) info(named []Claim) GrantInfo {
	return GrantInfo{
		ID: g.id, Token: g.token(), Claims: named, Depth: g.depth, Parents: g.parents,
		Deadlines: Deadlines{Session: g.session().deadline, Lease: g.leaseEnd, MaxHold: g.maxHoldEnd()},
	}
}

// info shows a grant in results and events.
func (t *Table) info(g *grant) GrantInfo { return g.info(t.show(g.named)) }

// show gives claims that results and events may keep, in room that is not used again.
func (t *Table) show(claims func(room []Claim) []Claim) []Claim {
	if cap(t.shown)-len(t.shown) < shownRoom/4 {
		t.shown = make([]Claim, 0, shownRoom)
	}
	start := len(t.shown)
	t.shown = claims(t.shown)
	return t.shown[start:len(t.shown):len(t.shown)]
}

const shownRoom = 256 // claims, of which a grant has 64 at most

// grant returns the grant with the given ID, or nil if it does not exist or has ended.
func (t *Table) grant(id GrantID) *grant {
	if id == 0 {
		return nil
	}
	n := t.grantIndex.find(grantHash(id), func(n uint32) bool { return t.es.grants.at(grantRef(n)).id == id })
	if n == 0 {
		return nil
	}
	return t.es.grants.at(grantRef(n))
}

func grantHash(id GrantID) uint32 { return hashSequential(uint64(id), 0) }
