// Package invariant checks that a lock table's derived state matches its entities, and that the lock rules hold.
package invariant

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkHash verifies that the state hash is the sum of the entity hashes, and that every modified
// entity is marked dirty (HF-10.5).
func checkHash(st *state.State) error {
	sum, n, dirty := uint64(0), 0, 0
	for cursor := (state.EntityCursor{}); ; {
		e, more := st.Store.Next(&cursor)
		if !more {
			break
		}
		if e == nil {
			continue
		}
		n++
		node := e.Header()
		if node.Dropped || !node.Registered || st.Store.At(node.Ref()) != e {
			return fmt.Errorf("entity %T is stored but not registered", e)
		}
		if node.Hashed {
			sum += node.RecordHash
		}
		switch {
		case node.DirtySeq == 0 && (!node.Hashed || node.RecordHash != xxhash.Sum64(e.Encode(nil))):
			return fmt.Errorf("entity %T was modified without touch: %+v", e, e)
		case node.DirtySeq != 0 && st.Store.Dirty.Refs[node.DirtySeq-st.Store.Dirty.BaseSeq] != node.Ref():
			return fmt.Errorf("dirty entity %T is not in the dirty queue", e)
		case node.DirtySeq != 0:
			dirty++
		}
	}
	if sum != st.Store.Hash {
		return fmt.Errorf("state hash is %x, but the %d entities sum to %x", st.Store.Hash, n, sum)
	}
	for _, r := range st.Store.Dirty.Refs[st.Store.Dirty.Head:] {
		if r != 0 {
			dirty--
		}
	}
	if dirty != 0 || st.Store.Dirty.Len() > state.MaxDirty {
		return fmt.Errorf("dirty queue has %d entries, of which %d are clean", st.Store.Dirty.Len(), -dirty)
	}
	return nil
}

// checkSessions verifies session deadlines, owners and deduplication entries (HF-2.3,
// HF-7.2).
func checkSessions(st *state.State) error {
	entries, owners := uint32(0), 0
	for _, s := range st.SessionsByID() {
		if s.Alive() && s.Deadline <= st.Globals.Time && !st.HasDueTimer() {
			return fmt.Errorf("session %d is alive past its deadline %d at time %d", s.ID, s.Deadline, st.Globals.Time)
		}
		if err := checkDedup(st, s); err != nil {
			return fmt.Errorf("session %d: %w", s.ID, err)
		}
		entries += s.Dedup.Len
		if err := checkOwners(s); err != nil {
			return err
		}
		owners += s.Owners.Len()
	}
	if st.Owners.Len() != owners {
		return fmt.Errorf("slab has %d owners, want %d", st.Owners.Len(), owners)
	}
	if !state.NoExtras.IsDefault() {
		return fmt.Errorf("shared grant extras were modified: %v", state.NoExtras)
	}
	if st.Store.Dedup.Len() != int(entries) || st.DedupIndex.Len() != int(entries) {
		return fmt.Errorf("slab has %d deduplication entries and index has %d, want %d",
			st.Store.Dedup.Len(), st.DedupIndex.Len(), entries)
	}
	if w := &state.NoWaits; w.Requests != nil || w.TargetGen != 0 || w.IsBranching || w.Visited || w.IsSuspect {
		return fmt.Errorf("shared noWaits was modified: %v", state.NoWaits)
	}
	return nil
}

// checkOwners verifies that exactly the owners that hold or wait are registered, and that their
// grant counts are correct.
func checkOwners(s *state.Session) error {
	grants := map[string]uint32{}
	for g := range s.EachGrant() {
		o := g.Owner
		grants[o.Key]++
		if o.Session != s || s.FindOwner(o.Key) != o || o.SoleGrant != 0 && o.SoleGrant != state.GrantRef(g.Slot) {
			return fmt.Errorf("grant %d is not linked to its owner", g.ID)
		}
	}
	for r := s.Waits.First; r != nil; r = r.SessionLinks.Next {
		if !r.IsQueued() {
			continue
		}
		grants[r.OwnerKey] += 0
		if s.FindOwner(r.OwnerKey) != r.Owner {
			return fmt.Errorf("owner of waiter %s is not registered", r.Arrival)
		}
	}
	if s.Owners.Len() != len(grants) {
		return fmt.Errorf("session %d has %d registered owners, want %d", s.ID, s.Owners.Len(), len(grants))
	}
	for _, key := range slices.Sorted(maps.Keys(grants)) {
		if o := s.FindOwner(key); o.Grants.Len != grants[key] {
			return fmt.Errorf("owner %s has a grant count of %d, want %d", state.FormatOwner(s.ID, key), o.Grants.Len, grants[key])
		}
	}
	return nil
}

// checkDedup verifies that a session's entries are indexed and in completion order (HF-7.2).
func checkDedup(st *state.State, s *state.Session) error {
	if int(s.Dedup.Len) > st.Tuning.DedupEntries {
		return fmt.Errorf("too many deduplication entries: %d", s.Dedup.Len)
	}
	n, last := uint32(0), uint64(0)
	for entry := range st.EachDedupEntry(s) {
		switch {
		case n > 0 && entry.Seq <= last:
			return fmt.Errorf("deduplication entries are out of order")
		case st.FindDedupEntry(s, entry.Request) != entry || s.WaitsByID[entry.Request] != nil ||
			entry.Session != s || entry.Request < s.MinDedupID:
			return fmt.Errorf("deduplication entry %d is indexed incorrectly", entry.Request)
		case entry.Grant != 0 && st.Store.Grants.At(entry.Grant).ID != entry.GrantID:
			return fmt.Errorf("deduplication entry %d refers to the wrong grant", entry.Request)
		}
		n, last = n+1, entry.Seq
	}
	if n != s.Dedup.Len {
		return fmt.Errorf("found %d deduplication entries, but the count is %d", n, s.Dedup.Len)
	}
	return nil
}

// checkGrants verifies that tokens are valid, that holds match the named claims, and that expired
// grants are ending (HF-3.3, HF-5.1, HF-6.1).
func checkGrants(st *state.State) error {
	scheduled := scheduledGrants(st)
	tokens, holds := map[lockcmd.Token]bool{}, 0
	all, found := st.GrantsByID(), st.GrantIndex.Len()
	if found != len(all) || st.GrantCount != len(all) {
		return fmt.Errorf("found %d grants, but the index has %d and the count is %d", len(all), found, st.GrantCount)
	}
	for _, g := range all {
		token := g.Token()
		inherited := lockcmd.GrantID(token) < g.ID
		switch {
		case st.Grant(g.ID) != g:
			return fmt.Errorf("grant %d is not indexed", g.ID)
		case tokens[token] && !inherited:
			return fmt.Errorf("duplicate token %d", token)
		case inherited && g.Entered == nil || uint64(token) > st.Globals.TokenCounter:
			return fmt.Errorf("grant %d has invalid token %d", g.ID, token)
		case g.Depth < 1 || g.Ended != lockcmd.NotEnded:
			return fmt.Errorf("grant %d has depth %d, ended %d", g.ID, g.Depth, g.Ended)
		case !g.IsEnding() && !st.HasDueTimer() &&
			(g.LeaseEnd != 0 && g.LeaseEnd <= st.Globals.Time || g.FinalDeadline() != 0 && g.FinalDeadline() <= st.Globals.Time):
			return fmt.Errorf("grant %d is live past its deadline", g.ID)
		case g.Ending != lockcmd.NotEnded && !scheduled[g.ID] && g.Session().Alive():
			return fmt.Errorf("grant %d is ending and not in the backlog", g.ID)
		}
		tokens[token] = true
		var held []lockcmd.Claim
		for h := range g.EachHold() {
			held = append(held, st.LockOf(h).ClaimOf(g, h.Mode))
			if st.GrantOf(h) != g || g.ModeOn(st.LockOf(h).Name) != h.Mode {
				return fmt.Errorf("grant %d lists a hold of another grant", g.ID)
			}
		}
		if want := lockcmd.ExpandClaims(nil, g.NamedClaims(nil)); !slices.Equal(held, want) {
			return fmt.Errorf("grant %d holds %v, want %v", g.ID, held, want)
		}
		holds += len(held)
	}
	if st.Holds.Len() != holds {
		return fmt.Errorf("found %d holds, but the slab has %d", holds, st.Holds.Len())
	}
	return nil
}

// scheduledGrants returns the grants that have a backlog item of their own.
func scheduledGrants(st *state.State) map[lockcmd.GrantID]bool {
	ids := map[lockcmd.GrantID]bool{}
	for _, q := range st.Backlog.Queues {
		for _, item := range q.Items[q.Head:] {
			if item.Kind == state.ItemEndGrant {
				ids[item.Grant] = true
			}
		}
	}
	return ids
}

// checkLocks verifies the lock indexes and checks every lock (HF-3.1, HF-3.2).
func checkLocks(st *state.State) error {
	locks, indexed := 0, 0
	for _, ns := range st.NamespacesByName() {
		if c := ns.NoContention; c.Queued != 0 || c.First != nil || c.Tombstones != nil || c.IsWoken || c.Lock != nil || c.Parent != nil ||
			c.Holds.Len != 0 || c.Owners != (state.ModeCounts{}) || c.Held != (state.ModeCounts{}) || c.Waiting != (state.ModeCounts{}) {
			return fmt.Errorf("shared contention of namespace %s was modified: %v", ns.Name, *c)
		}
		locks += ns.Names.Len()
		last, seen := "", 0
		for l := range ns.Names.Ascend("", "") {
			switch {
			case seen > 0 && l.Name <= last:
				return fmt.Errorf("lock %s is listed after %s", l.Name, last)
			case ns.Find(l.Name) != l || l.NS != ns || st.Locks.At(l.Self) != l:
				return fmt.Errorf("lock %s is not indexed", l.Name)
			case l.Parent != nil && l.Parent != ns.Find(lockcmd.ParentOf(l.Name)):
				return fmt.Errorf("lock %s has the wrong cached parent", l.Name)
			case !has(&ns.Names, l):
				return fmt.Errorf("lock %s has the wrong name index slot", l.Name)
			case l.Holders() == 0 && l.Queued == 0 && l.Tombstones == nil:
				return fmt.Errorf("unused lock %s was not freed", l.Name)
			}
			n, err := checkLock(l)
			if err != nil {
				return fmt.Errorf("lock %s: %w", l.Name, err)
			}
			last, seen, indexed = l.Name, seen+1, indexed+n
		}
		if seen != ns.Names.Len() {
			return fmt.Errorf("listed %d locks, want %d", seen, ns.Names.Len())
		}
	}
	if st.LockIndex.Len() != locks || st.Locks.Len() != locks {
		return fmt.Errorf("found %d locks, but the index has %d and the slab has %d", locks, st.LockIndex.Len(), st.Locks.Len())
	}
	if st.HoldIndex.Len() != indexed {
		return fmt.Errorf("hold index should have %d entries, but has %d", indexed, st.HoldIndex.Len())
	}
	return nil
}

// has reports whether l is stored at l.slot and that slot is valid for its name.
func has(x *state.NameIndex, l *state.Lock) bool {
	if l.Slot.IsRecent() {
		return x.Recent[l.Slot] == l.Self
	}
	bucketID := x.Ranges[x.RangeOf(l.Name)].Bucket
	return l.Slot.Bucket() == bucketID && slices.Index(x.Buckets[bucketID], l.Self) == l.Slot.Offset()
}

// checkExclusion verifies that grants of different owners conflict only if one has entered the
// other (HF-3.1, HF-5.4).
func checkExclusion(l *state.Lock) error {
	var earlier [lockcmd.ModeCount][]*state.Grant
	overlapped := false
	for h := range l.EachHold() {
		g := l.NS.State.GrantOf(h)
		for mode := range lockcmd.ModeCount {
			if h.Mode.Compatible(mode) {
				continue
			}
			for _, other := range earlier[mode] {
				if g.Owner == other.Owner {
					continue
				}
				if !g.Enters(other.ID) {
					return fmt.Errorf("grants %d and %d hold conflicting modes %s and %s", other.ID, g.ID, mode, h.Mode)
				}
				overlapped = true
			}
		}
		earlier[h.Mode] = append(earlier[h.Mode], g)
	}
	if overlapped != l.Overlapped {
		return fmt.Errorf("overlapped is %v, want %v", l.Overlapped, overlapped)
	}
	return nil
}

// Check recomputes the derived state and returns the first violated invariant. It reads the whole table,
// so it suits tests and offline checks.
func Check(t locktable.Table) error {
	st := locktable.StateOf(t)
	if st.IsV0() {
		return checkMigratedCopy(t)
	}
	if next := t.NthSessionID(st.Globals.SessionsOpened + 1); st.Sessions[next] != nil {
		return fmt.Errorf("session ID %d would be assigned again", next)
	}
	for _, check := range []func(*state.State) error{
		checkHash, checkSessions, checkGrants, checkLocks, checkOrder, checkGraph, checkSemaphores, checkTimers,
		checkSuspensions, checkListeners, checkCachedGrants, checkOperatorDeadlines, checkPlacements,
		checkPolicy, checkTokens, checkAccounts, checkDeclarations,
	} {
		if err := check(st); err != nil {
			return err
		}
	}
	return nil
}

// checkLock verifies a lock's counts, holders and queue. It returns how many entries the lock should
// have in State.HoldIndex.
func checkLock(l *state.Lock) (indexed int, err error) {
	covers, excludes, counts := map[*state.Owner]lockcmd.Mode{}, map[*state.Owner]lockcmd.Mode{}, map[*state.Owner]int32{}
	var held, owners, waiting state.ModeCounts
	last, holds := lockcmd.GrantID(0), 0
	for h := range l.EachHold() {
		g := l.NS.State.GrantOf(h)
		if g.ID <= last {
			return 0, fmt.Errorf("holds out of order")
		}
		last = g.ID
		holds++
		held[h.Mode]++
		o := l.NS.State.OwnerOf(h)
		counts[o]++
		excludes[o] = excludes[o].Join(h.Mode)
		if g.Ending == lockcmd.NotEnded {
			covers[o] = covers[o].Join(h.Mode)
		}
		if l.NS.State.LockOf(h) != l || h.Grouped != (l.NS.State.FindHolds(l, o)&state.GroupBit != 0) {
			return 0, fmt.Errorf("hold of grant %d has the wrong target", g.ID)
		}
	}
	if holds != l.Holders() || l.Inflated() && l.SoleRef != 0 {
		return 0, fmt.Errorf("found %d holds, but the count is %d", holds, l.Holders())
	}
	for o, mode := range excludes {
		owners[mode]++
		if s, n := l.ModeOf(o); s != (state.EffectiveMode{Cover: covers[o], Exclude: mode}) || n != counts[o] {
			return 0, fmt.Errorf("wrong effective mode for owner %s", state.FormatOwner(o.Session.ID, o.Key))
		}
	}
	if err := checkExclusion(l); err != nil {
		return 0, err
	}
	queued, simple, within := 0, 0, 0
	for qe := l.First; qe != nil; qe = qe.Next {
		queued++
		if r := qe.Request; len(r.Owner.Requests) == 1 && len(r.Named) == 1 && qe == &r.Entries[len(r.Entries)-1] {
			simple++
		}
		if len(qe.Request.Owner.Requests) == 1 && qe.Request.IsWithin(l) {
			within++
		}
		if qe.Next != nil && qe.Next.Request.Label <= qe.Request.Label {
			return 0, fmt.Errorf("queue out of order")
		}
		if qe.Satisfied != covers[qe.Request.Owner].Covers(qe.Mode) {
			return 0, fmt.Errorf("wrong satisfied flag for waiter %s", qe.Request.Arrival)
		}
		if !qe.Satisfied {
			waiting[qe.Mode]++
		}
	}
	if !l.Inflated() {
		return 0, nil
	}
	owners[lockcmd.None], l.Owners[lockcmd.None], held[lockcmd.None], l.Held[lockcmd.None] = 0, 0, 0, 0
	if l.Holds.Len == 0 && l.Queued == 0 && l.Tombstones == nil {
		return 0, fmt.Errorf("lock is inflated but unused")
	}
	if err := checkModeLists(l.Contention); err != nil {
		return 0, err
	}
	if held != l.Held || owners != l.Owners || waiting != l.Waiting || queued != l.Queued || simple != l.Simple || within != l.Within {
		return 0, fmt.Errorf("wrong counts: held %v, owners %v, waiting %v, queued %d, simple %d, within %d",
			l.Held, l.Owners, l.Waiting, l.Queued, l.Simple, l.Within)
	}
	for o := range excludes {
		if o.IsIndexed() {
			indexed++
		}
	}
	return indexed, nil
}

// checkMigratedCopy is Check for version 0, whose states have other invariants.
func checkMigratedCopy(t locktable.Table) error {
	data, err := t.Snapshot().ReadAll()
	if err != nil {
		return err
	}
	migrated, err := locktable.RestoreStored(locktable.StateOf(t).Tuning, bytes.NewReader(data))
	if err != nil {
		return err
	}
	migrated.Apply(lockcmd.Batch{Index: t.Index() + 1, Stamp: t.Time(), Version: state.VersionAfterV0, Commands: []lockcmd.Command{t.Migration()}})
	if locktable.StateOf(migrated).IsV0() {
		return errors.New("the state cannot be migrated")
	}
	return Check(migrated)
}
