package view

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

const (
	// MaxSubtableWork limits the entities, holds and queue entries that a subtable visits.
	MaxSubtableWork = 20_000
	// maxSubtableBytes limits the encoded size of a subtable.
	maxSubtableBytes = 4 << 20
)

// subtable selects a part of the table that behaves as it does in the whole: some grants and requests,
// and everything that is connected to them by a conflict, a waiting owner or nesting. Grants that merely
// share an ancestor are not connected, so a subtable is usually small. It does not modify the table.
type subtable struct {
	st       *state.State
	entities []state.Entity
	seen     map[any]bool // entities, owners, conflictSets and drainedSessions
	work     int
}

// drainedSession identifies the grants of a session, each of which exempts its requests from a drain.
type drainedSession struct{ *state.Session }

func newSubtable(st *state.State) *subtable { return &subtable{st: st, seen: map[any]bool{}} }

// spend counts work before it is done, and reports whether it is within the limit.
func (x *subtable) spend(work int) bool {
	x.work += work
	return x.work <= MaxSubtableWork
}

// visit reports whether key is new and the limit has not been reached.
func (x *subtable) visit(key any) bool {
	if !x.spend(1) || x.seen[key] {
		return false
	}
	x.seen[key] = true
	return true
}

func (x *subtable) add(e state.Entity) {
	if x.visit(e) {
		x.entities = append(x.entities, e)
	}
}

func (x *subtable) addWholeSession(s *state.Session) {
	x.add(s)
	if !x.spend(int(s.Grants.Len) + s.Waits.Len) {
		return
	}
	for g := range s.EachGrant() {
		x.add(g)
	}
	for r := s.Waits.First; r != nil; r = r.SessionLinks.Next {
		if r.IsQueued() {
			x.add(r)
		}
	}
}

// snapshot adds everything that is connected and returns input for Restore, or nil if a limit is
// exceeded.
func (x *subtable) snapshot() []byte {
	var requests []*state.Request
	data := codec.AppendRecord(nil, x.st.Globals.Encode)
	for i := 0; i < len(x.entities) && x.spend(0) && len(data) <= maxSubtableBytes; i++ {
		switch e := x.entities[i].(type) {
		case *state.Request:
			x.followRequest(e)
			requests = append(requests, e)
			continue
		case *state.Grant:
			x.followGrant(e)
		}
		data = codec.AppendRecord(data, x.entities[i].Encode)
	}
	if !x.spend(0) {
		return nil
	}
	slices.SortFunc(requests, func(a, b *state.Request) int { return cmp.Compare(a.Label, b.Label) })
	var relinked state.Request
	for i := 0; i < len(requests) && len(data) <= maxSubtableBytes; i++ {
		predecessor := relinked.Arrival
		relinked = *requests[i]
		relinked.Predecessor, relinked.ReviewNext = predecessor, false
		data = codec.AppendRecord(data, relinked.Encode)
	}
	if len(data) > maxSubtableBytes {
		return nil
	}
	return codec.AppendEnd(data)
}

func (x *subtable) followGrant(g *state.Grant) {
	x.followOwner(g.Owner)
	for child := range g.Session().NS.ChildrenOf(g.ID) {
		x.add(child)
	}
	for h := range g.EachHold() {
		x.addWaiters(x.st.LockOf(h), h.Mode)
	}
}

func (x *subtable) followRequest(r *state.Request) {
	x.followOwner(r.Owner)
	for parent := range x.st.LiveGrants(r.Parents) {
		x.add(parent)
	}
	x.addSuspensions(r.NS)
	if x.st.Draining[r.NS.Name] == lockcmd.Draining && x.visit(drainedSession{r.Session}) {
		x.addWholeSession(r.Session)
	}
	for i := range r.Entries { // a deferred request has the wanted modes once it is admitted
		x.addWaiters(r.Entries[i].Lock, r.Entries[i].Wanted)
		x.addHolders(r.Entries[i].Lock, r.Entries[i].Wanted)
	}
}

// addSuspensions adds the freezes and the placement, which stop a request that loses its exemption.
func (x *subtable) addSuspensions(ns *state.Namespace) {
	if !x.visit(ns) {
		return
	}
	for _, f := range x.st.Freezes[ns.Name] {
		x.add(f)
	}
	if p := x.st.Placements[ns.Name]; p != nil {
		x.add(p)
	}
}

func (x *subtable) followOwner(o *state.Owner) {
	if ds := &o.Session.NS.Declarations; ds.Owners[o].Job != nil {
		x.addJobs(ds)
	}
	x.add(o.Session)
	if len(o.Requests) == 0 || !x.visit(o) {
		return
	}
	for _, r := range o.Requests {
		x.add(r)
	}
	if x.spend(int(o.Grants.Len)) {
		for held := range o.EachGrant() {
			x.add(held)
		}
	}
}

func (x *subtable) addWaiters(l *state.Lock, mode lockcmd.Mode) {
	x.addSemaphore(l.Semaphore)
	if !x.visit(state.ConflictSet{Lock: l, Mode: mode, Waiters: true}) {
		return
	}
	for m, qe := range l.FirstOf {
		for ; qe != nil && !mode.Compatible(lockcmd.Mode(m)) && x.spend(0); qe = qe.NextInMode {
			x.add(qe.Request)
		}
	}
}

func (x *subtable) addHolders(l *state.Lock, mode lockcmd.Mode) {
	if !x.visit(state.ConflictSet{Lock: l, Mode: mode, Waiters: false}) {
		return
	}
	if l.ConflictingHolds(mode) > 0 && x.spend(l.Holders()) {
		for h := range l.EachHold() {
			if !mode.Compatible(h.Mode) {
				x.add(x.st.GrantOf(h))
			}
		}
	}
	if l.Delayed.Conflicting(mode) > 0 && x.spend(l.Tombstones.Len()) {
		for ts := range l.EachTombstone() {
			x.add(ts)
		}
	}
}

// addJobs adds all declarations of a namespace to a subtable, because any of them can affect an admission.
func (x *subtable) addJobs(ds *state.Declarations) {
	if len(ds.Deferred) == 0 || !x.visit(ds) {
		return
	}
	for _, j := range ds.Jobs {
		for _, g := range j.Grants {
			x.add(g)
		}
		for _, r := range j.Requests {
			x.add(r)
		}
	}
	x.addResizes(ds)
}

// addResizes adds a policy with only the sizes that the safety test takes from it (HF-27.11).
func (x *subtable) addResizes(ds *state.Declarations) {
	var resizes policy.Document
	for name, res := range ds.Resources {
		if res.Resize != 0 {
			resizes.Locks = append(resizes.Locks, policy.LockPolicy{Namespace: ds.Deferred[0].NS.Name, Prefix: name, LockSettings: policy.LockSettings{Resize: res.Resize}})
		}
	}
	x.add(&state.StoredPolicy{Document: resizes})
}

// addSemaphore adds all users of a semaphore that has waiters. s may be nil.
func (x *subtable) addSemaphore(s *state.Semaphore) {
	if s == nil || s.Queue.Len() == 0 || !x.visit(s) || !x.spend(s.Holders.Len()+s.Tombstones.Len()+s.Queue.Len()) {
		return
	}
	for _, id := range s.Holders.Keys() {
		x.add(x.st.Grant(id))
	}
	for _, id := range s.Tombstones.Keys() {
		x.add(x.st.Tombstones[id])
	}
	for _, qe := range s.Queue.Items() {
		x.add(qe.Request)
	}
}
