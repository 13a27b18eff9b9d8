package session

import (
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// ReleaseRequested returns a channel that is closed when the holder is first asked to release the grant (HF-11.27).
func (r *Reference) ReleaseRequested() <-chan struct{} {
	h := r.hold
	h.s.lock()
	defer h.s.unlock()
	if r.detachedLocked() {
		requested := make(chan struct{})
		if r.final.notice != nil {
			close(requested)
		}
		return requested
	}
	if h.releaseRequested == nil {
		h.releaseRequested = make(chan struct{})
		if h.notice != nil {
			close(h.releaseRequested)
		}
	}
	return h.releaseRequested
}

// ReleaseRequest returns the most urgent release request so far, or nil. deadline is when the grant is lost, or
// zero if the request is only advisory.
func (r *Reference) ReleaseRequest() (notice *v1.ReleaseNotice, deadline time.Time) {
	s := r.hold.s
	s.lock()
	defer s.unlock()
	notice = r.hold.notice
	if r.detachedLocked() {
		notice = r.final.notice
	}
	if notice.GetDeadlineMs() > 0 {
		deadline = time.Now().Add(s.validUntilLocked(notice.GetDeadlineMs()) - s.clock.Now())
	}
	return notice, deadline
}

// requestReleaseLocked records a notice, which may be nil. Notices can be repeated and reordered, so
// one that is less urgent than the current one is ignored.
func (h *hold) requestReleaseLocked(notice *v1.ReleaseNotice) {
	if notice != nil && h.reuse != nil {
		h.recallLocked()
		if notice.GetCause() == v1.ReleaseCause_RELEASE_CAUSE_CONTENTION {
			return // a use does not signal contention (HF-32.9)
		}
	}
	if notice == nil || notice.GetCause() < h.notice.GetCause() ||
		earlierDeadline(notice.GetDeadlineMs(), h.notice.GetDeadlineMs()) != notice.GetDeadlineMs() {
		return
	}
	if h.notice == nil && h.releaseRequested != nil {
		close(h.releaseRequested)
	}
	h.notice = notice
	h.scheduleExpiryLocked()
}
