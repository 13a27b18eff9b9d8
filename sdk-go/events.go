package holdfast

import (
	"context"
	"math"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// maxStaleResponses is the answer STALE_REQUEST with which a request is not left to the events any more: streams may be
// refused for ever.
const maxStaleResponses = 10

// eventState is how far the events of a session have been read.
type eventState struct {
	streamStarted bool   // a stream was begun, and what happened after from will be told
	streamStart   uint64 // index from which the present chain of cursors goes on
	cursor        string
	unverified    []*hold // to be looked at, the last one first; somebody does so unless it is empty
}

// eventLoop reads the events of the session, one stream after the other, each from where the last one
// broke off.
func (s *session) eventLoop() {
	for failures := 0; s.ctx.Err() == nil; {
		received, err := s.readEvents()
		if s.ctx.Err() != nil {
			return
		}
		if reasonOf(err) == ReasonCompacted {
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
		if !received {
			s.pollWaits() // calls may get through where streams do not; an answer before the pause would lead back to the same node
		}
	}
}

// readEvents reads one stream until it breaks. heard says whether anything came.
func (s *session) readEvents() (received bool, err error) {
	s.lock()
	req := &v1.EventsRequest{SessionId: s.id, Cursor: s.cursor}
	s.unlock()
	restarted := req.GetCursor() == ""
	err = readStream(s.ctx, s.transport, transport.CallOptions{Pool: transport.ControlPool, Awaited: s.hasWaiters},
		func(ctx context.Context, svc *transport.Services) (*connect.ServerStreamForClient[v1.EventsResponse], error) {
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

// handleEvent does what an event says.
func (s *session) handleEvent(e *v1.EventsResponse, restarted bool) {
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
		if o != nil {
			s.markRespondedLocked(o)
			s.applyOutcomeLocked(o, outcome{kind: e.GetOutcome(), grant: e.GetGrant(),
				ended: e.GetEnded(), cycle: e.GetCycle(), detail: e.GetDetail(), stamp: e.GetStamp()})
		}
	case v1.SessionEventKind_SESSION_EVENT_KIND_LOST:
		if h := s.holds[e.GetGrant().GetId()]; h != nil {
			h.markLostLocked(lostReasonFromProto(e.GetEnded()), e.GetDetail())
		}
		delete(s.pendingReleases, e.GetGrant().GetId())
		s.earlyLosses[e.GetGrant().GetId()] = e // it may be in an answer under way, as a new grant or one that is re-entered
	case v1.SessionEventKind_SESSION_EVENT_KIND_ENDED:
		s.markLostLocked(lostReasonFromProto(e.GetEnded()), e.GetDetail(), false)
	}
	if s.senders == 0 {
		clear(s.earlyLosses)
	}
}

// resyncLocked is called when events begin anew at an index: whatever happened up to there was not
// told. Requests that wait are repeated, which tells their outcome; grants are looked at with a
// renewal, which an ended one refuses. A lease is for its holder alone to renew, so grants that have
// one are looked at with a read.
func (s *session) resyncLocked(index uint64) {
	s.streamStarted, s.streamStart = true, index
	s.resendWaitsLocked(index)
	for _, h := range s.holds {
		if h.grantedAt < index {
			s.verifyHoldLocked(h)
		}
	}
	s.flushLocked()
}

// resendWaitsLocked asks again for what was queued up to an index, by its request ids.
func (s *session) resendWaitsLocked(index uint64) {
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		if o.waiting && o.queuedAt <= index {
			s.enqueueLocked(o)
		}
	}
}

// pollWaits asks again for all that waits: nobody has told what became of it.
func (s *session) pollWaits() {
	s.lock()
	defer s.unlock()
	for _, o := range s.staleOps {
		o.staleCount++ // as it would be answered
	}
	s.resendWaitsLocked(math.MaxUint64)
	s.flushLocked()
}

// moveStreamLocked is called after an answer, and takes the events there if something waits. Thousands of sessions that
// have no need of it would only add their connections to the work of a new leader.
func (s *session) moveStreamLocked() {
	if len(s.waits) > 0 {
		s.transport.MoveEventStream()
	}
}

// expectsEventLocked says whether an event is sure to tell the outcome of a request, should the service forget it.
func (s *session) expectsEventLocked(o *op) bool {
	return o.waiting && s.cursor != "" && o.queuedAt > s.streamStart && o.staleCount < maxStaleResponses
}

// verifyHoldLocked has somebody look at a hold that may have ended before the place where the events begin.
func (s *session) verifyHoldLocked(h *hold) {
	if h.leaseMS == 0 {
		s.verifyByRenewalLocked(h)
		return
	}
	if len(s.unverified) == 0 {
		s.c.wg.Go(s.verifyLeases)
	}
	if h.unverifiedUpTo == 0 {
		s.unverified = append(s.unverified, h)
	}
	h.unverifiedUpTo = s.streamStart
}

// verifyByRenewalLocked renews a grant to hear whether it is still held.
func (s *session) verifyByRenewalLocked(h *hold) {
	o := renewOp(h)
	o.internal = true
	s.enqueueLocked(o)
}

// verifyLeases looks, one by one, whether the grants with a lease whose end may not have been told
// are still held. One that is not is renewed: that cannot succeed any more, and tells why it ended.
func (s *session) verifyLeases() {
	for failures := 0; ; {
		h, index, name := s.nextUnverified()
		if h == nil {
			return
		}
		held, err := s.mayBeHeld(name, h.id)
		s.lock()
		switch {
		case err != nil, !held && (h.converting || !h.hasNameLocked(name)):
			failures++ // no answer; or the name may have been dropped, and not the grant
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

// nextUnverified is a hold to look at, with the index up to which its end may not have been told and
// one of its names; nil if there is none, and then nobody looks any more.
func (s *session) nextUnverified() (h *hold, index uint64, name string) {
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

// mayBeHeld reads whether a grant holds a name. Where more hold it than are shown it may, and its
// deadline decides.
func (s *session) mayBeHeld(name string, grant int64) (bool, error) {
	lock, err := s.readLock(name)
	for _, holder := range lock.GetHolders() {
		if holder.GetGrant().GetId() == grant {
			return true, err
		}
	}
	return int(lock.GetHoldersTotal()) > len(lock.GetHolders()), err
}

// readLock makes one attempt to read a lock.
func (s *session) readLock(name string) (*v1.Lock, error) {
	req := &v1.GetLockRequest{Name: name, Namespace: s.c.cfg.namespace}
	resp, _, err := callOnce(s.ctx, s.transport, transport.CallOptions{Timeout: transport.AttemptTimeout},
		func(ctx context.Context, svc *transport.Services) (*v1.GetLockResponse, error) {
			return svc.Lock().GetLock(ctx, req)
		})
	return resp.GetLock(), err
}

// hasWaiters reports whether a caller depends on the session's event stream.
func (s *session) hasWaiters() bool {
	s.lock()
	defer s.unlock()
	return len(s.waits) > 0
}
