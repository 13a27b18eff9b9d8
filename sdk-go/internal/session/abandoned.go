package session

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"
)

// A handle that is garbage collected can never be released, but work may still be running under its lock. The
// session therefore keeps the lock for as long as it had promised to, and no longer (HF-11.37).
//
// A handle whose loss is observed never counts as abandoned, because a goroutine that waits on a channel does not
// keep the handle reachable. Reference.Lost stops the cleanup, and a hold refers to the handles that have a context.

// abandonedHandle is what remains of a collected handle. It must not refer to the handle.
type abandonedHandle struct {
	hold      *hold
	inner     *innerUse // may be nil
	lockDelay time.Duration
	callers   [2]uintptr // of Acquire or TryAcquire, or zero for a hit; the first is in the SDK for a campaign
}

// collectedHandles passes handles from the runtime's goroutine to checkDeadlines. The session's timers and
// channels cannot be used there, because they may belong to a synctest bubble.
type collectedHandles struct {
	mu      sync.Mutex
	handles []abandonedHandle
}

func (c *collectedHandles) take() []abandonedHandle {
	c.mu.Lock()
	defer c.mu.Unlock()
	handles := c.handles
	c.handles = nil
	return handles
}

// DetectAbandonment schedules the release of r if it is garbage collected. The warning names the caller that is
// skip frames above the caller of DetectAbandonment.
func (r *Reference) DetectAbandonment(lockDelay time.Duration, skip int) {
	if r.watchAfterConfirmation() {
		return
	}
	a := abandonedHandle{lockDelay: lockDelay}
	runtime.Callers(2+skip, a.callers[:])
	cleanup := r.watch(a)
	r.hold.s.lock()
	defer r.hold.s.unlock()
	r.cleanup = cleanup
}

// watchAfterConfirmation reports whether r is a hit that confirmLocked will watch. Watching would cost more than
// the hit itself (HF-32.16).
func (r *Reference) watchAfterConfirmation() bool {
	reuse := r.hold.reuse
	if reuse == nil || r.created {
		return false
	}
	r.hold.s.lock()
	defer r.hold.s.unlock()
	if !reuse.confirmed {
		reuse.unwatched = append(reuse.unwatched, r)
	}
	return !reuse.confirmed
}

func (r *Reference) watch(a abandonedHandle) runtime.Cleanup {
	a.hold, a.inner = r.hold, r.inner
	if c := r.hold.s.cfg.Collector; c != nil {
		c.watch(r, a)
		return runtime.Cleanup{}
	}
	return runtime.AddCleanup(r, abandonedHandle.report, a)
}

// report tells the session that the handle was collected.
func (a abandonedHandle) report() {
	c := &a.hold.s.collected
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handles = append(c.handles, a)
}

// expireAbandonedLocked logs the collected handles, and schedules their release for when the session would expire.
func (s *Session) expireAbandonedLocked() {
	for _, a := range s.collected.take() {
		h := a.hold
		if h.lost != nil {
			continue
		}
		h.abandoned++
		delay := s.validUntilLocked(s.deadlineMS) - s.clock.Now() + a.lockDelay
		s.warnLocked("a held lock was garbage collected and is about to be released; keep its handle and call Release, or use Do",
			"lock", h.name, "acquired", a.place(), "in", delay.Round(time.Second))
		time.AfterFunc(delay, func() {
			s.lock()
			defer s.unlock()
			h.abandoned--
			h.dropLocked(a.inner, false)
		})
		s.notifyCloseLocked()
	}
}

// place returns the file and line of the acquire.
func (a abandonedHandle) place() string {
	if a.callers[0] == 0 {
		return "from the cache"
	}
	frames := runtime.CallersFrames(a.callers[:])
	frame, _ := frames.Next()
	if strings.HasSuffix(frame.Function, ".(*Election).Campaign") {
		frame, _ = frames.Next()
	}
	return fmt.Sprintf("%s:%d", frame.File, frame.Line)
}
