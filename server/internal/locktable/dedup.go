package locktable

import (
	"iter"
	"math"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Request deduplication (HF-7). Each session caches the final results of its recent requests and
// replays them to retries. An entry is dropped when the client acknowledges it or the cache is
// full. The session's floor then rises to its ID, so a late retry is rejected instead of executed
// again.

// deduplicate applies the caller's acknowledgement and looks up its request ID. It returns true if
// that has determined the result, because the command is a retry or its ID is stale or reused.
func (t *Table) deduplicate(s *session, c *lockcmd.Caller, digest uint64, kind dedupKind) bool {
	t.acknowledge(s, c.Acked)
	if c.Request == 0 {
		return false
	}
	if entry := t.findDedupEntry(s, c.Request); entry != nil {
		switch {
		case entry.kind == dedupEarlyCancel && kind == dedupWaitable:
			t.replay(entry)
		case entry.digest != digest || entry.kind == dedupEarlyCancel:
			t.reject(lockcmd.RequestIDReused)
		default:
			t.replay(entry)
		}
		return true
	}
	if r := s.waitsByID[c.Request]; r != nil {
		switch {
		case r.digest != digest:
			t.reject(lockcmd.RequestIDReused)
		case !r.isQueued():
			t.finishAbortedNow(r)
		default:
			t.setQueued(r)
		}
		return true
	}
	if c.Request <= s.floor {
		t.reject(lockcmd.StaleRequest)
		t.result.Floor = s.floor
		return true
	}
	return false
}

// replay fills in the result from a deduplication entry. The grant's deadlines and end reason
// reflect the current state (HF-7.2, HF-2.9).
func (t *Table) replay(entry *dedupEntry) {
	r := t.result
	r.First, r.Outcome, r.Rejection = entry.firstIndex, entry.outcome, entry.rejection
	r.Ended, r.Detail = entry.ended, entry.detail()
	r.Quota, r.Cause = entry.quota(), entry.cause()
	if entry.grantID == 0 {
		return
	}
	r.Grant = lockcmd.GrantInfo{ID: entry.grantID, Token: entry.token()}
	if entry.grant == 0 {
		return
	}
	switch g := t.store.grants.At(entry.grant); {
	case g.ended != lockcmd.NotEnded:
		r.Ended, r.Detail = g.ended, g.detail
	case g.isEnding():
		r.Ended, r.Detail = g.endReason()
	default:
		r.Grant = t.grantInfo(g)
		r.Grant.Token = entry.token()
	}
}

func (entry *dedupEntry) token() lockcmd.Token {
	if entry.details != nil {
		return entry.details.token
	}
	return lockcmd.Token(entry.grantID)
}

func (entry *dedupEntry) detail() string {
	if entry.details != nil {
		return entry.details.detail
	}
	return ""
}

func (entry *dedupEntry) quota() lockcmd.QuotaLimit {
	if entry.details != nil {
		return entry.details.quota
	}
	return lockcmd.QuotaLimit{}
}

func (entry *dedupEntry) cause() *lockcmd.Cause {
	if entry.details != nil {
		return entry.details.cause
	}
	return nil
}

// setDetails stores the rarely used fields. It allocates only if one of them differs from the
// default.
func (entry *dedupEntry) setDetails(token lockcmd.Token, detail string, quota lockcmd.QuotaLimit, cause *lockcmd.Cause) {
	if token != lockcmd.Token(entry.grantID) || detail != "" || quota.Resource != lockcmd.NoResource || cause != nil {
		entry.details = &dedupDetails{token, strings.Clone(detail), quota, cause}
	}
}

// recordResult caches the current result if the command has a request ID (HF-7.2).
func (t *Table) recordResult(s *session, c *lockcmd.Caller, digest uint64, kind dedupKind) {
	if c.Request == 0 {
		return
	}
	t.addDedupEntry(s, c.Request, digest, kind, t.result)
}

// addDedupEntry caches a result. This may evict an older one, even from another session.
func (t *Table) addDedupEntry(s *session, request, digest uint64, kind dedupKind, r *lockcmd.Result) {
	entry := t.store.newDedupEntry()
	entry.session, entry.request, entry.digest, entry.kind = s, request, digest, kind
	entry.outcome, entry.rejection, entry.ended = r.Outcome, r.Rejection, r.Ended
	entry.grantID, entry.firstIndex = r.Grant.ID, t.at.Entry
	if t.isV0() && r.Cause != nil {
		entry.setDetails(r.Grant.Token, causeTextV0(r.Cause), r.Quota, nil)
	} else {
		entry.setDetails(r.Grant.Token, r.Detail, r.Quota, r.Cause)
	}
	if s.dedup.Last != 0 {
		entry.seq = t.store.dedup.At(s.dedup.Last).seq + 1
	}
	if entry.tracksGrant() {
		if g := t.grant(entry.grantID); g != nil {
			t.retainGrant(entry, g)
		}
	}
	t.attachDedupEntry(s, entry)
	t.store.register(entry.header())
	t.limitResults(s, entry.bytes())
}

// attachDedupEntry adds an entry to its session's list and to the index.
func (t *Table) attachDedupEntry(s *session, entry *dedupEntry) {
	if s.dedup.Len == 0 || entry.request < s.minDedupID {
		s.minDedupID = entry.request
	}
	s.maxDedupID = max(s.maxDedupID, entry.request)
	s.dedup.PushBack(dedupRef(entry.slot), &entry.links, t.dedupLinks(s.dedup.Last))
	t.dedupIndex.Add(dedupHash(s, entry.request), entry.slot)
	s.tenant.charge(lockcmd.Usage{Results: 1, Bytes: entry.bytes()})
	if s.dedup.Len == 1 {
		for _, a := range &s.tenant {
			t.addToPool(a, s)
		}
	}
}

func (t *Table) dedupLinks(n dedupRef) *list.ChainLinks[dedupRef] { return &t.store.dedup.At(n).links }

// tracksGrant reports whether a replay needs the grant's current state. The entry of a final
// release does not, because it stores the end reason itself.
func (entry *dedupEntry) tracksGrant() bool {
	return entry.grantID != 0 && entry.ended == lockcmd.NotEnded
}

// retainGrant keeps g allocated for as long as the entry exists.
func (t *Table) retainGrant(entry *dedupEntry, g *grant) {
	entry.grant = grantRef(g.slot)
	g.refs++
}

// eachDedupEntry yields a session's entries in completion order. The current entry may be dropped
// during the iteration.
func (t *Table) eachDedupEntry(s *session) iter.Seq[*dedupEntry] {
	return func(yield func(*dedupEntry) bool) {
		for n := s.dedup.First; n != 0; {
			entry := t.store.dedup.At(n)
			n = entry.links.Next
			if !yield(entry) {
				return
			}
		}
	}
}

// dropDedupEntry frees an entry and releases its reference to the grant.
func (t *Table) dropDedupEntry(s *session, entry *dedupEntry) {
	grant := entry.grant
	t.meter.add(entrySteps)
	s.dedup.Remove(&entry.links, t.dedupLinks(entry.links.Prev), t.dedupLinks(entry.links.Next))
	t.dedupIndex.Remove(dedupHash(s, entry.request), entry.slot)
	s.tenant.charge(lockcmd.Usage{Results: -1, Bytes: -entry.bytes()})
	t.store.dropDedupEntry(entry)
	if grant != 0 {
		g := t.store.grants.At(grant)
		g.refs--
		t.freeIfUnreferenced(g)
	}
}

// acknowledge drops the entries with IDs up to acked and raises the floor to it (HF-7.2).
func (t *Table) acknowledge(s *session, acked uint64) {
	if acked == 0 || acked <= s.floor && s.dedup.Len == 0 {
		return
	}
	if acked > s.floor {
		t.store.touch(s.header())
		s.floor = acked
	}
	if acked < s.minDedupID {
		return
	}
	if acked-s.minDedupID < uint64(s.dedup.Len) { // lookups are cheaper than a full scan
		for n := range acked - s.minDedupID + 1 {
			if entry := t.findDedupEntry(s, s.minDedupID+n); entry != nil {
				t.dropDedupEntry(s, entry)
			}
		}
		s.minDedupID = acked + 1
		return
	}
	s.minDedupID = math.MaxUint64
	for entry := range t.eachDedupEntry(s) {
		if entry.request <= acked {
			t.dropDedupEntry(s, entry)
		} else {
			s.minDedupID = min(s.minDedupID, entry.request)
		}
	}
}

// maxPurgesPerBatch limits how many deduplication entries of ended sessions one batch drops. Ten
// thousand sessions that expire together can leave millions.
const maxPurgesPerBatch = 4096

// purgeEndedSessions drops deduplication entries that no retry can reach anymore.
func (t *Table) purgeEndedSessions() {
	for remaining := maxPurgesPerBatch; remaining > 0 && t.purgeQueue.len() > 0; {
		s := t.purgeQueue.all()[0]
		// Removing a session without entries must not count toward the limit. A replica restored from a
		// snapshot does not queue such sessions, so it would purge more entries and diverge.
		if s.dedup.Len == 0 {
			t.purgeQueue.pop()
			continue
		}
		t.dropDedupEntry(s, t.store.dedup.At(s.dedup.First))
		remaining--
	}
}

func (t *Table) dropDedupEntries(s *session) {
	for _, a := range &s.tenant {
		a.removeFromPool(s)
	}
	for entry := range t.eachDedupEntry(s) {
		t.dropDedupEntry(s, entry)
	}
}

// findDedupEntry returns the entry for a request ID, or nil.
func (t *Table) findDedupEntry(s *session, request uint64) *dedupEntry {
	// The two common cases need no index lookup: a new request, and acknowledging the oldest one.
	if s.dedup.Len == 0 || request > s.maxDedupID {
		return nil
	}
	if oldest := t.store.dedup.At(s.dedup.First); oldest.request == request {
		return oldest
	}
	n := t.dedupIndex.Find(dedupHash(s, request), func(n uint32) bool {
		entry := t.store.dedup.At(dedupRef(n))
		return entry.request == request && entry.session == s
	})
	if n == 0 {
		return nil
	}
	return t.store.dedup.At(dedupRef(n))
}

func (t *Table) hashOfDedupEntry(n uint32) uint32 {
	entry := t.store.dedup.At(dedupRef(n))
	return dedupHash(entry.session, entry.request)
}

func dedupHash(s *session, request uint64) uint32 {
	return hashindex.HashSequential(request, uint64(s.id))
}
