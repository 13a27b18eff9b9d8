package session

import (
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// This file decides what happens to operations after an error. A retry keeps its request ID.

// batchFailedLocked handles the failure of a whole Execute call.
func (s *Session) batchFailedLocked(ops []*op, err error) {
	switch {
	case reasonOf(err) == apierror.RateLimited:
		s.throttleLocked(ops, asError(err))
	case retryable(err):
		s.retryLocked(ops, err)
	case reasonOf(err) == apierror.Unauthenticated:
		s.unauthenticatedLocked(ops, err)
	case len(ops) > 1: // resend them one by one, to find out which of them caused the error
		for _, o := range ops {
			o.solo = true
		}
		s.requeueLocked(ops)
	default:
		s.rejectLocked(ops[0], stripBatchPath(err))
	}
}

// opFailedLocked handles the error that is the result of one operation.
func (s *Session) opFailedLocked(o *op, err *apierror.Error) {
	switch {
	case o.finished:
	case err.Reason == apierror.RateLimited:
		s.throttleLocked([]*op{o}, err)
	case err.Retryable():
		s.retryLocked([]*op{o}, err)
	case err.Reason == apierror.PermissionDenied, err.Reason == apierror.QuotaExceeded && o.acquires():
		s.rejectLocked(o, stripBatchPath(err)) // these say nothing about earlier attempts
	case err.Reason != apierror.StaleRequest:
		s.finishLocked(o, stripBatchPath(err))
	case s.throttled[o.id] == o && !o.mayBeApplied() && !o.abandoned:
		s.renumberLocked(o)
	default:
		o.staleCount++
		if !s.expectsEventLocked(o) {
			s.finishLocked(o, err)
		}
	}
}

// acquires reports whether o asks for more than its owner holds.
func (o *op) acquires() bool { return o.kind == opAcquire || o.kind == opConvert && o.upgrades() }

// mandatory reports whether giving up on o could leak a grant or a queue entry.
func (o *op) mandatory() bool { return o.kind == opRelease || o.kind == opCancel || o.internal }

// obsolete reports whether o is an acquire that a cancel will settle, or a cancel with nothing to settle.
func (o *op) obsolete() bool {
	return o.abandoned && o.acquires() || o.kind == opCancel && o.target.finished
}

func (o *op) mayBeApplied() bool { return o.uncertain || o.waiting }

// throttleLocked handles RATE_LIMITED (HF-11.18). Acquires back off outside the ID window, so that they
// delay nothing else. Operations that merely shared their call are resent immediately, without them.
func (s *Session) throttleLocked(ops []*op, err *apierror.Error) {
	var acquires, others []*op
	for _, o := range ops {
		o.uncertain = o.uncertain || err.Cause != nil // only Holdfast's own rejection guarantees no effect
		switch {
		case o.finished:
		case o.acquires():
			s.markRespondedLocked(o)
			s.throttled[o.id], acquires = o, append(acquires, o)
		default:
			o.isolated, others = true, append(others, o)
		}
	}
	if len(acquires) == 0 {
		s.retryLaterLocked(others, err)
		return
	}
	s.retryLaterLocked(acquires, err)
	s.requeueLocked(others)
}

// renumberLocked resubmits a throttled operation whose ID has left the server's deduplication window.
// This is safe because none of its attempts was applied.
func (s *Session) renumberLocked(o *op) {
	delete(s.throttled, o.id)
	s.unfinished.remove(o)
	o.id = 0
	s.enqueueLocked(o)
}

// unauthenticatedLocked fails new requests, and keeps the rest for a corrected credential (HF-11.16).
func (s *Session) unauthenticatedLocked(ops []*op, err error) {
	var kept []*op
	for _, o := range ops {
		if o.mandatory() || o.waiting {
			kept = append(kept, o)
		} else {
			s.rejectLocked(o, err)
		}
	}
	s.retryLaterLocked(kept, err)
}

// retryLocked puts ops back at the front of the queue and suspends sending for a backoff.
func (s *Session) retryLocked(ops []*op, err error) {
	for _, o := range ops {
		o.lastErr, o.uncertain = err, true
		if o.unknownErr == nil && transport.LeavesOutcomeUnknown(asError(err)) {
			o.unknownErr = err
		}
	}
	s.requeueLocked(ops)
	if s.backingOff {
		return
	}
	s.failures++
	s.backingOff = true
	time.AfterFunc(retryDelay(s.failures, err), func() {
		s.lock()
		defer s.unlock()
		s.backingOff = false
		s.flushLocked()
	})
}

// retryLaterLocked retries ops after their own backoff, without delaying other operations.
func (s *Session) retryLaterLocked(ops []*op, err error) {
	if len(ops) == 0 {
		return
	}
	delay := retryDelay(ops[0].rejections+1, err)
	for _, o := range ops {
		o.lastErr = err
		o.rejections++
		o.parked = o.acquires() && !o.mayBeApplied()
		if o.parked && o.abandoned {
			s.finishLocked(o, err)
		} else if o.parked && o.waitEnd > 0 {
			s.chargeWaitLocked(o, delay, err)
		}
	}
	time.AfterFunc(delay, func() {
		s.lock()
		defer s.unlock()
		for _, o := range ops {
			o.parked = false
			if !o.obsolete() {
				s.enqueueLocked(o)
			}
		}
		s.flushLocked()
	})
}

// chargeWaitLocked counts the delay of a parked acquire against its wait limit. If nothing remains, the
// acquire fails with err when the limit expires.
func (s *Session) chargeWaitLocked(o *op, delay time.Duration, err error) {
	remaining := o.waitEnd - s.elapsed()
	if remaining > delay {
		o.wait = max(remaining-delay, time.Millisecond)
		return
	}
	o.enqueued = true // so that it is not resent
	time.AfterFunc(remaining, func() {
		s.lock()
		defer s.unlock()
		s.finishLocked(o, err)
	})
}

// rejectLocked handles a non-retryable rejection that the server has not recorded. A mandatory
// operation must outlast it, because a credential or proxy may be corrected. Any other fails, and is
// also cancelled in the background if it may have taken effect.
func (s *Session) rejectLocked(o *op, err error) {
	switch {
	case o.finished:
	case o.mandatory():
		s.retryLaterLocked([]*op{o}, err)
	case !o.mayBeApplied() || o.kind == opRenew:
		s.finishLocked(o, err)
	case !o.abandoned:
		o.err = err
		s.wakeLocked(o)
		s.abandonLocked(o)
	}
}

func (s *Session) requeueLocked(ops []*op) {
	var requeued []*op
	for _, o := range ops {
		if !o.finished && !o.enqueued {
			o.enqueued = true
			requeued = append(requeued, o)
		}
	}
	s.retryQueue = append(requeued, s.retryQueue...)
}
