package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// Limits on the unacknowledged results of a namespace or principal (HF-16.2).
//
// Rejecting commands cannot bound these results, because renewals and releases must succeed and a
// rejection is itself a result. Once an account has too many, each new result therefore evicts the
// account's oldest one, in whichever session that is. Clients that acknowledge their results have
// only recent ones, so they are affected last.
//
// An account's pool orders its sessions by their oldest result. To keep commands cheap, a session is
// inserted with its first result and is moved only when an eviction finds it to be out of place.

// poolItem is a session in a pool.
type poolItem struct {
	index   uint64 // lower bound on the firstIndex of the session's entries
	session *session
}

func (a poolItem) less(b poolItem) bool {
	return a.index < b.index || a.index == b.index && a.session.id < b.session.id
}

// addToPool inserts a session that has entries, unless it is in the pool already.
func (t *Table) addToPool(a *account, s *session) {
	if s.poolIndex[a.scope] != 0 {
		return
	}
	if a.pool == nil {
		a.pool = newSortedSet(poolItem.less)
	}
	s.poolIndex[a.scope] = t.store.dedup.At(s.dedup.First).firstIndex
	setOf(a.pool).Set(poolItem{s.poolIndex[a.scope], s})
}

func (a *account) removeFromPool(s *session) {
	if a.pool != nil {
		setOf(a.pool).Delete(poolItem{s.poolIndex[a.scope], s})
		s.poolIndex[a.scope] = 0
	}
}

// limitResults makes room for the result of the given size that a session has just stored. An account that is
// out of bytes frees at least as many, which takes at most 11 evictions.
func (t *Table) limitResults(s *session, size int64) {
	if t.isV0() {
		t.limitResultsV0(s)
		return
	}
	before := [lockcmd.ScopeCount]int64{s.tenant[lockcmd.NamespaceScope].Bytes - size, s.tenant[lockcmd.PrincipalScope].Bytes - size}
	if s.dedup.Len > uint32(t.tuning.DedupEntries) {
		t.evictOldestEntry(s)
	}
	if t.tuning.MaxResults == 0 {
		return
	}
	for scope, a := range &s.tenant {
		for a.Bytes > before[scope] && t.hasTooManyResults(a) {
			t.evictOldestEntry(t.oldestInPool(a))
		}
	}
}

func (t *Table) hasTooManyResults(a *account) bool {
	reserved := int64(t.tuning.ReservedResults)
	if t.exceedsShare(a, 0) {
		return a.Results > min(reserved, max(1, int64(t.globals.capacity.MinShare)/bytesPerReservedResult))
	}
	// Without a quota only principals are limited, because a client can use any number of namespaces.
	return a.Results > reserved &&
		(t.isOutOfBytes(a, 0) || a.scope == lockcmd.PrincipalScope && (t.globals.memoryFull || a.Results > int64(t.tuning.MaxResults)))
}

// oldestInPool returns the session with the account's oldest result. Among results of the same
// batch, it prefers the lowest session ID. The account must have a result.
func (t *Table) oldestInPool(a *account) *session {
	for {
		first, _ := setOf(a.pool).Min()
		s := first.session
		if s.dedup.Len > 0 && t.store.dedup.At(s.dedup.First).firstIndex == first.index {
			return s
		}
		a.removeFromPool(s)
		if s.dedup.Len > 0 {
			t.addToPool(a, s)
		}
	}
}

// evictOldestEntry drops a session's oldest entry and raises the floor to its ID (HF-7.2).
func (t *Table) evictOldestEntry(s *session) {
	oldest := t.store.dedup.At(s.dedup.First)
	t.store.touch(s.header())
	s.floor = max(s.floor, oldest.request)
	t.dropDedupEntry(s, oldest)
}
