package controls

import (
	"context"
	"sync"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// sessions is an interceptor that observes which sessions have a client that would renew them.
type sessions struct {
	mu   sync.Mutex
	byID map[lockcmd.SessionID]session
}

type session struct {
	link    *link // nil for a direct client
	streams int   // open event streams
	gone    bool  // the client has closed its last event stream, as a process does when it exits
}

// connected reports whether a session's client is neither cut off nor gone. A session is connected from the start,
// because its event stream opens in the background.
func (ss *sessions) connected(id lockcmd.SessionID) bool {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.byID[id]
	return !s.gone && !s.link.isCut()
}

// record notes the route of a session, and a change in the number of its event streams.
func (ss *sessions) record(id uint64, w *linkWriter, streams int) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.byID == nil {
		ss.byID = map[lockcmd.SessionID]session{}
	}
	s := ss.byID[lockcmd.SessionID(id)]
	if w != nil {
		s.link = w.link
	}
	s.streams += streams
	// A client that is cut off may drop its connection, and take some time to open another stream.
	s.gone = streams < 0 && s.streams == 0 && !s.link.isCut()
	ss.byID[lockcmd.SessionID(id)] = s
}

func (ss *sessions) intercept(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, conn connect.ServerStream) error {
		w := linkWriterFrom(ctx)
		if spec.Procedure == holdfastv1connect.SessionServiceOpenSessionProcedure && w != nil {
			return next(ctx, spec, openSessionCall{ServerStream: conn, sessions: ss, writer: w})
		}
		if spec.Procedure != holdfastv1connect.SessionServiceEventsProcedure {
			return next(ctx, spec, conn)
		}
		stream := &eventStream{ServerStream: conn, sessions: ss, writer: w}
		err := next(ctx, spec, stream)
		if stream.session != 0 {
			ss.record(stream.session, stream.writer, -1)
		}
		if err != nil && stream.writer != nil && stream.writer.link.isCut() {
			stream.writer.deliverOnlyRest() // the session may have expired before the stream was opened
		}
		return err
	}
}

// openSessionCall records the link over which a session is opened.
type openSessionCall struct {
	connect.ServerStream
	sessions *sessions
	writer   *linkWriter
}

func (c openSessionCall) Send(message any) error {
	c.sessions.record(message.(*v1.OpenSessionResponse).GetSessionId(), c.writer, 0)
	return c.ServerStream.Send(message)
}

// eventStream is a session's event stream. Over a link that is cut, it still reports that a deadline has passed.
// A real client would know that from its own clock (HF-2.6), but an advance does not move that clock.
type eventStream struct {
	connect.ServerStream
	sessions *sessions
	writer   *linkWriter // nil for a direct client
	session  uint64      // 0 until the request has been received
}

func (s *eventStream) Receive(message any) error {
	err := s.ServerStream.Receive(message)
	if req, ok := message.(*v1.EventsRequest); ok && err == nil && s.session == 0 && req.GetSessionId() != 0 {
		s.session = req.GetSessionId()
		s.sessions.record(s.session, s.writer, 1)
	}
	return err
}

func (s *eventStream) Send(message any) error {
	if e, ok := message.(*v1.EventsResponse); ok && s.writer != nil {
		switch ended := e.GetEnded(); {
		case e.GetKind() == v1.SessionEventKind_SESSION_EVENT_KIND_ENDED && ended == v1.EndReason_END_REASON_SESSION_EXPIRED:
			s.writer.deliverOnlyRest()
		case ended == v1.EndReason_END_REASON_LEASE_EXPIRED, ended == v1.EndReason_END_REASON_MAX_HOLD_REACHED,
			e.GetOutcome() == v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED:
			s.writer.deliverNext() // with the earlier events, which the cursor of this one covers
		case e.GetKind() == v1.SessionEventKind_SESSION_EVENT_KIND_STATE:
			s.writer.deliverNextIfFirst() // a heartbeat renews nothing, and keeps the client from closing the stream
		}
	}
	return s.ServerStream.Send(message)
}
