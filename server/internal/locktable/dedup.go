package locktable

import (
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Request deduplication (HF-7). Each session caches the final results of its recent requests and
// replays them to retries. An entry is dropped when the client acknowledges it or the cache is
// full. The session's floor then rises to its ID, so a late retry is rejected instead of executed
// again.

// deduplicate applies the caller's acknowledgement and looks up its request ID. It returns true if
// that has determined the result, because the command is a retry or its ID is stale or reused.
func (t *engine) deduplicate(s *state.Session, c *lockcmd.Caller, digest uint64, kind state.DedupKind) bool {
	t.acknowledge(s, c.Acked)
	if c.Request == 0 {
		return false
	}
	if entry := t.state.FindDedupEntry(s, c.Request); entry != nil {
		switch {
		case entry.Kind == state.DedupEarlyCancel && kind == state.DedupWaitable:
			t.replay(entry)
		case entry.Digest != digest || entry.Kind == state.DedupEarlyCancel:
			t.reject(lockcmd.RequestIDReused)
		default:
			t.replay(entry)
		}
		return true
	}
	if r := s.WaitsByID[c.Request]; r != nil {
		switch {
		case r.Digest != digest:
			t.reject(lockcmd.RequestIDReused)
		case !r.IsQueued():
			t.finishAbortedNow(r)
		default:
			t.setQueued(r)
		}
		return true
	}
	if c.Request <= s.Floor {
		t.reject(lockcmd.StaleRequest)
		t.result.Floor = s.Floor
		return true
	}
	return false
}

// replay fills in the result from a deduplication entry. The grant's deadlines and end reason
// reflect the current state (HF-7.2, HF-2.9).
func (t *engine) replay(entry *state.DedupEntry) {
	r := t.result
	r.First, r.Outcome, r.Rejection = entry.FirstIndex, entry.Outcome, entry.Rejection
	r.Ended, r.Detail = entry.Ended, entry.Detail()
	r.Quota, r.Cause = entry.Quota(), entry.Cause()
	if entry.GrantID == 0 {
		return
	}
	r.Grant = lockcmd.GrantInfo{ID: entry.GrantID, Token: entry.Token()}
	if entry.Grant == 0 {
		return
	}
	switch g := t.state.Store.Grants.At(entry.Grant); {
	case g.Ended != lockcmd.NotEnded:
		r.Ended, r.Detail = g.Ended, g.Detail
	case g.IsEnding():
		r.Ended, r.Detail = g.EndReason()
	default:
		r.Grant = t.grantInfo(g)
		r.Grant.Token = entry.Token()
	}
}

// recordResult caches the current result if the command has a request ID (HF-7.2).
func (t *engine) recordResult(s *state.Session, c *lockcmd.Caller, digest uint64, kind state.DedupKind) {
	if c.Request == 0 {
		return
	}
	t.addDedupEntry(s, c.Request, digest, kind, t.result)
}

// addDedupEntry caches a result. This may evict an older one, even from another session.
func (t *engine) addDedupEntry(s *state.Session, request, digest uint64, kind state.DedupKind, r *lockcmd.Result) {
	entry := t.state.Store.NewDedupEntry()
	entry.Session, entry.Request, entry.Digest, entry.Kind = s, request, digest, kind
	entry.Outcome, entry.Rejection, entry.Ended = r.Outcome, r.Rejection, r.Ended
	entry.GrantID, entry.FirstIndex = r.Grant.ID, t.state.At.Entry
	if t.state.IsV0() && r.Cause != nil {
		entry.SetDetails(r.Grant.Token, causeTextV0(r.Cause), r.Quota, nil)
	} else {
		entry.SetDetails(r.Grant.Token, r.Detail, r.Quota, r.Cause)
	}
	if s.Dedup.Last != 0 {
		entry.Seq = t.state.Store.Dedup.At(s.Dedup.Last).Seq + 1
	}
	if entry.TracksGrant() {
		if g := t.state.Grant(entry.GrantID); g != nil {
			t.state.RetainGrant(entry, g)
		}
	}
	t.state.AttachDedupEntry(s, entry)
	t.state.Store.Register(entry.Header())
	t.limitResults(s, entry.Bytes())
}

// acknowledge drops the entries with IDs up to acked and raises the floor to it (HF-7.2).
func (t *engine) acknowledge(s *state.Session, acked uint64) {
	if acked == 0 || acked <= s.Floor && s.Dedup.Len == 0 {
		return
	}
	if acked > s.Floor {
		t.state.Store.Touch(s.Header())
		s.Floor = acked
	}
	if acked < s.MinDedupID {
		return
	}
	if acked-s.MinDedupID < uint64(s.Dedup.Len) { // lookups are cheaper than a full scan
		for n := range acked - s.MinDedupID + 1 {
			if entry := t.state.FindDedupEntry(s, s.MinDedupID+n); entry != nil {
				t.state.DropDedupEntry(s, entry)
			}
		}
		s.MinDedupID = acked + 1
		return
	}
	s.MinDedupID = math.MaxUint64
	for entry := range t.state.EachDedupEntry(s) {
		if entry.Request <= acked {
			t.state.DropDedupEntry(s, entry)
		} else {
			s.MinDedupID = min(s.MinDedupID, entry.Request)
		}
	}
}

// maxPurgesPerBatch limits how many deduplication entries of ended sessions one batch drops. Ten
// thousand sessions that expire together can leave millions.
const maxPurgesPerBatch = 4096

// purgeEndedSessions drops deduplication entries that no retry can reach anymore.
func (t *engine) purgeEndedSessions() {
	for remaining := maxPurgesPerBatch; remaining > 0 && t.state.PurgeQueue.Len() > 0; {
		s := t.state.PurgeQueue.All()[0]
		// Removing a session without entries must not count toward the limit. A replica restored from a
		// snapshot does not queue such sessions, so it would purge more entries and diverge.
		if s.Dedup.Len == 0 {
			t.state.PurgeQueue.Pop()
			continue
		}
		t.state.DropDedupEntry(s, t.state.Store.Dedup.At(s.Dedup.First))
		remaining--
	}
}

// digest hashes a command's arguments. It distinguishes a retry from a different command that
// reuses the request ID or nonce (HF-7.1).
func (t *engine) digest(c lockcmd.Command) uint64 {
	t.digestBuf.Encoder = t.digestBuf.Encoder[:0]
	t.digestBuf.DigestInput(c)
	return xxhash.Sum64(t.digestBuf.Encoder)
}

// Limits on the unacknowledged results of a namespace or principal (HF-16.2).
//
// Rejecting commands cannot bound these results, because renewals and releases must succeed and a
// rejection is itself a result. Once an account has too many, each new result therefore evicts the
// account's oldest one, in whichever session that is. Clients that acknowledge their results have
// only recent ones, so they are affected last.
//
// An account's pool orders its sessions by their oldest result. To keep commands cheap, a session is
// inserted with its first result and is moved only when an eviction finds it to be out of place.

// limitResults makes room for the result of the given size that a session has just stored. An account that is
// out of bytes frees at least as many, which takes at most 11 evictions.
func (t *engine) limitResults(s *state.Session, size int64) {
	if t.state.IsV0() {
		t.limitResultsV0(s)
		return
	}
	before := [lockcmd.ScopeCount]int64{s.Tenant[lockcmd.NamespaceScope].Bytes - size, s.Tenant[lockcmd.PrincipalScope].Bytes - size}
	if s.Dedup.Len > uint32(t.state.Tuning.DedupEntries) {
		t.evictOldestEntry(s)
	}
	if t.state.Tuning.MaxResults == 0 {
		return
	}
	for scope, a := range &s.Tenant {
		for a.Bytes > before[scope] && admit.HasTooManyResults(t.state, a) {
			t.evictOldestEntry(t.state.OldestInPool(a))
		}
	}
}

// evictOldestEntry drops a session's oldest entry and raises the floor to its ID (HF-7.2).
func (t *engine) evictOldestEntry(s *state.Session) {
	oldest := t.state.Store.Dedup.At(s.Dedup.First)
	t.state.Store.Touch(s.Header())
	s.Floor = max(s.Floor, oldest.Request)
	t.state.DropDedupEntry(s, oldest)
}
