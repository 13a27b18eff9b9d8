package holdfast

import (
	"context"
	"math"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// staleMost is the answer STALE_REQUEST with which a request is not left to the events any more: streams may be
// refused for ever.
const staleMost = 10

// stream is how far the events of a session have been read.
type stream struct {
	begun   bool   // a stream was begun, and what happened after from will be told
	from    uint64 // index from which the present chain of cursors goes on
	cursor  string
	doubted []*hold // to be looked at, the last one first; somebody does so unless it is empty
}

// listen reads the events of the session, one stream after the other, each from where the last one
// broke off.
func (s *session) listen() {
	for failures := 0; s.ctx.Err() == nil; {
		heard, err := s.readEvents()
		if s.ctx.Err() != nil {
			return
		}
		if reasonOf(err) == ReasonCompacted {
			s.lock()
			s.cursor = ""
			s.unlock()
		}
		s.refused(err)
		failures++
		if heard {
			failures = 1
		}
		if !clock.Sleep(s.ctx, retryDelay(failures, err)) {
			return
		}
		if !heard {
			s.askAnew() // calls may get through where streams do not; an answer before the pause would lead back to the same node
		}
	}
}

// readEvents reads one stream until it breaks. heard says whether anything came.
func (s *session) readEvents() (heard bool, err error) {
	s.lock()
	req := &v1.EventsRequest{SessionId: s.id, Cursor: s.cursor}
	s.unlock()
	anew := req.GetCursor() == ""
	err = readStream(s.ctx, s.t, transport.CallOptions{Pool: transport.ControlPool, Awaited: s.hasWaiters},
		func(ctx context.Context, svc *transport.Services) (*connect.ServerStreamForClient[v1.EventsResponse], error) {
			return svc.Session().Events(ctx, req)
		},
		func(e *v1.EventsResponse) bool {
			heard = true
			s.sameHistory(e.GetCluster())
			s.take(e, anew)
			anew = false
			return true
		})
	return heard, err
}

// take does what an event says.
func (s *session) take(e *v1.EventsResponse, anew bool) {
	s.lock()
	defer s.unlock()
	if s.ended != nil {
		return
	}
	if e.GetCursor() != "" {
		s.cursor = e.GetCursor()
	}
	if anew {
		s.beginLocked(e.GetStamp().GetIndex())
	}
	switch e.GetKind() {
	case v1.SessionEventKind_SESSION_EVENT_KIND_STATE:
		s.raiseLocked(e.GetDeadlines())
	case v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME:
		o := s.byID(e.GetRequestId())
		if o == nil {
			o = s.forgotten[e.GetRequestId()]
			delete(s.forgotten, e.GetRequestId())
		}
		if o != nil {
			s.answeredLocked(o)
			s.outcomeLocked(o, outcome{kind: e.GetOutcome(), grant: e.GetGrant(),
				ended: e.GetEnded(), cycle: e.GetCycle(), detail: e.GetDetail(), stamp: e.GetStamp()})
		}
	case v1.SessionEventKind_SESSION_EVENT_KIND_LOST:
		if h := s.holds[e.GetGrant().GetId()]; h != nil {
			h.loseLocked(lostReasonIn(e.GetEnded()), e.GetDetail())
		}
		delete(s.forsaken, e.GetGrant().GetId())
		s.early[e.GetGrant().GetId()] = e // it may be in an answer under way, as a new grant or one that is re-entered
	case v1.SessionEventKind_SESSION_EVENT_KIND_ENDED:
		s.loseLocked(lostReasonIn(e.GetEnded()), e.GetDetail(), false)
	}
	if s.inFlight == 0 {
		clear(s.early)
	}
}

// beginLocked is called when events begin anew at an index: whatever happened up to there was not
// told. Requests that wait are repeated, which tells their outcome; grants are looked at with a
// renewal, which an ended one refuses. A lease is for its holder alone to renew, so grants that have
// one are looked at with a read.
func (s *session) beginLocked(index uint64) {
	s.begun, s.from = true, index
	s.repeatLocked(index)
	for _, h := range s.holds {
		if h.grantedAt < index {
			s.doubtLocked(h)
		}
	}
	s.pumpLocked()
}

// repeatLocked asks again for what was queued up to an index, by its request ids.
func (s *session) repeatLocked(index uint64) {
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		if o.waiting && o.queuedAt <= index {
			s.enqueueLocked(o)
		}
	}
}

// askAnew asks again for all that waits: nobody has told what became of it.
func (s *session) askAnew() {
	s.lock()
	defer s.unlock()
	for _, o := range s.forgotten {
		o.stale++ // as it would be answered
	}
	s.repeatLocked(math.MaxUint64)
	s.pumpLocked()
}

// followLocked is called after an answer, and takes the events there if something waits. Thousands of sessions that
// have no need of it would only add their connections to the work of a new leader.
func (s *session) followLocked() {
	if len(s.waits) > 0 {
		s.t.MoveEventStream()
	}
}

// willTellLocked says whether an event is sure to tell the outcome of a request, should the service forget it.
func (s *session) willTellLocked(o *op) bool {
	return o.waiting && s.cursor != "" && o.queuedAt > s.from && o.stale < staleMost
}

// doubtLocked has somebody look at a hold that may have ended before the place where the events begin.
func (s *session) doubtLocked(h *hold) {
	if h.leaseMS == 0 {
		s.askAfterLocked(h)
		return
	}
	if len(s.doubted) == 0 {
		s.c.wg.Go(s.lookAtLeases)
	}
	if h.untold == 0 {
		s.doubted = append(s.doubted, h)
	}
	h.untold = s.from
}

// askAfterLocked renews a grant to hear whether it is still held.
func (s *session) askAfterLocked(h *hold) {
	o := renewOp(h)
	o.own = true
	s.enqueueLocked(o)
}

// lookAtLeases looks, one by one, whether the grants with a lease whose end may not have been told
// are still held. One that is not is renewed: that cannot succeed any more, and tells why it ended.
func (s *session) lookAtLeases() {
	for failures := 0; ; {
		h, index, name := s.untoldHold()
		if h == nil {
			return
		}
		held, err := s.looksHeld(name, h.id)
		s.lock()
		switch {
		case err != nil, !held && (h.converting || !h.namesLocked(name)):
			failures++ // no answer; or the name may have been dropped, and not the grant
		default:
			failures = 0
			if h.untold == index {
				h.untold = 0
			}
			if !held {
				s.askAfterLocked(h)
				s.pumpLocked()
			}
		}
		s.unlock()
		if failures > 0 && !clock.Sleep(s.ctx, retryDelay(failures, err)) {
			return
		}
	}
}

// untoldHold is a hold to look at, with the index up to which its end may not have been told and
// one of its names; nil if there is none, and then nobody looks any more.
func (s *session) untoldHold() (h *hold, index uint64, name string) {
	s.lock()
	defer s.unlock()
	for ; len(s.doubted) > 0; s.doubted = s.doubted[:len(s.doubted)-1] {
		if h := s.doubted[len(s.doubted)-1]; h.untold > 0 {
			return h, h.untold, h.claims[0].Name
		}
	}
	s.doubted = nil
	return nil, 0, ""
}

// looksHeld reads whether a grant holds a name. Where more hold it than are shown it may, and its
// deadline decides.
func (s *session) looksHeld(name string, grant int64) (bool, error) {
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
	answer, _, err := callOnce(s.ctx, s.t, transport.CallOptions{Timeout: transport.AttemptTimeout},
		func(ctx context.Context, svc *transport.Services) (*v1.GetLockResponse, error) {
			return svc.Lock().GetLock(ctx, req)
		})
	return answer.GetLock(), err
}

// hasWaiters reports whether a caller depends on the session's event stream.
func (s *session) hasWaiters() bool {
	s.lock()
	defer s.unlock()
	return len(s.waits) > 0
}
