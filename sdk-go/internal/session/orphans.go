package session

import (
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// An orphan is a grant of this session for which the client has no handle. It would stay held for
// as long as the session lives, so the session finds and releases it (HF-11.6). For example:
//
//  1. A waiting acquire is granted while the event stream is down.
//  2. The server evicts the result from its deduplication cache.
//  3. The client resends the acquire and receives STALE_REQUEST, so it never learns the grant ID.
//  4. sweepOrphans reads the lock, finds an unknown grant of the acquire's owner, and releases it.

const orphanSweepInterval = time.Second

// trackStaleLocked records an operation that failed with STALE_REQUEST, and starts the sweep if it
// is an acquire.
func (s *Session) trackStaleLocked(o *op) {
	s.staleOps[o.id], o.reusable = o, false
	if o.kind == opAcquire && !s.sweeping {
		s.sweeping = true
		s.cfg.Go(s.sweepOrphans)
	}
}

// sweepOrphans polls the locks of stale acquires until none of them can have left an orphan.
func (s *Session) sweepOrphans() {
	var candidates []*op
	for more := true; more && clock.Sleep(s.ctx, orphanSweepInterval); {
		candidates = slices.DeleteFunc(append(candidates, s.takeOrphanCandidates()...), s.releaseOrphans)
		s.lock()
		s.sweeping = len(candidates) > 0 || s.hasStaleAcquireLocked(func(*op) bool { return true })
		more = s.sweeping
		s.unlock()
	}
}

// takeOrphanCandidates removes and returns the stale acquires for which no event is expected. If an
// event arrives after all, it is ignored, so the grant is not released twice.
func (s *Session) takeOrphanCandidates() (candidates []*op) {
	s.lock()
	defer s.unlock()
	for id, o := range s.staleOps {
		if o.kind == opAcquire && !s.expectsEventLocked(o) {
			delete(s.staleOps, id)
			candidates = append(candidates, o)
		}
	}
	return candidates
}

// releaseOrphans sends one release for each orphan that the owner of o has on its lock. It returns
// true only if the owner holds nothing there. Even a known grant may hide an orphaned re-entry,
// which becomes visible once its handles are released.
func (s *Session) releaseOrphans(o *op) (clean bool) {
	lock, err := s.readLock(o.claims[0].Name)
	key := o.owner.key()
	clean = err == nil && int(lock.GetHoldersTotal()) <= len(lock.GetHolders())
	s.lock()
	defer s.unlock()
	idle := s.ownerIdleLocked(o.owner)
	for _, holder := range lock.GetHolders() {
		if holder.GetSessionId() != s.id || holder.GetOwner() != key {
			continue
		}
		clean = false
		if id := holder.GetGrant().GetId(); idle && s.holds[id] == nil && s.pendingReleases[id] == 0 {
			s.enqueueLocked(releaseOp(o.owner, id, o.label))
			s.flushLocked()
		}
	}
	return clean
}

// ownerIdleLocked reports whether the owner has no outstanding operation. Only then is it safe to
// release an unknown grant: it is either an orphan or has ended since the read.
func (s *Session) ownerIdleLocked(own *Owner) bool {
	sameOwner := func(o *op) bool { return o.owner == own }
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		if sameOwner(o) {
			return false
		}
	}
	return !slices.ContainsFunc(s.newQueue, sameOwner) && !s.hasStaleAcquireLocked(sameOwner)
}

// hasStaleAcquireLocked reports whether s.staleOps contains a matching acquire.
func (s *Session) hasStaleAcquireLocked(match func(*op) bool) bool {
	for _, o := range s.staleOps {
		if o.kind == opAcquire && match(o) {
			return true
		}
	}
	return false
}
