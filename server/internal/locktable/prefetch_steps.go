package locktable

import "cmp"

// The steps of reading ahead. Each takes from Table.ahead what the one before has left there.

// name notes the first name of a request, and in a large table its parent.
func (a *ahead) name(s *session, owner string, claims []Claim) {
	if s == nil || len(claims) == 0 {
		return
	}
	sp, its := s.space, s.ownerHash(owner)
	ask := func(name string, owner uint32) {
		hash := hashText(name, sp.number)
		a.names = append(a.names, asked{hash, owner})
		a.noteIn(&sp.t.lockIndex, hash)
	}
	a.note(&s.owners, its)
	ask(claims[0].Name, 0)
	if sp.t.isLarge() {
		ask(parentOf(claims[0].Name), its)
	}
}

// addDedupBucket queues the index bucket of a command's request ID.
func (t *Table) addDedupBucket(c *Caller) {
	if s := t.session(c.Session); s != nil {
		t.ahead.noteIn(&t.answerIndex, answerHash(s, c.Request))
	}
}

// note notes the bucket in which a value with this hash would be.
func (a *ahead) note(in *indexTable, hash uint32) {
	if len(in.buckets) > 0 {
		a.buckets = append(a.buckets, in.on(hash, 0))
	}
}

func (a *ahead) noteIn(x *index, hash uint32) { a.note(x.table(hash), hash) }

// readBuckets reads those that were noted.
func (a *ahead) readBuckets() {
	for _, b := range a.buckets {
		a.sum += b.passed
	}
	clear(a.buckets) // they would keep their tables
	a.buckets = a.buckets[:0]
}

// anyone takes the first value with the tag of a hash, unseen: nearly always it is the one.
func anyone(uint32) bool { return true }

// readLocks goes from the names to the locks that there are of them, and leaves out the other names.
func (t *Table) readLocks() {
	a := &t.ahead
	found := a.names[:0]
	a.locks = a.locks[:0]
	for _, asked := range a.names {
		if n := t.lockIndex.find(asked.name, anyone); n != 0 {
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
			a.noteIn(&t.stances, stanceHash(l.self, asked.owner))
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

// findGrants looks up p.ids and stores the grants in p.grants.
func (t *Table) findGrants() {
	a := &t.ahead
	for _, id := range a.ids {
		a.noteIn(&t.grantIndex, grantHash(id))
	}
	a.readBuckets()
	a.grants = a.grants[:0]
	for _, id := range a.ids {
		if n := t.grantIndex.find(grantHash(id), anyone); n != 0 {
			a.grants = append(a.grants, grantRef(n))
		}
	}
}

// readClaims goes from the grants to their terms, and through their holds to the last lock of each, and its name.
func (t *Table) readClaims() {
	a := &t.ahead
	a.holds, a.locks = a.holds[:0], a.locks[:0]
	for _, n := range a.grants {
		g := t.es.grants.at(n)
		if a.sum += g.place; g.holds != 0 {
			a.holds = append(a.holds, g.holds)
		}
	}
	for _, n := range a.grants {
		g := t.es.grants.at(n)
		a.sum += uint32(g.newToken) + uint32(len(g.detail)) + g.owner.hash
	}
	for depth, step := 0, a.holds; len(step) > 0 && depth < aheadHolds; depth++ {
		for _, n := range step {
			h := t.holds.at(n)
			a.sum += uint32(h.grant) + uint32(h.named)
		}
		done := len(a.holds)
		for _, n := range step {
			if h := t.holds.at(n); h.next == 0 {
				a.locks = append(a.locks, t.lockRefOf(h))
			} else {
				a.holds = append(a.holds, h.next)
			}
		}
		step = a.holds[done:]
	}
	a.sum += readNames(&t.locks, a.locks)
}

// readNames reads locks, and then their names.
func readNames(locks *slab[lockRef, lock], some []lockRef) (sum uint32) {
	if !prefetchEnabled {
		return 0
	}
	for _, n := range some {
		l := locks.at(n)
		sum += uint32(len(l.name)) + uint32(l.only)
	}
	for _, n := range some {
		sum += readText(locks.at(n).name)
	}
	return sum
}

// readGrants reads grants that may be about to end, and where they, their owners and their locks are found.
func (t *Table) readGrants() {
	a := &t.ahead
	t.readClaims()
	old := false
	for _, n := range a.grants {
		g := t.es.grants.at(n)
		o := g.owner
		old = old || t.isOld(g.id)
		a.note(&o.session.owners, o.hash)
		if o.isIndexed() {
			for depth, h := 0, t.holds.at(g.holds); h.next != 0 && depth < aheadHolds; depth, h = depth+1, t.holds.at(h.next) {
				a.noteIn(&t.stances, stanceHash(t.lockRefOf(h), o.hash))
			}
		}
	}
	for _, n := range a.locks {
		l := t.locks.at(n)
		a.sum += uint32(l.queued)
		a.noteIn(&t.lockIndex, l.hash)
	}
	a.readBuckets()
	if old && t.isLarge() {
		t.readNeighbours()
		t.readTimers()
	}
}

// readNeighbours reads who closes the gaps that the grants, their holds and their locks leave.
func (t *Table) readNeighbours() {
	a := &t.ahead
	for _, n := range a.grants {
		k := t.grantLinks(n)
		a.sum += uint32(t.grantLinks(cmp.Or(k.prev, n)).next + t.grantLinks(cmp.Or(k.next, n)).prev)
	}
	for _, n := range a.holds {
		k := t.holdLinks(n)
		a.sum += uint32(t.holdLinks(cmp.Or(k.prev, n)).next + t.holdLinks(cmp.Or(k.next, n)).prev)
	}
	last := a.locks[:0]
	for _, n := range a.locks {
		if l := t.locks.at(n); !l.spot.isFresh() {
			shelf := l.space.sorted.shelves[l.spot.shelf()]
			a.sum += uint32(shelf[l.spot.place()])
			last = append(last, shelf[len(shelf)-1])
		}
	}
	for _, n := range last {
		a.sum += uint32(t.locks.at(n).spot)
	}
}

// readTimers goes from the grants to where their leases stand among the deadlines.
func (t *Table) readTimers() {
	a := &t.ahead
	for _, n := range a.grants {
		if timers := t.es.grants.at(n).timers; timers != nil {
			a.sum += uint32(timers[0].pos)
		}
	}
	for _, n := range a.grants {
		if timers := t.es.grants.at(n).timers; timers != nil && timers[0].pos > 0 {
			i := timers[0].pos - 1
			a.sum += uint32(t.deadlines[i].at + t.deadlines[(i-1)/4].at)
		}
	}
}

func readText(s string) uint32 {
	if s == "" {
		return 0
	}
	return uint32(s[0] + s[len(s)-1])
}
