package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	// maxSubtableWork limits the entities, holds and queue entries that a subtable visits.
	maxSubtableWork = 20_000
	// maxSubtableBytes limits the encoded size of a subtable.
	maxSubtableBytes = 4 << 20
)

// subtable selects a part of the table that behaves as it does in the whole: some grants and requests,
// and everything that is connected to them by a conflict, a waiting owner or nesting. Grants that merely
// share an ancestor are not connected, so a subtable is usually small. It does not modify the table.
type subtable struct {
	t        *Table
	entities []entity
	seen     map[any]bool // entities, owners, conflictSets and drainedSessions
	work     int
}

// conflictSet identifies the waiters, or else the holds and tombstones, that conflict with a claim.
type conflictSet struct {
	lock    *lock
	mode    lockcmd.Mode
	waiters bool
}

// drainedSession identifies the grants of a session, each of which exempts its requests from a drain.
type drainedSession struct{ *session }

func newSubtable(t *Table) *subtable { return &subtable{t: t, seen: map[any]bool{}} }

// spend counts work before it is done, and reports whether it is within the limit.
func (x *subtable) spend(work int) bool {
	x.work += work
	return x.work <= maxSubtableWork
}

// visit reports whether key is new and the limit has not been reached.
func (x *subtable) visit(key any) bool {
	if !x.spend(1) || x.seen[key] {
		return false
	}
	x.seen[key] = true
	return true
}

func (x *subtable) add(e entity) {
	if x.visit(e) {
		x.entities = append(x.entities, e)
	}
}

func (x *subtable) addWholeSession(s *session) {
	x.add(s)
	if !x.spend(int(s.grants.Len) + s.waits.Len) {
		return
	}
	for g := range s.eachGrant() {
		x.add(g)
	}
	for r := s.waits.First; r != nil; r = r.sessionLinks.Next {
		if r.isQueued() {
			x.add(r)
		}
	}
}

// snapshot adds everything that is connected and returns input for Restore, or nil if a limit is
// exceeded.
func (x *subtable) snapshot() []byte {
	var requests []*request
	data := codec.AppendRecord(nil, x.t.globals.encode)
	for i := 0; i < len(x.entities) && x.spend(0) && len(data) <= maxSubtableBytes; i++ {
		switch e := x.entities[i].(type) {
		case *request:
			x.followRequest(e)
			requests = append(requests, e)
			continue
		case *grant:
			x.followGrant(e)
		}
		data = codec.AppendRecord(data, x.entities[i].encode)
	}
	if !x.spend(0) {
		return nil
	}
	slices.SortFunc(requests, func(a, b *request) int { return cmp.Compare(a.label, b.label) })
	var relinked request
	for i := 0; i < len(requests) && len(data) <= maxSubtableBytes; i++ {
		predecessor := relinked.arrival
		relinked = *requests[i]
		relinked.predecessor, relinked.reviewNext = predecessor, false
		data = codec.AppendRecord(data, relinked.encode)
	}
	if len(data) > maxSubtableBytes {
		return nil
	}
	return codec.AppendEnd(data)
}

func (x *subtable) followGrant(g *grant) {
	x.followOwner(g.owner)
	for child := range g.session().ns.childrenOf(g.id) {
		x.add(child)
	}
	for h := range g.eachHold() {
		x.addWaiters(x.t.lockOf(h), h.mode)
	}
}

func (x *subtable) followRequest(r *request) {
	x.followOwner(r.owner)
	for parent := range x.t.liveGrants(r.parents) {
		x.add(parent)
	}
	x.addSuspensions(r.ns)
	if x.t.draining[r.ns.name] == lockcmd.Draining && x.visit(drainedSession{r.session}) {
		x.addWholeSession(r.session)
	}
	for i := range r.entries { // a deferred request has the wanted modes once it is admitted
		x.addWaiters(r.entries[i].lock, r.entries[i].wanted)
		x.addHolders(r.entries[i].lock, r.entries[i].wanted)
	}
}

// addSuspensions adds the freezes and the placement, which stop a request that loses its exemption.
func (x *subtable) addSuspensions(ns *namespace) {
	if !x.visit(ns) {
		return
	}
	for _, f := range x.t.freezes[ns.name] {
		x.add(f)
	}
	if p := x.t.placements[ns.name]; p != nil {
		x.add(p)
	}
}

func (x *subtable) followOwner(o *owner) {
	if ds := &o.session.ns.declarations; ds.owners[o].job != nil {
		x.addJobs(ds)
	}
	x.add(o.session)
	if len(o.requests) == 0 || !x.visit(o) {
		return
	}
	for _, r := range o.requests {
		x.add(r)
	}
	if x.spend(int(o.grants.Len)) {
		for held := range o.eachGrant() {
			x.add(held)
		}
	}
}

func (x *subtable) addWaiters(l *lock, mode lockcmd.Mode) {
	x.addSemaphore(l.semaphore)
	if !x.visit(conflictSet{l, mode, true}) {
		return
	}
	for m, qe := range l.firstOf {
		for ; qe != nil && !mode.Compatible(lockcmd.Mode(m)) && x.spend(0); qe = qe.nextInMode {
			x.add(qe.request)
		}
	}
}

func (x *subtable) addHolders(l *lock, mode lockcmd.Mode) {
	if !x.visit(conflictSet{l, mode, false}) {
		return
	}
	if l.conflictingHolds(mode) > 0 && x.spend(l.holders()) {
		for h := range l.eachHold() {
			if !mode.Compatible(h.mode) {
				x.add(x.t.grantOf(h))
			}
		}
	}
	if l.delayed.conflicting(mode) > 0 && x.spend(mapOf(l.tombstones).Len()) {
		for ts := range l.eachTombstone() {
			x.add(ts)
		}
	}
}
