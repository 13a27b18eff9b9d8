package state

import (
	"iter"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func (entry *DedupEntry) Token() lockcmd.Token {
	if entry.Details != nil {
		return entry.Details.token
	}
	return lockcmd.Token(entry.GrantID)
}

func (entry *DedupEntry) Detail() string {
	if entry.Details != nil {
		return entry.Details.detail
	}
	return ""
}

func (entry *DedupEntry) Quota() lockcmd.QuotaLimit {
	if entry.Details != nil {
		return entry.Details.quota
	}
	return lockcmd.QuotaLimit{}
}

func (entry *DedupEntry) Cause() *lockcmd.Cause {
	if entry.Details != nil {
		return entry.Details.Cause
	}
	return nil
}

// SetDetails stores the rarely used fields. It allocates only if one of them differs from the
// default.
func (entry *DedupEntry) SetDetails(token lockcmd.Token, detail string, quota lockcmd.QuotaLimit, cause *lockcmd.Cause) {
	if token != lockcmd.Token(entry.GrantID) || detail != "" || quota.Resource != lockcmd.NoResource || cause != nil {
		entry.Details = &DedupDetails{token, strings.Clone(detail), quota, cause}
	}
}

// AttachDedupEntry adds an entry to its session's list and to the index.
func (st *State) AttachDedupEntry(s *Session, entry *DedupEntry) {
	if s.Dedup.Len == 0 || entry.Request < s.MinDedupID {
		s.MinDedupID = entry.Request
	}
	s.maxDedupID = max(s.maxDedupID, entry.Request)
	s.Dedup.PushBack(DedupRef(entry.Slot), &entry.links, st.dedupLinks(s.Dedup.Last))
	st.DedupIndex.Add(dedupHash(s, entry.Request), entry.Slot)
	s.Tenant.Charge(lockcmd.Usage{Results: 1, Bytes: entry.Bytes()})
	if s.Dedup.Len == 1 {
		for _, a := range &s.Tenant {
			st.addToPool(a, s)
		}
	}
}

func (st *State) dedupLinks(n DedupRef) *list.ChainLinks[DedupRef] {
	return &st.Store.Dedup.At(n).links
}

// TracksGrant reports whether a replay needs the grant's current state. The entry of a final
// release does not, because it stores the end reason itself.
func (entry *DedupEntry) TracksGrant() bool {
	return entry.GrantID != 0 && entry.Ended == lockcmd.NotEnded
}

// RetainGrant keeps g allocated for as long as the entry exists.
func (st *State) RetainGrant(entry *DedupEntry, g *Grant) {
	entry.Grant = GrantRef(g.Slot)
	g.refs++
}

// EachDedupEntry yields a session's entries in completion order. The current entry may be dropped
// during the iteration.
func (st *State) EachDedupEntry(s *Session) iter.Seq[*DedupEntry] {
	return func(yield func(*DedupEntry) bool) {
		for n := s.Dedup.First; n != 0; {
			entry := st.Store.Dedup.At(n)
			n = entry.links.Next
			if !yield(entry) {
				return
			}
		}
	}
}

// DropDedupEntry frees an entry and releases its reference to the grant.
func (st *State) DropDedupEntry(s *Session, entry *DedupEntry) {
	grant := entry.Grant
	st.Meter.Add(EntrySteps)
	s.Dedup.Remove(&entry.links, st.dedupLinks(entry.links.Prev), st.dedupLinks(entry.links.Next))
	st.DedupIndex.Remove(dedupHash(s, entry.Request), entry.Slot)
	s.Tenant.Charge(lockcmd.Usage{Results: -1, Bytes: -entry.Bytes()})
	st.Store.dropDedupEntry(entry)
	if grant != 0 {
		g := st.Store.Grants.At(grant)
		g.refs--
		st.FreeIfUnreferenced(g)
	}
}

func (st *State) DropDedupEntries(s *Session) {
	for _, a := range &s.Tenant {
		a.removeFromPool(s)
	}
	for entry := range st.EachDedupEntry(s) {
		st.DropDedupEntry(s, entry)
	}
}

// FindDedupEntry returns the entry for a request ID, or nil.
func (st *State) FindDedupEntry(s *Session, request uint64) *DedupEntry {
	// The two common cases need no index lookup: a new request, and acknowledging the oldest one.
	if s.Dedup.Len == 0 || request > s.maxDedupID {
		return nil
	}
	if oldest := st.Store.Dedup.At(s.Dedup.First); oldest.Request == request {
		return oldest
	}
	n := st.DedupIndex.Find(dedupHash(s, request), func(n uint32) bool {
		entry := st.Store.Dedup.At(DedupRef(n))
		return entry.Request == request && entry.Session == s
	})
	if n == 0 {
		return nil
	}
	return st.Store.Dedup.At(DedupRef(n))
}

func (st *State) hashOfDedupEntry(n uint32) uint32 {
	entry := st.Store.Dedup.At(DedupRef(n))
	return dedupHash(entry.Session, entry.Request)
}

func dedupHash(s *Session, request uint64) uint32 {
	return hashindex.HashSequential(request, uint64(s.ID))
}

// PoolItem is a session in a pool.
type PoolItem struct {
	Index   uint64 // lower bound on the FirstIndex of the session's entries
	Session *Session
}

func (a PoolItem) less(b PoolItem) bool {
	return a.Index < b.Index || a.Index == b.Index && a.Session.ID < b.Session.ID
}

// addToPool inserts a session that has entries, unless it is in the pool already.
func (st *State) addToPool(a *Account, s *Session) {
	if s.PoolIndex[a.Scope] != 0 {
		return
	}
	if a.Pool == nil {
		a.Pool = newSortedSet(PoolItem.less)
	}
	s.PoolIndex[a.Scope] = st.Store.Dedup.At(s.Dedup.First).FirstIndex
	a.Pool.Set(PoolItem{s.PoolIndex[a.Scope], s})
}

func (a *Account) removeFromPool(s *Session) {
	if a.Pool != nil {
		a.Pool.Delete(PoolItem{s.PoolIndex[a.Scope], s})
		s.PoolIndex[a.Scope] = 0
	}
}

// OldestInPool returns the session with the account's oldest result. Among results of the same
// batch, it prefers the lowest session ID. The account must have a result.
func (st *State) OldestInPool(a *Account) *Session {
	for {
		first, _ := a.Pool.Min()
		s := first.Session
		if s.Dedup.Len > 0 && st.Store.Dedup.At(s.Dedup.First).FirstIndex == first.Index {
			return s
		}
		a.removeFromPool(s)
		if s.Dedup.Len > 0 {
			st.addToPool(a, s)
		}
	}
}
