package transport

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

const (
	// StreamIdleTimeout is how long a stream may go without a message before it is considered dead.
	// The server sends a heartbeat every 10s.
	StreamIdleTimeout = 20 * time.Second
	// StreamOpenTimeout bounds the wait for the first message, before adaptive scaling. Without it, a
	// hung stream would occupy the only trial request of a half-open breaker.
	StreamOpenTimeout = 5 * time.Second

	// streamMoveInterval limits how often the event stream moves to the same endpoint, because an
	// endpoint that serves unary RPCs may still reject streams.
	streamMoveInterval = 10 * time.Second
)

var errStreamStalled = errors.New("timed out waiting for a message")

// eventStream is the open event stream of the client's session.
type eventStream struct {
	endpoint *Endpoint
	awaited  func() bool // see CallOptions.Awaited
	cancel   context.CancelFunc
}

// Receiver is the client's end of a server stream.
type Receiver[T any] interface {
	// Receive returns io.EOF once the server has ended the stream without an error.
	Receive() (*T, error)
	Close() error
}

// Stream opens a stream at the preferred endpoint and passes each message to handle, until the stream
// ends or stalls, or handle returns false. It does not reconnect. A stream on ControlPool is taken to
// be the session's event stream, which MoveEventStream may end.
func Stream[T any, S Receiver[T]](ctx context.Context, target Target, opts CallOptions,
	open RPC[S], handle func(*T) bool) error {
	t := target.Current()
	err := t.authenticated(ctx, opts, func(ctx context.Context) error { return readStream(ctx, t, opts, open, handle) })
	if err != nil && ctx.Err() == nil {
		return target.failed(t, err)
	}
	return err
}

func readStream[T any, S Receiver[T]](ctx context.Context, t *Transport, opts CallOptions,
	open RPC[S], handle func(*T) bool) error {
	ep, report, err := t.pick(opts)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	abort := func() { cancel(errStreamStalled) }
	defer ep.monitor.Untrack(ep.monitor.Track(abort, opts.Awaited, false))
	if opts.Pool == ControlPool {
		events := &eventStream{endpoint: ep, awaited: opts.Awaited, cancel: func() { cancel(nil) }}
		t.events.Store(events)
		defer t.events.CompareAndSwap(events, nil) // a newer session may have replaced it
	}
	idle := time.AfterFunc(min(StreamIdleTimeout, StreamOpenTimeout<<t.Timeouts.Level.Load()), abort)
	defer idle.Stop()

	stream, err := open(ctx, ep.services(opts.Pool))
	opened, accepted := err == nil, false
	for err == nil {
		var msg *T
		if msg, err = stream.Receive(); err != nil {
			break
		}
		first := !accepted
		accepted = true
		idle.Stop() // time spent in handle does not count against the endpoint
		report(VerdictSuccess)
		report = func(Verdict) {} // the breaker takes one verdict per stream
		if r, ok := any(msg).(clusterResponse); ok {
			if err = t.verifyCluster(ep, r.GetCluster()); err != nil {
				break
			}
			t.observeHints(r.GetCluster(), ep, opts)
			ep.monitor.Observe(r.GetCluster())
		}
		if first && opts.Pool == ControlPool {
			t.control.Store(ep)
		}
		if !handle(msg) {
			break
		}
		idle.Reset(StreamIdleTimeout)
	}
	if opened {
		_ = stream.Close()
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	if accepted && isUnauthenticated(err) {
		err = nil // the stream outlived its credential; the caller resumes it with the current one
	}
	return t.finishStream(ctx, ep, opts.Pool, err, report)
}

// finishStream classifies the end of a stream, and updates the endpoint's health and the routing.
func (t *Transport) finishStream(ctx context.Context, ep *Endpoint, pool PoolKind, err error, report func(Verdict)) error {
	stalled := errors.Is(context.Cause(ctx), errStreamStalled)
	if stalled {
		err = &apierror.Error{Reason: apierror.Unavailable, Message: "stream stalled", Cause: errStreamStalled}
	}
	cancelled := ctx.Err() != nil && !stalled
	report(Classify(err, cancelled))
	if err == nil {
		return nil
	}
	e := apierror.From(err)
	if cancelled {
		return e
	}
	if e.Unreachable() {
		ep.recordFailure(t.cfg.Clock.Now(), pool, stalled && len(t.Endpoints()) > 1)
	}
	redirected := e.Reason == apierror.NotLeader && t.followRedirect(e.Leader, ep)
	if e.EndpointSpecific() && !redirected {
		t.rotate(ep, e)
	}
	return e
}

// MoveEventStream ends the event stream so that it reconnects to a better endpoint. It does so if the
// last response came from another endpoint, and either that one is the leader or the stream's
// endpoint has failed. A follower delivers grants late, and a frozen node not at all (HF-11.7).
func (t *Transport) MoveEventStream() {
	ep, stream := t.lastResponder.Load(), t.events.Load()
	if stream == nil {
		return
	}
	stream.endpoint.monitor.Wake()
	if ep == nil || stream.endpoint == ep {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.cfg.Clock.Now(); now >= ep.nextStreamMove && (t.leader == ep || stream.endpoint.RecentlyFailed(now)) {
		ep.nextStreamMove = now + streamMoveInterval
		stream.cancel()
	}
}
