package locktable

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// CheckInvariants recomputes the derived state and returns the first violated invariant. It reads
// the whole table and is intended for tests.
func (t *Table) CheckInvariants() error {
	if t.isV0() {
		return t.checkMigratedCopy()
	}
	for _, check := range []func() error{
		t.checkHash, t.checkSessions, t.checkGrants, t.checkLocks, t.checkOrder, t.checkGraph, t.checkSemaphores, t.checkTimers,
		t.checkSuspensions, t.checkListeners, t.checkOperatorDeadlines, t.checkPlacements,
		t.checkPolicy, t.checkTokens, t.checkAccounts, t.checkDeclarations,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// checkHash verifies that the state hash is the sum of the entity hashes, and that every modified
// entity is marked dirty (HF-10.5).
func (t *Table) checkHash() error {
	sum, n, dirty := uint64(0), 0, 0
	for cursor := (entityCursor{}); ; {
		e, more := t.store.next(&cursor)
		if !more {
			break
		}
		if e == nil {
			continue
		}
		n++
		node := e.header()
		if node.dropped || !node.registered || t.store.at(node.ref()) != e {
			return fmt.Errorf("entity %T is stored but not registered", e)
		}
		if node.hashed {
			sum += node.hash
		}
		switch {
		case node.dirtySeq == 0 && (!node.hashed || node.hash != xxhash.Sum64(e.encode(nil))):
			return fmt.Errorf("entity %T was modified without touch: %+v", e, e)
		case node.dirtySeq != 0 && t.store.dirty.refs[node.dirtySeq-t.store.dirty.baseSeq] != node.ref():
			return fmt.Errorf("dirty entity %T is not in the dirty queue", e)
		case node.dirtySeq != 0:
			dirty++
		}
	}
	if sum != t.store.hash {
		return fmt.Errorf("state hash is %x, but the %d entities sum to %x", t.store.hash, n, sum)
	}
	for _, r := range t.store.dirty.refs[t.store.dirty.head:] {
		if r != 0 {
			dirty--
		}
	}
	if dirty != 0 || t.store.dirty.len() > maxDirty {
		return fmt.Errorf("dirty queue has %d entries, of which %d are clean", t.store.dirty.len(), -dirty)
	}
	return nil
}

// checkSessions verifies session deadlines, owners and deduplication entries (HF-2.3,
// HF-7.2).
func (t *Table) checkSessions() error {
	entries, owners := uint32(0), 0
	next := t.NthSessionID(t.globals.sessionsOpened + 1)
	for _, s := range t.sessionsByID() {
		if s.id == next {
			return fmt.Errorf("session ID %d would be assigned again", s.id)
		}
		if s.alive() && s.deadline <= t.globals.time && !t.hasDueTimer() {
			return fmt.Errorf("session %d is alive past its deadline %d at time %d", s.id, s.deadline, t.globals.time)
		}
		if err := t.checkDedup(s); err != nil {
			return fmt.Errorf("session %d: %w", s.id, err)
		}
		entries += s.dedup.Len
		if err := s.checkOwners(); err != nil {
			return err
		}
		owners += s.owners.Len()
	}
	if t.owners.Len() != owners {
		return fmt.Errorf("slab has %d owners, want %d", t.owners.Len(), owners)
	}
	if !noExtras.isDefault() {
		return fmt.Errorf("shared grant extras were modified: %v", noExtras)
	}
	if t.store.dedup.Len() != int(entries) || t.dedupIndex.Len() != int(entries) {
		return fmt.Errorf("slab has %d deduplication entries and index has %d, want %d",
			t.store.dedup.Len(), t.dedupIndex.Len(), entries)
	}
	if w := &noWaits; w.requests != nil || w.targetGen != 0 || w.isBranching || w.visited || w.isSuspect {
		return fmt.Errorf("shared noWaits was modified: %v", noWaits)
	}
	return nil
}

// checkOwners verifies that exactly the owners that hold or wait are registered, and that their
// grant counts are correct.
func (s *session) checkOwners() error {
	grants := map[string]uint32{}
	for g := range s.eachGrant() {
		o := g.owner
		grants[o.key]++
		if o.session != s || s.findOwner(o.key) != o || o.soleGrant != 0 && o.soleGrant != grantRef(g.slot) {
			return fmt.Errorf("grant %d is not linked to its owner", g.id)
		}
	}
	for r := s.waits.First; r != nil; r = r.sessionLinks.Next {
		if !r.isQueued() {
			continue
		}
		grants[r.ownerKey] += 0
		if s.findOwner(r.ownerKey) != r.owner {
			return fmt.Errorf("owner of waiter %s is not registered", r.arrival)
		}
	}
	if s.owners.Len() != len(grants) {
		return fmt.Errorf("session %d has %d registered owners, want %d", s.id, s.owners.Len(), len(grants))
	}
	for _, key := range slices.Sorted(maps.Keys(grants)) {
		if o := s.findOwner(key); o.grants.Len != grants[key] {
			return fmt.Errorf("owner %s has a grant count of %d, want %d", formatOwner(s.id, key), o.grants.Len, grants[key])
		}
	}
	return nil
}

// checkDedup verifies that a session's entries are indexed and in completion order (HF-7.2).
func (t *Table) checkDedup(s *session) error {
	if int(s.dedup.Len) > t.tuning.DedupEntries {
		return fmt.Errorf("too many deduplication entries: %d", s.dedup.Len)
	}
	n, last := uint32(0), uint64(0)
	for entry := range t.eachDedupEntry(s) {
		switch {
		case n > 0 && entry.seq <= last:
			return fmt.Errorf("deduplication entries are out of order")
		case t.findDedupEntry(s, entry.request) != entry || s.waitsByID[entry.request] != nil ||
			entry.session != s || entry.request < s.minDedupID:
			return fmt.Errorf("deduplication entry %d is indexed incorrectly", entry.request)
		case entry.grant != 0 && t.store.grants.At(entry.grant).id != entry.grantID:
			return fmt.Errorf("deduplication entry %d refers to the wrong grant", entry.request)
		}
		n, last = n+1, entry.seq
	}
	if n != s.dedup.Len {
		return fmt.Errorf("found %d deduplication entries, but the count is %d", n, s.dedup.Len)
	}
	return nil
}

// checkGrants verifies that tokens are valid, that holds match the named claims, and that expired
// grants are ending (HF-3.3, HF-5.1, HF-6.1).
func (t *Table) checkGrants() error {
	scheduled := t.scheduledGrants()
	tokens, holds := map[lockcmd.Token]bool{}, 0
	all, found := t.grantsByID(), t.grantIndex.Len()
	if found != len(all) || t.grantCount != len(all) {
		return fmt.Errorf("found %d grants, but the index has %d and the count is %d", len(all), found, t.grantCount)
	}
	for _, g := range all {
		token := g.token()
		inherited := lockcmd.GrantID(token) < g.id
		switch {
		case t.grant(g.id) != g:
			return fmt.Errorf("grant %d is not indexed", g.id)
		case tokens[token] && !inherited:
			return fmt.Errorf("duplicate token %d", token)
		case inherited && g.entered == nil || uint64(token) > t.globals.tokenCounter:
			return fmt.Errorf("grant %d has invalid token %d", g.id, token)
		case g.depth < 1 || g.ended != lockcmd.NotEnded:
			return fmt.Errorf("grant %d has depth %d, ended %d", g.id, g.depth, g.ended)
		case !g.isEnding() && !t.hasDueTimer() &&
			(g.leaseEnd != 0 && g.leaseEnd <= t.globals.time || g.finalDeadline() != 0 && g.finalDeadline() <= t.globals.time):
			return fmt.Errorf("grant %d is live past its deadline", g.id)
		case g.ending != lockcmd.NotEnded && !scheduled[g.id] && g.session().alive():
			return fmt.Errorf("grant %d is ending and not in the backlog", g.id)
		}
		tokens[token] = true
		var held []lockcmd.Claim
		for h := range g.eachHold() {
			held = append(held, t.lockOf(h).claimOf(g, h.mode))
			if t.grantOf(h) != g || g.modeOn(t.lockOf(h).name) != h.mode {
				return fmt.Errorf("grant %d lists a hold of another grant", g.id)
			}
		}
		if want := lockcmd.ExpandClaims(nil, g.namedClaims(nil)); !slices.Equal(held, want) {
			return fmt.Errorf("grant %d holds %v, want %v", g.id, held, want)
		}
		holds += len(held)
	}
	if t.holds.Len() != holds {
		return fmt.Errorf("found %d holds, but the slab has %d", holds, t.holds.Len())
	}
	return nil
}

// scheduledGrants returns the grants that have a backlog item of their own.
func (t *Table) scheduledGrants() map[lockcmd.GrantID]bool {
	ids := map[lockcmd.GrantID]bool{}
	for _, q := range t.backlog.queues {
		for _, item := range q.items[q.head:] {
			if item.kind == itemEndGrant {
				ids[item.grant] = true
			}
		}
	}
	return ids
}

// checkLocks verifies the lock indexes and checks every lock (HF-3.1, HF-3.2).
func (t *Table) checkLocks() error {
	locks, indexed := 0, 0
	for _, ns := range t.namespacesByName() {
		if c := ns.noContention; c.queued != 0 || c.first != nil || c.tombstones != nil || c.isWoken || c.lock != nil || c.parent != nil ||
			c.holds.Len != 0 || c.owners != (modeCounts{}) || c.held != (modeCounts{}) || c.waiting != (modeCounts{}) {
			return fmt.Errorf("shared contention of namespace %s was modified: %v", ns.name, *c)
		}
		locks += ns.names.len()
		last, seen := "", 0
		for l := range ns.names.ascend("", "") {
			switch {
			case seen > 0 && l.name <= last:
				return fmt.Errorf("lock %s is listed after %s", l.name, last)
			case ns.find(l.name) != l || l.ns != ns || t.locks.At(l.self) != l:
				return fmt.Errorf("lock %s is not indexed", l.name)
			case l.parent != nil && l.parent != ns.find(lockcmd.ParentOf(l.name)):
				return fmt.Errorf("lock %s has the wrong cached parent", l.name)
			case !ns.names.has(l):
				return fmt.Errorf("lock %s has the wrong name index slot", l.name)
			case l.holders() == 0 && l.queued == 0 && l.tombstones == nil:
				return fmt.Errorf("unused lock %s was not freed", l.name)
			}
			n, err := l.check()
			if err != nil {
				return fmt.Errorf("lock %s: %w", l.name, err)
			}
			last, seen, indexed = l.name, seen+1, indexed+n
		}
		if seen != ns.names.len() {
			return fmt.Errorf("listed %d locks, want %d", seen, ns.names.len())
		}
	}
	if t.lockIndex.Len() != locks || t.locks.Len() != locks {
		return fmt.Errorf("found %d locks, but the index has %d and the slab has %d", locks, t.lockIndex.Len(), t.locks.Len())
	}
	if t.holdIndex.Len() != indexed {
		return fmt.Errorf("hold index should have %d entries, but has %d", indexed, t.holdIndex.Len())
	}
	return nil
}

// has reports whether l is stored at l.slot and that slot is valid for its name.
func (x *nameIndex) has(l *lock) bool {
	if l.slot.isRecent() {
		return x.recent[l.slot] == l.self
	}
	bucketID := x.ranges[x.rangeOf(l.name)].bucket
	return l.slot.bucket() == bucketID && slices.Index(x.buckets[bucketID], l.self) == l.slot.offset()
}

// check verifies a lock's counts, holders and queue. It returns how many entries the lock should
// have in Table.holdIndex.
func (l *lock) check() (indexed int, err error) {
	covers, excludes, counts := map[*owner]lockcmd.Mode{}, map[*owner]lockcmd.Mode{}, map[*owner]int32{}
	var held, owners, waiting modeCounts
	last, holds := lockcmd.GrantID(0), 0
	for h := range l.eachHold() {
		g := l.ns.t.grantOf(h)
		if g.id <= last {
			return 0, fmt.Errorf("holds out of order")
		}
		last = g.id
		holds++
		held[h.mode]++
		o := l.ns.t.ownerOf(h)
		counts[o]++
		excludes[o] = excludes[o].Join(h.mode)
		if g.ending == lockcmd.NotEnded {
			covers[o] = covers[o].Join(h.mode)
		}
		if l.ns.t.lockOf(h) != l || h.grouped != (l.ns.t.findHolds(l, o)&groupBit != 0) {
			return 0, fmt.Errorf("hold of grant %d has the wrong target", g.id)
		}
	}
	if holds != l.holders() || l.inflated() && l.soleRef != 0 {
		return 0, fmt.Errorf("found %d holds, but the count is %d", holds, l.holders())
	}
	for o, mode := range excludes {
		owners[mode]++
		if s, n := l.modeOf(o); s != (effectiveMode{covers[o], mode}) || n != counts[o] {
			return 0, fmt.Errorf("wrong effective mode for owner %s", formatOwner(o.session.id, o.key))
		}
	}
	if err := l.checkExclusion(); err != nil {
		return 0, err
	}
	queued, simple, within := 0, 0, 0
	for qe := l.first; qe != nil; qe = qe.next {
		queued++
		if r := qe.request; len(r.owner.requests) == 1 && len(r.named) == 1 && qe == &r.entries[len(r.entries)-1] {
			simple++
		}
		if len(qe.request.owner.requests) == 1 && qe.request.isWithin(l) {
			within++
		}
		if qe.next != nil && qe.next.request.label <= qe.request.label {
			return 0, fmt.Errorf("queue out of order")
		}
		if qe.satisfied != covers[qe.request.owner].Covers(qe.mode) {
			return 0, fmt.Errorf("wrong satisfied flag for waiter %s", qe.request.arrival)
		}
		if !qe.satisfied {
			waiting[qe.mode]++
		}
	}
	if !l.inflated() {
		return 0, nil
	}
	owners[lockcmd.None], l.owners[lockcmd.None], held[lockcmd.None], l.held[lockcmd.None] = 0, 0, 0, 0
	if l.holds.Len == 0 && l.queued == 0 && l.tombstones == nil {
		return 0, fmt.Errorf("lock is inflated but unused")
	}
	if err := l.checkModeLists(); err != nil {
		return 0, err
	}
	if held != l.held || owners != l.owners || waiting != l.waiting || queued != l.queued || simple != l.simple || within != l.within {
		return 0, fmt.Errorf("wrong counts: held %v, owners %v, waiting %v, queued %d, simple %d, within %d",
			l.held, l.owners, l.waiting, l.queued, l.simple, l.within)
	}
	for o := range excludes {
		if o.isIndexed() {
			indexed++
		}
	}
	return indexed, nil
}

// checkExclusion verifies that grants of different owners conflict only if one has entered the
// other (HF-3.1, HF-5.4).
func (l *lock) checkExclusion() error {
	var earlier [lockcmd.ModeCount][]*grant
	overlapped := false
	for h := range l.eachHold() {
		g := l.ns.t.grantOf(h)
		for mode := range lockcmd.ModeCount {
			if h.mode.Compatible(mode) {
				continue
			}
			for _, other := range earlier[mode] {
				if g.owner == other.owner {
					continue
				}
				if !g.enters(other.id) {
					return fmt.Errorf("grants %d and %d hold conflicting modes %s and %s", other.id, g.id, mode, h.mode)
				}
				overlapped = true
			}
		}
		earlier[h.mode] = append(earlier[h.mode], g)
	}
	if overlapped != l.overlapped {
		return fmt.Errorf("overlapped is %v, want %v", l.overlapped, overlapped)
	}
	return nil
}
