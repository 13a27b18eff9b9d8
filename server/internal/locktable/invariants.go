package locktable

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// CheckInvariants restates every invariant of the table from scratch, without its indexes, and tells the
// first that does not hold. It is for tests: it costs the whole state.
func (t *Table) CheckInvariants() error {
	for _, check := range []func() error{
		t.checkHash, t.checkSessions, t.checkGrants, t.checkLocks, t.checkOrder, t.checkGraph, t.checkTimers,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// checkHash: the sum that is kept up to date is that of all entities, each with the hash of what it is
// now, or dirty (HF-10.5).
func (t *Table) checkHash() error {
	sum, n, dirty := uint64(0), 0, 0
	for p := (entityPlace{}); ; {
		e, more := t.es.next(&p)
		if !more {
			break
		}
		if e == nil {
			continue
		}
		n++
		node := e.node()
		if node.gone || !node.member || t.es.at(node.ref()) != e {
			return fmt.Errorf("entity %T is in the list and gone", e)
		}
		if node.counted {
			sum += node.hash
		}
		switch {
		case node.dirty == 0 && (!node.counted || node.hash != xxhash.Sum64(e.encode(nil))):
			return fmt.Errorf("entity %T has changed and is not dirty: %+v", e, e)
		case node.dirty != 0 && t.es.dirty.refs[node.dirty-t.es.dirty.first] != node.ref():
			return fmt.Errorf("entity %T is not in the queue of dirty ones", e)
		case node.dirty != 0:
			dirty++
		}
	}
	if sum != t.es.hash {
		return fmt.Errorf("hash is %x, that of all %d entities is %x", t.es.hash, n, sum)
	}
	for _, r := range t.es.dirty.refs[t.es.dirty.head:] {
		if r != 0 {
			dirty--
		}
	}
	if dirty != 0 || t.es.dirty.len() > dirtyMost {
		return fmt.Errorf("of %d in the queue of dirty entities, %d are not", t.es.dirty.len(), -dirty)
	}
	return nil
}

// checkSessions: what lives has a deadline ahead; kept answers and floor fit (HF-2.3, HF-7.2).
func (t *Table) checkSessions() error {
	live, kept, owners := map[string]uint32{}, uint32(0), 0
	next := t.NthSessionID(t.g.lastSession + 1)
	for _, s := range t.sessionsByID() {
		if s.id == next {
			return fmt.Errorf("session ID %d would be assigned again", s.id)
		}
		if s.alive() {
			live[s.principal]++
			if s.deadline <= t.g.time {
				return fmt.Errorf("session %d lives past its deadline %d, T is %d", s.id, s.deadline, t.g.time)
			}
		}
		if err := t.checkAnswers(s); err != nil {
			return fmt.Errorf("session %d: %w", s.id, err)
		}
		kept += s.kept.size
		if err := s.checkOwners(); err != nil {
			return err
		}
		owners += s.owners.used
	}
	if t.owners.used != owners {
		return fmt.Errorf("slab has %d owners, want %d", t.owners.used, owners)
	}
	if !noTerms.isDefault() {
		return fmt.Errorf("shared grant extras were modified: %v", noTerms)
	}
	if t.es.answers.used != int(kept) || t.answerIndex.len() != int(kept) {
		return fmt.Errorf("slab has %d deduplication entries and index has %d, want %d",
			t.es.answers.used, t.answerIndex.len(), kept)
	}
	if w := &noWaits; w.requests != nil || w.aim != 0 || w.among != 0 || w.seen || w.touched {
		return fmt.Errorf("the waits that owners share are %v", noWaits)
	}
	for principal, n := range t.principals {
		if live[principal] != n {
			return fmt.Errorf("principal %q: %d sessions are counted, %d live", principal, n, live[principal])
		}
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
		if o.session != s || s.findOwner(o.key) != o || o.soleGrant != 0 && o.soleGrant != grantRef(g.place) {
			return fmt.Errorf("grant %d is not linked to its owner", g.id)
		}
	}
	for r := s.waits.first; r != nil; r = r.mine.next {
		if !r.inOrder() {
			continue
		}
		grants[r.ownerKey] += 0
		if s.findOwner(r.ownerKey) != r.owner {
			return fmt.Errorf("owner of waiter %s is not registered", r.arrival)
		}
	}
	if s.owners.used != len(grants) {
		return fmt.Errorf("session %d has %d registered owners, want %d", s.id, s.owners.used, len(grants))
	}
	for _, key := range slices.Sorted(maps.Keys(grants)) {
		if o := s.findOwner(key); o.grants != grants[key] {
			return fmt.Errorf("owner %s has a grant count of %d, want %d", who(s.id, key), o.grants, grants[key])
		}
	}
	return nil
}

// checkAnswers: kept answers are in order of completion and found by their ids (HF-7.2).
func (t *Table) checkAnswers(s *session) error {
	if int(s.kept.size) > t.tuning.DedupEntries {
		return fmt.Errorf("%d answers are kept", s.kept.size)
	}
	n, last := uint32(0), uint64(0)
	for a := range t.eachAnswer(s) {
		switch {
		case n > 0 && a.completed <= last:
			return fmt.Errorf("answers out of order")
		case t.answer(s, a.request) != a || s.waiting[a.request] != nil || a.session != s || a.request < s.lowest:
			return fmt.Errorf("answer %d", a.request)
		case a.grant != 0 && t.es.grants.at(a.grant).id != a.grantID:
			return fmt.Errorf("answer %d tells of another grant", a.request)
		}
		n, last = n+1, a.completed
	}
	if n != s.kept.size {
		return fmt.Errorf("%d answers, %d are counted", n, s.kept.size)
	}
	return nil
}

// checkGrants: tokens were given, claims are sorted, each hold is what the named claims imply, and
// nothing lives past its deadline but what is ending (HF-3.3, HF-5.1, HF-6.1).
func (t *Table) checkGrants() error {
	tokens, holds := map[Token]bool{}, 0
	all, found := t.grantsByID(), t.grantIndex.len()
	if found != len(all) || t.live != len(all) {
		return fmt.Errorf("%d grants, %d found by id, %d counted", len(all), found, t.live)
	}
	for _, g := range all {
		token := g.token()
		inherited := GrantID(token) < g.id
		switch {
		case t.grant(g.id) != g:
			return fmt.Errorf("grant %d is not found", g.id)
		case tokens[token] && !inherited:
			return fmt.Errorf("token %d twice", token)
		case inherited && g.parents == nil || uint64(token)&(1<<counterBits-1) > t.g.counter:
			return fmt.Errorf("grant %d has token %d", g.id, token)
		case g.depth < 1 || g.ended != NotEnded:
			return fmt.Errorf("grant %d has depth %d, ended %d", g.id, g.depth, g.ended)
		case !g.isEnding() && (g.leaseEnd != 0 && g.leaseEnd <= t.g.time || g.maxHoldEnd() != 0 && g.maxHoldEnd() <= t.g.time):
			return fmt.Errorf("grant %d lives past its deadline", g.id)
		case g.ending != NotEnded && !t.isPutOff(endGrant, g.id) && g.session().alive():
			return fmt.Errorf("grant %d is ending and not in the backlog", g.id)
		}
		tokens[token] = true
		var held []Claim
		for h := range g.eachHold() {
			held = append(held, Claim{t.lockOf(h).name, h.mode})
			if t.grantOf(h) != g {
				return fmt.Errorf("grant %d has a hold of another", g.id)
			}
		}
		if want := expand(nil, g.named(nil)); !slices.Equal(held, want) {
			return fmt.Errorf("grant %d holds %v, its claims come to %v", g.id, held, want)
		}
		holds += len(held)
	}
	if t.holds.used != holds {
		return fmt.Errorf("%d holds, %d in their slab", holds, t.holds.used)
	}
	return nil
}

func (t *Table) isPutOff(kind backlogKind, id GrantID) bool {
	for _, it := range t.backlog.all() {
		if it.kind == kind && it.grant == id {
			return true
		}
	}
	return false
}

// checkLocks: counts and joins are those of what stands on the name, and holders are compatible
// (HF-3.1, HF-3.2).
func (t *Table) checkLocks() error {
	locks, stances := 0, 0
	for _, sp := range t.spacesByName() {
		if c := sp.noCrowd; c.queued != 0 || c.first != nil || c.tombstones != nil || c.isDirty || c.lock != nil || c.parent != nil ||
			c.holds.size != 0 || c.owners != (modeCounts{}) || c.held != (modeCounts{}) || c.waiting != (modeCounts{}) {
			return fmt.Errorf("the crowd that the locks of %s share is %v", sp.name, *c)
		}
		locks += sp.sorted.len()
		last, seen := "", 0
		for l := range sp.sorted.from("", "") {
			switch {
			case seen > 0 && l.name <= last:
				return fmt.Errorf("lock %s is listed behind %s", l.name, last)
			case sp.find(l.name) != l || l.space != sp || t.locks.at(l.self) != l:
				return fmt.Errorf("lock %s is not found", l.name)
			case l.parent != nil && l.parent != sp.find(parentOf(l.name)):
				return fmt.Errorf("lock %s has another parent", l.name)
			case !sp.sorted.has(l):
				return fmt.Errorf("lock %s is not at its spot", l.name)
			case l.holders() == 0 && l.queued == 0 && l.tombstones == nil:
				return fmt.Errorf("lock %s is empty and kept", l.name)
			}
			n, err := l.check()
			if err != nil {
				return fmt.Errorf("lock %s: %w", l.name, err)
			}
			last, seen, stances = l.name, seen+1, stances+n
		}
		if seen != sp.sorted.len() {
			return fmt.Errorf("%d locks are listed, there are %d", seen, sp.sorted.len())
		}
	}
	if t.lockIndex.len() != locks || t.locks.used != locks {
		return fmt.Errorf("%d locks, %d found by name, %d in their slab", locks, t.lockIndex.len(), t.locks.used)
	}
	if t.stances.len() != stances {
		return fmt.Errorf("owners have %d stances, %d are found", stances, t.stances.len())
	}
	return nil
}

// has tells whether a lock stands where it says, and where its name belongs.
func (s *sortedLocks) has(l *lock) bool {
	if l.spot.isFresh() {
		return s.fresh[l.spot] == l.self
	}
	shelf := s.ranges[s.rangeOf(l.name)].shelf
	return l.spot.shelf() == shelf && slices.Index(s.shelves[shelf], l.self) == l.spot.place()
}

// check checks a lock, and counts the owners that are to be found by it.
func (l *lock) check() (stances int, err error) {
	covers, shuts, counts := map[*owner]Mode{}, map[*owner]Mode{}, map[*owner]int32{}
	var held, owners, waiting modeCounts
	last, holds := GrantID(0), 0
	for h := range l.eachHold() {
		g := l.space.t.grantOf(h)
		if g.id <= last {
			return 0, fmt.Errorf("holds out of order")
		}
		last = g.id
		holds++
		held[h.mode]++
		o := l.space.t.ownerOf(h)
		counts[o]++
		shuts[o] = shuts[o].Join(h.mode)
		if g.ending == NotEnded {
			covers[o] = covers[o].Join(h.mode)
		}
		if l.space.t.lockOf(h) != l || h.staked != (l.space.t.stanceRef(l, o)&stakeBit != 0) {
			return 0, fmt.Errorf("hold of grant %d is astray", g.id)
		}
	}
	if holds != l.holders() || l.crowded() && l.only != 0 {
		return 0, fmt.Errorf("%d holds, %d counted", holds, l.holders())
	}
	for o, mode := range shuts {
		owners[mode]++
		if s, n := l.stanceOf(o); s != (stance{covers[o], mode}) || n != counts[o] {
			return 0, fmt.Errorf("stance of %s", who(o.session.id, o.key))
		}
	}
	if err := l.checkExclusion(); err != nil {
		return 0, err
	}
	queued, plain, within := 0, 0, 0
	for p := l.first; p != nil; p = p.next {
		queued++
		if r := p.request; len(r.owner.requests) == 1 && len(r.named) == 1 && p == &r.places[len(r.places)-1] {
			plain++
		}
		if len(p.request.owner.requests) == 1 && p.request.isWithin(l) {
			within++
		}
		if p.next != nil && p.next.request.label <= p.request.label {
			return 0, fmt.Errorf("queue out of order")
		}
		if p.satisfied != covers[p.request.owner].Covers(p.mode) {
			return 0, fmt.Errorf("place of %s", p.request.arrival)
		}
		if !p.satisfied {
			waiting[p.mode]++
		}
	}
	if !l.crowded() {
		return 0, nil
	}
	owners[None], l.owners[None], held[None], l.held[None] = 0, 0, 0, 0
	if l.holds.size == 0 && l.queued == 0 && l.tombstones == nil {
		return 0, fmt.Errorf("a crowd of nobody")
	}
	if err := l.checkAlike(); err != nil {
		return 0, err
	}
	if held != l.held || owners != l.owners || waiting != l.waiting || queued != l.queued || plain != l.plain || within != l.within {
		return 0, fmt.Errorf("counts: held %v, owners %v, waiting %v, queued %d, plain %d, within %d",
			l.held, l.owners, l.waiting, l.queued, l.plain, l.within)
	}
	for o := range shuts {
		if o.isIndexed() {
			stances++
		}
	}
	return stances, nil
}

// checkExclusion verifies that grants of different owners conflict only if one is a parent of the
// other (HF-3.1, HF-5.4).
func (l *lock) checkExclusion() error {
	var earlier [modeCount][]*grant
	overlapped := false
	for h := range l.eachHold() {
		g := l.space.t.grantOf(h)
		for mode := range modeCount {
			if compatible[h.mode][mode] {
				continue
			}
			for _, other := range earlier[mode] {
				if g.owner == other.owner {
					continue
				}
				if !slices.Contains(g.parents, other.id) {
					return fmt.Errorf("grants %d and %d hold it in %s and %s", other.id, g.id, mode, h.mode)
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
