package session

import (
	"slices"
	"time"
)

const (
	blockedWarningDelay = 3 * time.Second
	// maxBlockedChecks bounds the comparisons of waiters with holds in one pass, which holds the mutex.
	maxBlockedChecks = 1 << 18
)

// warnIfBlockedLocked logs the acquires that have long been waiting for a handle of this session
// (HF-11.5). The server cannot tell whether such a wait is a deadlock. Each acquire is examined once.
func (s *Session) warnIfBlockedLocked(now time.Duration) {
	if now < s.nextBlockedCheck {
		return
	}
	s.nextBlockedCheck = now + maxCheckInterval/2
	checks := 0
	for o := s.unfinished.first; o != nil && checks < maxBlockedChecks; o = s.unfinished.next(o) {
		if o.warnAt == 0 || o.warnAt > now || !o.waiting || o.abandoned {
			continue
		}
		o.warnAt = 0
		checks += len(s.holds)
		for _, h := range s.holds {
			if h.warned || h.owner == o.owner || !MayConflict(h.claims, o.claims) ||
				slices.ContainsFunc(o.cfg.Around, func(r *Reference) bool { return r.hold == h }) {
				continue
			}
			h.warned = true
			s.warnLocked("an acquire is waiting for a lock that the same client holds; "+
				"if the holder is waiting for the caller, pass its context to the acquire",
				"lock", o.label, "held", h.name, "grant", h.id)
		}
	}
}

// warnLocked is logLocked for a likely bug in the program. Without a logger, it uses the default one.
func (s *Session) warnLocked(message string, args ...any) {
	s.cfg.Go(func() { s.cfg.Warnings().With("session", s.id).Warn("holdfast: "+message, args...) })
}
