package holdfast

import (
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// A stray is a grant of this session that nobody here knows: the service has forgotten the answer to its acquire, and
// no event has told it. It would be held as long as the session lives, so it is looked for, and released (HF-11.6).

// strayPause is the time between two looks.
const strayPause = time.Second

// forgottenLocked notes a request whose outcome the service has forgotten.
func (s *session) forgottenLocked(o *op) {
	s.forgotten[o.id], o.free = o, false
	if o.kind == opAcquire && !s.seeking {
		s.seeking = true
		s.c.wg.Go(s.seekStrays)
	}
}

// seekStrays looks at the locks of forgotten acquires until none of them can have left a stray.
func (s *session) seekStrays() {
	var sought []*op
	for more := true; more && clock.Sleep(s.ctx, strayPause); {
		sought = slices.DeleteFunc(append(sought, s.takeUntold()...), s.lookForStrays)
		s.lock()
		s.seeking = len(sought) > 0 || s.forgottenAcquireLocked(func(*op) bool { return true })
		more = s.seeking
		s.unlock()
	}
}

// takeUntold takes the forgotten acquires whose outcome no event is sure to tell. One that does is not heeded any more,
// or a grant could be released twice.
func (s *session) takeUntold() (untold []*op) {
	s.lock()
	defer s.unlock()
	for id, o := range s.forgotten {
		if o.kind == opAcquire && !s.willTellLocked(o) {
			delete(s.forgotten, id)
			untold = append(untold, o)
		}
	}
	return untold
}

// lookForStrays releases one use of each stray that the owner of an acquire has on its lock. It says whether the owner is
// sure to hold nothing there: a grant that is known may have a use more than is known, which shows when the others have ended.
func (s *session) lookForStrays(o *op) (none bool) {
	lock, err := s.readLock(o.claims[0].Name)
	key := o.owner.key()
	none = err == nil && int(lock.GetHoldersTotal()) <= len(lock.GetHolders())
	s.lock()
	defer s.unlock()
	idle := s.idleLocked(o.owner)
	for _, holder := range lock.GetHolders() {
		if holder.GetSessionId() != s.id || holder.GetOwner() != key {
			continue
		}
		none = false
		if id := holder.GetGrant().GetId(); idle && s.holds[id] == nil && s.forsaken[id] == 0 {
			s.enqueueLocked(releaseOp(o.owner, id, o.label))
			s.pumpLocked()
		}
	}
	return none
}

// idleLocked says whether nothing of an owner is under way. Only then is a grant that is not known surely nobody's: it is
// a stray, or it has ended since it was read, and then its release changes nothing.
func (s *session) idleLocked(own *owner) bool {
	its := func(o *op) bool { return o.owner == own }
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		if its(o) {
			return false
		}
	}
	return !slices.ContainsFunc(s.fresh, its) && !s.forgottenAcquireLocked(its)
}

// forgottenAcquireLocked says whether an acquire that fits is forgotten, and left to the events.
func (s *session) forgottenAcquireLocked(fits func(*op) bool) bool {
	for _, o := range s.forgotten {
		if o.kind == opAcquire && fits(o) {
			return true
		}
	}
	return false
}
