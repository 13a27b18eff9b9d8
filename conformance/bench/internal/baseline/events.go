package baseline

import (
	"context"
	"net/http"
	"sync"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// eventHub implements SessionService.Events for the hand-off baseline. See Raft.HandOffs for how a
// release identifies the caller to wake.
type eventHub struct {
	holdfastv1connect.UnimplementedSessionServiceHandler
	mu      sync.Mutex
	streams map[uint64]*eventStream // by session ID
}

type eventStream struct {
	pending []int64       // callers to wake; guarded by eventHub.mu
	ready   chan struct{} // signaled when pending grows
}

// publish queues an event for the successor of each release in a committed entry.
func (h *eventHub) publish(entry []*proposal) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.streams) == 0 {
		return
	}
	for _, p := range entry {
		for _, op := range p.request.GetOperations() {
			if s := h.streams[op.GetRelease().GetSessionId()]; s != nil {
				s.pending = append(s.pending, op.GetRelease().GetGrantId())
				notify(s.ready)
			}
		}
	}
}

// notify signals c without blocking.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Events confirms the subscription with a STATE event and then streams grants until the client
// disconnects.
func (h *eventHub) Events(ctx context.Context, request *v1.EventsRequest, out *connect.ServerStream[v1.EventsResponse]) error {
	s, unsubscribe := h.subscribe(request.GetSessionId())
	defer unsubscribe()
	if err := out.Send(&v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_STATE}); err != nil {
		return err
	}
	event := &v1.EventsResponse{
		Kind: v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME, Outcome: v1.Outcome_OUTCOME_GRANTED,
		Grant: &v1.Grant{Token: 1, Depth: 1}, Stamp: &v1.Stamp{Index: 1, TimeMs: 1},
	}
	controller := ctx.Value(controllerKey{}).(*http.ResponseController)
	var callers []int64
	for {
		if err := controller.Flush(); err != nil {
			return err
		}
		select {
		case <-s.ready:
		case <-ctx.Done():
			return ctx.Err()
		}
		h.mu.Lock()
		callers, s.pending = s.pending, callers[:0]
		h.mu.Unlock()
		for _, id := range callers {
			event.Grant.Id = id
			if err := out.Send(event); err != nil {
				return err
			}
		}
	}
}

// subscribe registers a stream for session, replacing any earlier one.
func (h *eventHub) subscribe(session uint64) (s *eventStream, unsubscribe func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s = &eventStream{ready: make(chan struct{}, 1)}
	h.streams[session] = s
	return s, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.streams[session] == s {
			delete(h.streams, session)
		}
	}
}

type controllerKey struct{}

// withManualFlush suppresses Connect's flush after each message and stores a ResponseController in
// the context. The handler can then flush once per batch of events, as the real server does.
func withManualFlush(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := context.WithValue(r.Context(), controllerKey{}, http.NewResponseController(w))
		next.ServeHTTP(noFlushWriter{w}, r.WithContext(ctx))
	})
}

type noFlushWriter struct{ http.ResponseWriter }

func (noFlushWriter) Flush() {}
