package rpc

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// heartbeatInterval is how often a stream sends a heartbeat with an up-to-date cursor (HF-9.3).
const heartbeatInterval = 10 * time.Second

// burstBytes is the size of a write after which a session's stream needs a permit to encode more. One
// command can cause megabytes of events for each of thousands of streams (HF-16.8).
const burstBytes = 4 << 10

var (
	// errEndOfStream ends a stream successfully.
	errEndOfStream = errors.New("end of stream")
	// errNoLeader ends the streams of a node that has had no leader for router.RequestTimeout.
	errNoLeader = errors.New("no leader is known")
)

// eventSender sends the messages of one streaming method.
type eventSender interface {
	sendInitial(context.Context) error
	sendHeartbeat() error
	// sendEvent sends what filter allows of an event. It returns errEndOfStream after the final event.
	sendEvent(*watch.Item, redact.Filter) error
}

// runStream sends events and heartbeats until the client disconnects, the subscription ends, the caller
// no longer meets need (HF-15.10), or the node shuts down or loses its leader.
//
// Events are encoded under a permit of limiter. If that is nil, they need a permit only during a burst.
// They are buffered and written after the permit is released, so a slow client cannot hold up other streams.
func (s *Services) runStream(
	ctx context.Context, need guard.Requirement, sub *watch.Subscription, sender eventSender, limiter *admission.Limiter,
) error {
	if s.Node.Leaderless() >= router.RequestTimeout {
		return s.streamError(ctx, errNoLeader)
	}
	release, rejection := s.admitStream(ctx, need)
	if rejection != nil {
		return apierror.ToConnect(rejection)
	}
	defer release()
	ctx, tracker := s.Guard.Track(ctx, need)
	defer tracker.Close()
	s.Observer.Streams(1)
	defer s.Observer.Streams(-1)
	w := streamWriterFrom(ctx)
	defer w.reset()
	stop := s.streams.current()
	w.extendDeadline()
	if err := sender.sendInitial(ctx); err != nil {
		return s.streamError(ctx, err)
	}
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	pending := true // whether sub may have unread events
	current := limiter
	for {
		var heartbeatDue bool
		var err error
		if !pending {
			heartbeatDue, err = sub.Wait(ctx, stop, heartbeat.C)
			pending = err == nil && !heartbeatDue
		}
		if pending && current != nil {
			heartbeatDue, err = current.AcquireOrTick(ctx, stop, heartbeat.C)
		}
		if heartbeatDue {
			w.extendDeadline()
			err = sender.sendHeartbeat()
		} else if err == nil {
			w.startBatch()
			pending, err = encodeEvents(sub, sender, tracker, current)
			current = limiter
			if limiter == nil && w.batch.Len() >= burstBytes {
				current = s.burstLimiter
			}
			err = cmp.Or(w.flushBatch(), err)
		}
		if err != nil {
			return s.streamError(ctx, err)
		}
	}
}

// encodeEvents encodes a bounded number of pending events and releases the caller's permit, if any.
func encodeEvents(sub *watch.Subscription, sender eventSender, tracker *guard.Tracker, limiter *admission.Limiter) (more bool, err error) {
	if limiter != nil {
		defer limiter.Release()
	}
	return sub.Read(func(item *watch.Item) error {
		access, withdrawn := tracker.Access() // after reading the event, so the policy is at least as recent
		if withdrawn != nil {
			return apierror.Wrap(withdrawn)
		}
		return sender.sendEvent(item, redact.Filter{Access: access, Namespace: item.Event.Namespace})
	})
}

// streamError converts the cause of a stream's end to the handler's return value.
func (s *Services) streamError(ctx context.Context, err error) error {
	switch withdrawn := apierror.Detail(context.Cause(ctx)); {
	case errors.Is(err, errEndOfStream):
		return nil
	case withdrawn != nil:
		return apierror.ToConnect(withdrawn)
	case errors.Is(err, watch.ErrMalformedCursor):
		return apierror.ToConnect(apierror.Invalid("cursor", err.Error(), "use a cursor returned by this cluster"))
	case errors.Is(err, watch.ErrCompacted):
		return apierror.ToConnect(apierror.New(apierror.Compacted))
	case errors.Is(err, errNoLeader):
		return apierror.ToConnect(router.NoQuorumError())
	case errors.Is(err, watch.ErrClosed), errors.Is(err, router.ErrStopping):
		return apierror.ToConnect(apierror.New(apierror.ShuttingDown, s.NodeID))
	case ctx.Err() != nil:
		return ctx.Err()
	}
	if connectErr, ok := errors.AsType[*connect.Error](err); ok {
		return connectErr
	}
	return apierror.ToConnect(apierror.FromError(err))
}

// WatchQuorum ends all open streams whenever the node has had no leader for 2s (HF-9.3). A
// partitioned node would otherwise keep sending heartbeats, and its clients would never learn that
// a lock was granted or lost. WatchQuorum returns when ctx is done.
func (s *Services) WatchQuorum(ctx context.Context) {
	for {
		remaining := router.RequestTimeout - s.Node.Leaderless()
		if remaining <= 0 {
			s.streams.cancelAll(s.router.Stopping(), errNoLeader)
			remaining = router.RequestTimeout
		}
		select {
		case <-time.After(remaining):
		case <-ctx.Done():
			return
		}
	}
}

// streamGroup holds the context that all currently open streams share.
type streamGroup struct {
	mu     sync.Mutex
	ctx    context.Context
	cancel context.CancelCauseFunc
}

func (g *streamGroup) current() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ctx
}

// cancelAll ends the open streams. Later streams share a new child of parent.
func (g *streamGroup) cancelAll(parent context.Context, cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cancel(cause)
	g.ctx, g.cancel = context.WithCancelCause(parent)
}
