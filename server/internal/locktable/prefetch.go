package locktable

// A command spends much of its time waiting for memory, one place after the other, since each says where the next is. A
// processor waits for many places at once if it is asked for them in a row. So the ways of the next commands are gone
// beforehand, side by side: one step of all of them, then the next step of all. Nothing depends on it but the time.

// prefetchEnabled can be set to false to measure what prefetching gains.
const prefetchEnabled = true

const (
	aheadCommands = 32      // that are gone together
	aheadLeast    = 4       // fewer gain nothing
	aheadHolds    = 16      // of a grant, which may have two thousand
	aheadLarge    = 1 << 14 // locks; among fewer what is above and beside a lock is in the cache
)

func (t *Table) isLarge() bool { return t.locks.used >= aheadLarge }

// isOld reports whether a grant is old enough that its neighbors have probably left the CPU cache.
func (t *Table) isOld(id GrantID) bool { return uint32(t.g.counter)-uint32(id) >= aheadLarge }

// ahead is where those ways have come to, in room that is used again. A snapshot writes to it while others look at the table, so no view may.
type ahead struct {
	names   []asked
	locks   []lockRef
	places  []*place
	ids     []GrantID
	grants  []grantRef
	holds   []holdRef
	buckets []*bucket
	sum     uint32 // of what was read; it keeps the compiler from leaving that out
}

// asked is the hash of a name; and, if that is a parent, of the owner that asks below it.
type asked struct{ name, owner uint32 }

// readAhead brings into the cache what the next acquires and releases will need.
func (t *Table) readAhead(commands []Command, next int) {
	if !prefetchEnabled || next%aheadCommands != 0 || len(commands)-next < aheadLeast {
		return
	}
	a := &t.ahead
	a.names, a.ids = a.names[:0], a.ids[:0]
	newGrant := GrantID(uint64(t.g.epoch)<<counterBits | t.g.counter)
	for _, command := range commands[next:min(len(commands), next+aheadCommands)] {
		if c, ok := command.(*Acquire); ok {
			newGrant++
			a.noteIn(&t.grantIndex, grantHash(newGrant))
			a.name(t.session(c.Session), c.Owner, c.Claims)
			t.addDedupBucket(&c.Caller)
		} else if c, ok := command.(*Release); ok {
			a.ids = append(a.ids, c.Grant)
			t.addDedupBucket(&c.Caller)
		}
	}
	a.readBuckets()
	t.readLocks()
	t.readQueues()
	t.noteAbove()
	t.findGrants()
	t.readGrants()
}

// readAheadOfRenewals is readAhead for all leases that a batch renews, since they come before its other commands (HF-2.8).
func (t *Table) readAheadOfRenewals(commands []Command) {
	if !prefetchEnabled || !t.isLarge() {
		return
	}
	a := &t.ahead
	a.ids = a.ids[:0]
	for _, c := range commands {
		if c, ok := c.(*Renew); ok {
			a.ids = append(a.ids, c.Grant)
		}
	}
	t.findGrants()
	t.readClaims()
	t.readTimers()
}

// readAheadOfBacklog loads the next grants that will end from the backlog. It is called before each
// unit of work and acts once per window.
func (t *Table) readAheadOfBacklog(it *backlogItem) {
	if !prefetchEnabled {
		return
	}
	a := &t.ahead
	switch {
	case it.kind == endSession && it.s.grants.size >= aheadLeast &&
		(!it.announced || it.s.waits.size == 0 && it.s.grants.size%aheadCommands == 0):
		a.grants = a.grants[:0]
		for n := it.s.grants.first; n != 0 && len(a.grants) < aheadCommands; n = t.grantLinks(n).next {
			a.grants = append(a.grants, n)
			a.noteIn(&t.grantIndex, grantHash(t.es.grants.at(n).id))
		}
		t.readGrants()
	case it.kind == endGrant && it.seq%aheadCommands == 0:
		a.ids = a.ids[:0]
		items := t.backlog.all()
		for _, next := range items[:min(len(items), aheadCommands)] {
			if next.kind == endGrant {
				a.ids = append(a.ids, next.grant)
			}
		}
		t.findGrants()
		t.readGrants()
	}
}

// readAheadOfGrants is readAhead for grants that are restored.
func (t *Table) readAheadOfGrants(grants []loadedGrant) {
	if !prefetchEnabled {
		return
	}
	a := &t.ahead
	a.names = a.names[:0]
	for i := range grants {
		s := grants[i].holder
		if a.sum += uint32(s.id) + uint32(s.owners.used); s.grants.last != 0 {
			a.sum += uint32(t.grantLinks(s.grants.last).next)
		}
	}
	for i := range grants {
		a.name(grants[i].holder, grants[i].ownerKey, grants[i].named)
		a.noteIn(&t.grantIndex, grantHash(grants[i].id))
	}
	a.readBuckets()
	t.readLocks()
}

// readAheadOfRecords is readAhead for entities that are about to be encoded.
func (t *Table) readAheadOfRecords(next []entityRef) {
	if !prefetchEnabled {
		return
	}
	a := &t.ahead
	a.grants = a.grants[:0]
	for _, r := range next {
		switch kind, place := r.split(); kind {
		case grantSlab:
			a.grants = append(a.grants, grantRef(place))
		case answerSlab:
			answer := t.es.answers.at(answerRef(place))
			a.sum += answer.dirty + uint32(answer.kind)
		}
	}
	t.readClaims()
}
