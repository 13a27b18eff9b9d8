package session

import (
	"context"
	"math"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// maxStaleResponses is the number of STALE_REQUEST responses after which a wait stops relying on
// the event stream. Without a limit, it would hang if the server kept rejecting streams.
const maxStaleResponses = 10

// maxIdleStreamDials is the number of consecutive attempts without a response after which a session
// without waiters stops dialing for its event stream. The stream then follows the next renewal, so that
// thousands of clients reconnect in the order of their deadlines instead of all at once (HF-11.7).
const maxIdleStreamDials = 2

// maxIdleStreamPause limits that wait, so that a session with a long TTL still learns of a loss promptly.
const maxIdleStreamPause = 15 * time.Second

// eventState tracks the session's event stream, which delivers the outcomes of waits and the loss
// of grants (HF-11.6). Its fields are guarded by Session.mu.
//
// A broken stream resumes from its cursor and misses nothing. A stream without a cursor (the first,
// or one after COMPACTED) starts at the current log index, so the session must resync. For example,
// an acquire is queued at index 10 and granted at 12, and the stream starts at 15. No event will
// report that grant. The session therefore resends the acquire with its original request ID, and
// the server returns the grant from its deduplication cache.
type eventState struct {
	streamStarted bool   // streamStart is valid
	streamStart   uint64 // every event after this log index will be delivered
	cursor        string
	responded     chan struct{} // capacity 1; signaled by each response to a batch or renewal
	unverified    []*hold       // stack of leased holds; verifyLeases runs while it is not empty
}

// eventLoop reads the event stream, reconnecting with backoff, until the session ends.
func (s *Session) eventLoop() {
	for failures, unanswered := 0, 0; s.ctx.Err() == nil; {
		select {
		case <-s.responded:
		default:
		}
		received, err := s.readEvents()
		if s.ctx.Err() != nil {
			return
		}
		unanswered++
		if received || err != nil && apierror.From(err).Cause == nil {
			unanswered = 0
		}
		if reasonOf(err) == apierror.Compacted {
			s.lock()
			s.cursor = ""
			s.unlock()
		}
		s.checkSessionError(err)
		failures++
		if received {
			failures = 1
		}
		if !clock.Sleep(s.ctx, retryDelay(failures, err)) {
			return
		}
		if unanswered >= maxIdleStreamDials && !s.hasWaiters() {
			select {
			case <-s.responded:
			case <-time.After(maxIdleStreamPause):
			case <-s.ctx.Done():
				return
			}
		}
		if !received {
			// Unary RPCs may work where streams do not. Poll only after the backoff: an earlier
			// response could route the next stream back to the endpoint that just failed.
			s.pollWaits()
		}
	}
}

// readEvents reads one stream until it ends, and reports whether it delivered any message.
func (s *Session) readEvents() (received bool, err error) {
	s.lock()
	req := &v1.EventsRequest{SessionId: s.id, Cursor: s.cursor}
	s.unlock()
	restarted := req.GetCursor() == ""
	opts := transport.CallOptions{Pool: transport.ControlPool, Sticky: !s.hasWaiters(), Awaited: s.hasWaiters}
	err = transport.Stream(s.ctx, s.transport, opts,
		func(ctx context.Context, svc *transport.Services) (holdfastv1connect.SessionServiceEventsClientStream, error) {
			return svc.Session().Events(ctx, req)
		},
		func(e *v1.EventsResponse) bool {
			received = true
			s.checkEpoch(e.GetCluster())
			s.handleEvent(e, restarted)
			restarted = false
			return true
		})
	return received, err
}

// handleEvent applies one event. restarted is true for the first event of a stream without a
// cursor.
func (s *Session) handleEvent(e *v1.EventsResponse, restarted bool) {
	s.lock()
	defer s.unlock()
	if s.ended != nil {
		return
	}
	if e.GetCursor() != "" {
		s.cursor = e.GetCursor()
	}
	if restarted {
		s.resyncLocked(e.GetStamp().GetIndex())
	}
	switch e.GetKind() {
	case v1.SessionEventKind_SESSION_EVENT_KIND_STATE:
		s.extendDeadlineLocked(e.GetDeadlines())
	case v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME:
		o := s.byID(e.GetRequestId())
		if o == nil {
			o = s.staleOps[e.GetRequestId()]
			delete(s.staleOps, e.GetRequestId())
		}
		if o != nil && e.GetError() != nil { // HF-4.15
			s.opFailedLocked(o, apierror.FromProto(e.GetError()))
		} else if o != nil {
			s.markRespondedLocked(o)
			o.reported = true
			s.applyOutcomeLocked(o, outcome{kind: e.GetOutcome(), grant: e.GetGrant(),
				ended: e.GetEnded(), cycle: e.GetCycle(), detail: e.GetDetail(), stamp: e.GetStamp(),
				retryAfter: e.GetRetryAfter().AsDuration(), recalling: e.GetRecalling()})
		}
	case v1.SessionEventKind_SESSION_EVENT_KIND_LOST:
		if h := s.holds[e.GetGrant().GetId()]; h != nil {
			h.markLostLocked(LossReasonOf(e.GetEnded()), e.GetDetail())
		}
		delete(s.pendingReleases, e.GetGrant().GetId())
		s.earlyEvents[e.GetGrant().GetId()] = e // a response in flight may still report this grant
	case v1.SessionEventKind_SESSION_EVENT_KIND_RELEASE_REQUESTED:
		if id := e.GetGrant().GetId(); s.holds[id] != nil {
			s.holds[id].applyEventLocked(e)
		} else if s.earlyEvents[id].GetKind() != v1.SessionEventKind_SESSION_EVENT_KIND_LOST {
			s.earlyEvents[id] = e
		}
	case v1.SessionEventKind_SESSION_EVENT_KIND_ENDED:
		s.endedByServerLocked(e.GetEnded(), e.GetDetail())
	}
	if s.senders == 0 {
		clear(s.earlyEvents)
	}
}

// resyncLocked recovers the events up to index, which the stream will not deliver. It resends older
// waits and verifies that older grants are still held.
func (s *Session) resyncLocked(index uint64) {
	s.streamStarted, s.streamStart = true, index
	s.resendWaitsLocked(index)
	for _, h := range s.holds {
		if h.grantedAt < index {
			s.verifyHoldLocked(h)
		}
	}
	s.flushLocked()
}

// resendWaitsLocked resends the requests that were queued at or before index, to learn their
// outcomes.
func (s *Session) resendWaitsLocked(index uint64) {
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		if o.waiting && o.queuedAt <= index {
			s.enqueueLocked(o)
		}
	}
}

// pollWaits resends all waiting requests. It substitutes for the event stream while none can be
// opened.
func (s *Session) pollWaits() {
	s.lock()
	defer s.unlock()
	for _, o := range s.staleOps {
		o.staleCount++ // resending it would return STALE_REQUEST again
	}
	s.resendWaitsLocked(math.MaxUint64)
	s.flushLocked()
}

// moveStreamLocked moves the event stream to the endpoint that last responded, if a caller is
// waiting. Other sessions stay where they are, so that they do not all reconnect to a new leader at
// the same time.
func (s *Session) moveStreamLocked() {
	select {
	case s.responded <- struct{}{}:
	default:
	}
	if len(s.waits) > 0 {
		s.transport.MoveEventStream()
	}
}

// expectsEventLocked reports whether the event stream can be relied on to deliver the outcome of o.
func (s *Session) expectsEventLocked(o *op) bool {
	return o.waiting && s.cursor != "" && o.queuedAt > s.streamStart && o.staleCount < maxStaleResponses
}

// verifyHoldLocked checks in the background whether h ended before the stream started. It normally
// sends a renewal, which fails for an ended grant. A lease may be renewed only by its holder
// (HF-11.1), so leased holds are checked with a read.
func (s *Session) verifyHoldLocked(h *hold) {
	if h.reuse != nil && !h.reuse.confirmed {
		return // a renewal would clear the mark, and the grant is released or confirmed within a second anyway
	}
	if h.leaseMS == 0 {
		s.verifyByRenewalLocked(h)
		return
	}
	if len(s.unverified) == 0 {
		s.cfg.Go(s.verifyLeases)
	}
	if h.unverifiedUpTo == 0 {
		s.unverified = append(s.unverified, h)
	}
	h.unverifiedUpTo = s.streamStart
}

// verifyByRenewalLocked queues a renewal of h. If it fails with NOT_HOLDER, finishLocked marks h as
// lost.
func (s *Session) verifyByRenewalLocked(h *hold) {
	o := renewOp(h)
	o.internal = true
	s.enqueueLocked(o)
}

// verifyLeases reads the lock of each unverified hold. If the grant is missing, it sends a renewal,
// which can no longer succeed and returns the reason why the grant ended.
func (s *Session) verifyLeases() {
	for failures := 0; ; {
		h, index, name := s.nextUnverified()
		if h == nil {
			return
		}
		held, err := s.mayBeHeld(name, h.id)
		s.lock()
		switch {
		case err != nil, !held && (h.converting || !h.hasNameLocked(name)):
			failures++ // the read failed, or only this name may have been dropped
		default:
			failures = 0
			if h.unverifiedUpTo == index {
				h.unverifiedUpTo = 0
			}
			if !held {
				s.verifyByRenewalLocked(h)
				s.flushLocked()
			}
		}
		s.unlock()
		if failures > 0 && !clock.Sleep(s.ctx, retryDelay(failures, err)) {
			return
		}
	}
}

// nextUnverified returns the next hold to verify, its unverifiedUpTo and one of its names. If it
// returns nil, verifyLeases must exit.
func (s *Session) nextUnverified() (h *hold, index uint64, name string) {
	s.lock()
	defer s.unlock()
	for ; len(s.unverified) > 0; s.unverified = s.unverified[:len(s.unverified)-1] {
		if h := s.unverified[len(s.unverified)-1]; h.unverifiedUpTo > 0 {
			return h, h.unverifiedUpTo, h.claims[0].Name
		}
	}
	s.unverified = nil
	return nil, 0, ""
}

// mayBeHeld reports whether the grant is among the holders of name. If the list of holders is
// truncated it returns true, and the hold's own deadline applies.
func (s *Session) mayBeHeld(name string, grant int64) (bool, error) {
	lock, err := s.readLock(name)
	for _, holder := range lock.GetHolders() {
		if holder.GetGrant().GetId() == grant {
			return true, err
		}
	}
	return int(lock.GetHoldersTotal()) > len(lock.GetHolders()), err
}

// readLock makes one attempt to read a lock.
func (s *Session) readLock(name string) (*v1.Lock, error) {
	req := &v1.GetLockRequest{Name: name, Namespace: s.cfg.Namespace}
	resp, _, err := transport.Once(s.ctx, s.transport, transport.CallOptions{Timeout: transport.AttemptTimeout},
		func(ctx context.Context, svc *transport.Services) (*v1.GetLockResponse, error) {
			return svc.Lock().GetLock(ctx, req)
		})
	return resp.GetLock(), err
}

// hasWaiters reports whether a caller depends on the session's event stream.
func (s *Session) hasWaiters() bool {
	s.lock()
	defer s.unlock()
	return len(s.waits) > 0
}
