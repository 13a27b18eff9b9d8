package holdfast

import (
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// A stray is a grant of this session that nobody here knows: the service has forgotten the answer to its acquire, and
// no event has told it. It would be held as long as the session lives, so it is looked for, and released (HF-11.6).

// orphanSweepInterval is the time between two looks.
const orphanSweepInterval = time.Second

// trackStaleLocked notes a request whose outcome the service has forgotten.
func (s *session) trackStaleLocked(o *op) {
	s.staleOps[o.id], o.reusable = o, false
	if o.kind == opAcquire && !s.sweeping {
		s.sweeping = true
		s.c.wg.Go(s.sweepOrphans)
	}
}

// sweepOrphans looks at the locks of forgotten acquires until none of them can have left a stray.
func (s *session) sweepOrphans() {
	var candidates []*op
	for more := true; more && clock.Sleep(s.ctx, orphanSweepInterval); {
		candidates = slices.DeleteFunc(append(candidates, s.takeOrphanCandidates()...), s.releaseOrphans)
		s.lock()
		s.sweeping = len(candidates) > 0 || s.hasStaleAcquireLocked(func(*op) bool { return true })
		more = s.sweeping
		s.unlock()
	}
}

// takeOrphanCandidates takes the forgotten acquires whose outcome no event is sure to tell. One that does is not heeded any more,
// or a grant could be released twice.
func (s *session) takeOrphanCandidates() (candidates []*op) {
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

// releaseOrphans releases one use of each stray that the owner of an acquire has on its lock. It says whether the owner is
// sure to hold nothing there: a grant that is known may have a use more than is known, which shows when the others have ended.
func (s *session) releaseOrphans(o *op) (clean bool) {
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

// ownerIdleLocked says whether nothing of an owner is under way. Only then is a grant that is not known surely nobody's: it is
// a stray, or it has ended since it was read, and then its release changes nothing.
func (s *session) ownerIdleLocked(own *owner) bool {
	sameOwner := func(o *op) bool { return o.owner == own }
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		if sameOwner(o) {
			return false
		}
	}
	return !slices.ContainsFunc(s.newQueue, sameOwner) && !s.hasStaleAcquireLocked(sameOwner)
}

// hasStaleAcquireLocked says whether an acquire that fits is forgotten, and left to the events.
func (s *session) hasStaleAcquireLocked(match func(*op) bool) bool {
	for _, o := range s.staleOps {
		if o.kind == opAcquire && match(o) {
			return true
		}
	}
	return false
}
