package locktable

// A command spends much of its time waiting for memory, one place after the other, since each says where the next is. A
// processor waits for many places at once if it is asked for them in a row. So the ways of the next commands are gone
// beforehand, side by side: one step of all of them, then the next step of all. Nothing depends on it but the time.
const (
	aheadCommands = 32      // that are gone together
	aheadLeast    = 4       // fewer gain nothing
	aheadParents  = 1 << 16 // locks; among fewer what is above a name is in the cache
)

// ahead is where those ways have come to, in room that is used again.
type ahead struct {
	names   []asked
	stances []uint32 // their hashes
	locks   []lockRef
	places  []*place
	grants  []grantRef
	holds   []holdRef
	sum     uint32 // of what was read; it keeps the compiler from leaving that out
}

// asked is the hash of a name; and, if that is a parent, of the owner that asks below it.
type asked struct{ name, owner uint32 }

// readAhead brings into the cache what the next acquires and releases will need.
func (t *Table) readAhead(commands []Command) {
	if len(commands) < aheadLeast {
		return
	}
	a := &t.ahead
	a.names, a.grants, a.stances = a.names[:0], a.grants[:0], a.stances[:0]
	for _, c := range commands[:min(len(commands), aheadCommands)] {
		switch c := c.(type) {
		case *Acquire:
			a.name(t.session(c.Session), c.Owner, c.Claims)
		case *Release:
			if n := *t.latestAt(c.Grant); n != 0 {
				a.grants = append(a.grants, n)
			}
		}
	}
	t.readNames()
	t.readLocks()
	t.readQueues()
	t.noteAbove()
	t.readGrants()
	t.readStances()
}

// readAheadOfEnds is readAhead for the next grants of a session that has ended. They may be old, and then are in the index.
func (t *Table) readAheadOfEnds(s *session) {
	if s.grants.size < aheadLeast {
		return
	}
	a := &t.ahead
	a.grants, a.stances = a.grants[:0], a.stances[:0]
	for n := s.grants.first; n != 0 && len(a.grants) < aheadCommands; n = t.grantLinks(n).next {
		a.grants = append(a.grants, n)
	}
	for _, n := range a.grants {
		a.sum += t.grantIndex.read(grantHash(t.es.grants.at(n).id))
	}
	t.readGrants()
	t.readStances()
}

// readStances reads what was noted of owners on crowded locks.
func (t *Table) readStances() {
	for _, hash := range t.ahead.stances {
		t.ahead.sum += t.stances.read(hash)
	}
}

// readAheadOfGrants is readAhead for grants that are restored.
func (t *Table) readAheadOfGrants(grants []loadedGrant) {
	t.ahead.names = t.ahead.names[:0]
	for i := range grants {
		t.ahead.name(grants[i].of, "", grants[i].named)
	}
	t.readNames()
}

// name notes the first name of a request, and in a large table its parent.
func (a *ahead) name(s *session, owner string, claims []Claim) {
	if s == nil || len(claims) == 0 {
		return
	}
	its := s.ownerHash(owner)
	a.sum += s.owners.read(its)
	a.names = append(a.names, asked{name: hashText(claims[0].Name, s.space.number)})
	if s.space.t.locks.used >= aheadParents {
		a.names = append(a.names, asked{hashText(parentOf(claims[0].Name), s.space.number), its})
	}
}

// readNames reads where the names are in the index.
func (t *Table) readNames() {
	for _, asked := range t.ahead.names {
		t.ahead.sum += t.lockIndex.read(asked.name)
	}
}

// readLocks goes from the names to the locks that there are of them, and leaves out the other names.
func (t *Table) readLocks() {
	a := &t.ahead
	found := a.names[:0]
	a.locks = a.locks[:0]
	for _, asked := range a.names {
		if n := t.lockIndex.find(asked.name, func(uint32) bool { return true }); n != 0 {
			found, a.locks = append(found, asked), append(a.locks, lockRef(n))
		}
	}
	a.names = found
	for _, n := range a.locks {
		l := t.locks.at(n)
		a.sum += l.hash + uint32(len(l.name))
	}
	for _, n := range a.locks {
		l := t.locks.at(n)
		a.sum += readText(l.name) + uint32(l.owners[X]+l.waiting[X])
		if last := max(l.only, l.holds.last); last != 0 {
			a.sum += uint32(t.holds.at(last).next)
		}
	}
}

// noteAbove notes what the owners may have on the parents, and above them.
func (t *Table) noteAbove() {
	a := &t.ahead
	for i, asked := range a.names {
		for l := t.locks.at(a.locks[i]); l != nil && asked.owner != 0; l = l.parent {
			a.stances = append(a.stances, stanceHash(l.self, asked.owner))
		}
	}
}

// readQueues goes from the locks to the waiter behind whom a newcomer stands, and to those that its answer may name.
func (t *Table) readQueues() {
	a := &t.ahead
	places := a.places[:0]
	for _, n := range a.locks {
		if last := t.locks.at(n).last; last != nil {
			places = append(places, last)
		}
	}
	a.places = places
	for step := 0; step < blockersShown && len(places) > 0; step++ {
		for _, p := range places {
			a.sum += uint32(p.mode)
		}
		before := places[:0]
		for _, p := range places {
			r := p.request
			if a.sum += uint32(r.label); !t.unheard && p.prev != nil {
				a.sum += uint32(r.id) + uint32(len(r.ownerKey)+len(r.places))
				before = append(before, p.prev)
			}
		}
		places = before
	}
	clear(a.places) // they would keep their requests
}

// readGrants goes from grants that may be about to end, through their holds, to the last lock of each. It notes
// what their owners have on the others.
func (t *Table) readGrants() {
	a := &t.ahead
	a.holds, a.locks = a.holds[:0], a.locks[:0]
	for _, n := range a.grants {
		if first := t.es.grants.at(n).holds; first != 0 {
			a.holds = append(a.holds, first)
		}
	}
	for _, n := range a.grants {
		if g := t.es.grants.at(n); g.owner == 0 {
			a.sum += g.of.owners.read(g.key.hash(g.of))
		}
	}
	for len(a.holds) > 0 {
		for _, n := range a.holds {
			a.sum += uint32(t.holds.at(n).next)
		}
		after := a.holds[:0]
		for _, n := range a.holds {
			h := t.holds.at(n)
			if h.next == 0 {
				a.locks = append(a.locks, t.lockRefOf(h))
				continue
			}
			after = append(after, h.next)
			if o := t.ownerOf(h); o.grants.areCounted() {
				a.stances = append(a.stances, stanceHash(t.lockRefOf(h), o.hash))
			}
		}
		a.holds = after
	}
	for _, n := range a.locks {
		a.sum += t.locks.at(n).hash
	}
	for _, n := range a.locks {
		l := t.locks.at(n)
		a.sum += readText(l.name) + uint32(l.queued) + t.lockIndex.read(l.hash)
	}
}

// readAhead reads the next of the entities that are dirty.
func (es *entities) readAhead() {
	next := es.dirty.refs[es.dirty.head:]
	for _, r := range next[:min(len(next), aheadCommands)] {
		switch kind, place := r.split(); kind {
		case grantSlab:
			g := es.grants.at(grantRef(place))
			es.read += g.dirty + uint32(g.refs)
		case answerSlab:
			a := es.answers.at(answerRef(place))
			es.read += a.dirty + uint32(a.kind)
		}
	}
}

func readText(s string) uint32 {
	if s == "" {
		return 0
	}
	return uint32(s[0])
}
