package session

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// A cached grant outlives its last reference until it is retired (HF-32.9, HF-32.10). Each reference is one use.
// This file decides whether a grant may be reused, and package cache decides who gets it.
//
//	in use <--Reuse / Release--> idle
//	  |                            |
//	  | retire                     | retire
//	  v                            v
//	an ordinary grant --Release--> released at the server

const (
	// reusePeriod bounds how long a client that hears nothing from the server can pass remote waiters.
	reusePeriod = time.Second
	// confirmDelay lets a short use end first, so that its release does not wait behind a renewal.
	confirmDelay = 10 * time.Millisecond
)

// reuse is the state of a cached grant. Session.mu guards it.
type reuse struct {
	until      time.Duration // the reuse deadline, on Session.clock
	timer      *time.Timer   // fires at until, and again to confirm a use
	retired    bool
	recalled   bool
	confirming bool         // the timer is set to confirm the use
	confirmed  bool         // the server has been asked to clear the mark
	unwatched  []*Reference // uses whose abandonment is detected only after the confirmation

	inner       []*innerUse   // unreleased, oldest first
	registering chan struct{} // binary semaphore that serializes registrations; created on demand
}

// finalState is what a released use keeps of its grant, which a later use may change.
type finalState struct {
	token  int64
	claims []Claim
	notice *v1.ReleaseNotice
}

// startReuseLocked makes a new hold a cached one. sent is no later than the first attempt of its acquire.
func (h *hold) startReuseLocked(sent time.Duration) {
	h.reuse = &reuse{until: sent + reusePeriod}
	h.reuse.timer = time.AfterFunc(h.reuse.until-h.s.clock.Now(), h.onReuseTimer)
}

func (h *hold) onReuseTimer() {
	h.s.lock()
	defer h.s.unlock()
	switch {
	case h.released || h.lost != nil || h.reuse.confirmed:
	case h.reuse.confirming:
		h.confirmLocked()
	default:
		h.retireAndConfirmLocked()
	}
}

// recallLocked handles a release request for a cached grant.
func (h *hold) recallLocked() {
	if !h.reuse.recalled && !h.reuse.confirmed && !h.released {
		h.s.cfg.OnRecall()
	}
	h.reuse.recalled = true
	h.retireAndConfirmLocked()
}

func (h *hold) retireAndConfirmLocked() {
	h.retireLocked()
	if !h.released && h.lost == nil && !h.reuse.confirming {
		h.reuse.confirming = true
		h.reuse.timer.Reset(confirmDelay)
	}
}

// confirmLocked tells the server that the grant is in use. The renewal also verifies that it is still held.
func (h *hold) confirmLocked() {
	h.reuse.confirmed = true
	for _, r := range h.reuse.unwatched {
		if r.lost == nil || h.s.cfg.Collector != nil { // see Reference.Lost and Collector.Collect
			r.cleanup = r.watch(abandonedHandle{})
		}
	}
	h.reuse.unwatched = nil
	h.s.verifyByRenewalLocked(h)
	h.s.flushLocked()
}

// retireLocked ends the reuse of a cached grant, and releases it if it is idle. It ignores other grants.
func (h *hold) retireLocked() {
	if h.reuse == nil || h.reuse.retired {
		return
	}
	h.reuse.retired = true
	if h.refs == 0 && h.lost == nil {
		h.refs++
		h.unrefInBackgroundLocked(false)
	}
}

// reusableLocked reports whether a cached grant may have another use, and retires it if not.
func (h *hold) reusableLocked() bool {
	if h.reuse.retired || h.lost != nil {
		return false
	}
	if now := h.s.clock.Now(); now >= min(h.reuse.until, h.s.riskTimeLocked(), h.validUntilLocked()) {
		h.retireLocked()
	}
	return !h.reuse.retired
}

// endUseLocked detaches a released reference from its cached grant.
func (r *Reference) endUseLocked() {
	h := r.hold
	r.final = finalState{token: h.token, claims: h.claims, notice: h.notice}
	if i := slices.Index(h.reuse.unwatched, r); i >= 0 {
		h.reuse.unwatched = slices.Delete(h.reuse.unwatched, i, i+1)
	}
	if h.refs == 1 {
		h.releaseRequested = nil // the channel belongs to this use
	}
}

// detachedLocked reports whether r is a use that was released while its grant was held.
func (r *Reference) detachedLocked() bool {
	return r.released && !r.lostBeforeRelease && r.hold.reuse != nil
}

// retire is for an operation that clears the mark. It fails if r is released, because the grant may have another use by now.
func (r *Reference) retire() error {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	if r.released {
		return r.releasedError()
	}
	r.hold.retireLocked()
	return nil
}

// Cached reports whether r is a use of a cached grant, even of a retired one.
func (r *Reference) Cached() bool { return r.hold.reuse != nil }

// rejectCachedReferences fails if a request lists a cached grant of this session by a grant reference (HF-32.11).
func (s *Session) rejectCachedReferences(opts *Options) error {
	if len(opts.Parents)+len(opts.Enclosing) == 0 {
		return nil
	}
	s.lock()
	defer s.unlock()
	for _, ref := range slices.Concat(opts.Parents, opts.Enclosing) {
		if h := s.holds[ref.GrantID]; ref.SessionID == s.id && h != nil && h.reuse != nil {
			return &apierror.Error{Reason: apierror.InvalidArgument, Field: "parents",
				Message: fmt.Sprintf("parents: grant %d is cached, so its reference may name an earlier use", h.id),
				Hint:    "pass its handle to WithParent, or acquire it without WithCached"}
		}
	}
	return nil
}

// Grant lets a cache hand out a grant without keeping any of its handles reachable. It is safe for concurrent use.
type Grant struct{ hold *hold }

// Grant returns the grant of r, which must have created it.
func (r *Reference) Grant() Grant { return Grant{r.hold} }

// Queued reports whether the request had to wait at the server.
func (g Grant) Queued() bool { return g.hold.queued }

// Reuse binds ref to a cached grant if that is idle and may be reused.
func (g Grant) Reuse(ref *Reference) bool {
	h := g.hold
	h.s.lock()
	defer h.s.unlock()
	if h.refs > 0 || !h.reusableLocked() {
		return false
	}
	h.refs++
	ref.hold = h
	return true
}

// Retire ends the reuse of the grant, and releases it in the background if it is idle.
func (g Grant) Retire() {
	g.hold.s.lock()
	defer g.hold.s.unlock()
	g.hold.retireLocked()
}

// OnEnd calls fn in its own goroutine once the grant is lost, or its release has a result. It may be called once,
// before any reference is released.
func (g Grant) OnEnd(fn func(recalled bool)) {
	h := g.hold
	h.s.lock()
	defer h.s.unlock()
	h.onEnd = fn
	if h.lost != nil {
		h.endedLocked()
	}
}

func (h *hold) endedLocked() {
	if fn := h.onEnd; fn != nil {
		h.onEnd = nil
		recalled := h.reuse != nil && h.reuse.recalled
		go fn(recalled)
	}
}
