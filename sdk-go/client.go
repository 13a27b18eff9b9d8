package holdfast

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	defaultTTL         = 30 * time.Second
	minFailoverTTL     = 5 * time.Second // below it a fail-over may end the session
	defaultCallTimeout = 10 * time.Second
	maxTimeout         = 365 * 24 * time.Hour // as far as calls are concerned; sums of longer times may overflow
	releaseGrace       = 5 * time.Second      // how long a release is tried for a caller that has gone
)

// Client talks to one cluster in one namespace. It opens its session with the first acquire and
// renews it until Close. It may be used by many goroutines; a program needs one.
type Client struct {
	cfg       config
	transport *transport.Transport
	telemetry *telemetry
	log       *slog.Logger

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	done   chan struct{} // closed when the first Close returns

	live atomic.Pointer[session] // the last one that was opened
	ops  opPool

	mu      sync.Mutex
	closed  bool
	current *sessionFuture // the session, or the attempt to open one

	clusterCheck clusterCheck
}

// sessionFuture is a session that is being opened, or is open.
type sessionFuture struct {
	done    chan struct{} // closed when s or err is set
	s       *session
	err     error
	waiters int
	cancel  context.CancelFunc
}

// New makes a client. It checks the options and connects to nobody yet; ctx is not kept.
func New(_ context.Context, opts ...Option) (*Client, error) {
	cfg := config{ttl: defaultTTL, followLeader: true, clock: clock.System}
	for _, opt := range opts {
		opt(&cfg)
	}
	cfg.logger = cmp.Or(cfg.logger, slog.New(slog.DiscardHandler))
	if cfg.ttl == 0 {
		cfg.ttl = defaultTTL
	}
	if cfg.callTimeout < 0 {
		return nil, &Error{Reason: ReasonInvalidArgument, Field: "call timeout", Limit: "at least 0",
			Message: fmt.Sprintf("call timeout: %v", cfg.callTimeout)}
	}
	cfg.callTimeout = min(cmp.Or(cfg.callTimeout, defaultCallTimeout), maxTimeout)
	if cfg.safetyMargin < 0 || cfg.safetyMargin > 0 && cfg.safetyMargin >= cfg.ttl/2 {
		return nil, &Error{Reason: ReasonInvalidArgument, Field: "safety margin",
			Limit:   "at least 0 and below half of the ttl",
			Message: fmt.Sprintf("safety margin: %v with a ttl of %v", cfg.safetyMargin, cfg.ttl)}
	}
	t, err := transport.New(transport.Config{Endpoints: cfg.endpoints, FollowLeader: cfg.followLeader,
		TLS: cfg.tls, NewRoundTripper: cfg.newTransport, Clock: cfg.clock, Logger: cfg.logger})
	if err != nil {
		return nil, publicError(err)
	}
	if cfg.ttl < minFailoverTTL {
		cfg.logger.Warn("a session with so short a ttl does not survive a fail-over of the server",
			"ttl", cfg.ttl, "advised", minFailoverTTL)
	}
	c := &Client{cfg: cfg, transport: t, log: cfg.logger, done: make(chan struct{})}
	c.telemetry = newTelemetry(&cfg)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// session returns the live session, opening one if there is none. Callers that come while one is
// being opened wait for that one; when the last of them has gone the attempt ends.
func (c *Client) session(ctx context.Context) (*session, error) {
	if err := c.checkCluster(ctx); err != nil {
		return nil, err
	}
	if s := c.live.Load(); s != nil && !s.done.Load() {
		return s, nil
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, errClosed()
	}
	if c.current == nil || c.current.s != nil && c.current.s.hasEnded() {
		c.current = c.startSession()
	}
	future := c.current
	future.waiters++
	c.mu.Unlock()

	timeout := c.callTimer(ctx)
	defer timeout.Stop()
	var waitErr error
	select {
	case <-future.done:
	case <-ctx.Done():
		waitErr = contextError(ctx, "open session", c.lastError())
	case <-timeout.C:
		waitErr = &Error{Reason: ReasonUnavailable, Message: "no session could be opened",
			cause: c.lastError()}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	future.waiters--
	if c.closed {
		return nil, errClosed()
	}
	if waitErr == nil {
		return future.s, future.err
	}
	if future.waiters == 0 && future.s == nil {
		future.cancel()
		if c.current == future {
			c.current = nil
		}
	}
	return nil, waitErr
}

// startSession begins to open a session in the background.
func (c *Client) startSession() *sessionFuture {
	ctx, cancel := context.WithCancel(c.ctx)
	future := &sessionFuture{done: make(chan struct{}), cancel: cancel}
	c.wg.Go(func() {
		defer cancel()
		s, err := openSession(ctx, c)
		c.mu.Lock()
		defer c.mu.Unlock()
		defer close(future.done)
		if c.current != future { // the last who waited for it went at that moment
			if s != nil {
				c.wg.Go(func() { _ = s.close(c.ctx) })
			}
			return
		}
		future.s, future.err = s, err
		c.live.Store(s)
		if err != nil {
			c.current = nil
		}
	})
	return future
}

// callTimer fires when a call without a deadline of its own has taken too long.
func (c *Client) callTimer(ctx context.Context) *time.Timer {
	if _, ok := ctx.Deadline(); ok {
		return time.NewTimer(maxTimeout)
	}
	return time.NewTimer(c.cfg.callTimeout)
}

// cancelOnClose is ctx for a call that needs no session: it also ends with Close, and its cause is ErrClosed then.
func (c *Client) cancelOnClose(ctx context.Context) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if c.ctx.Err() != nil {
		cancel(errClosed())
	}
	stop := context.AfterFunc(c.ctx, func() { cancel(errClosed()) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// closedOr is the error of a call without a session: ErrClosed if it failed and the client is closed.
func (c *Client) closedOr(err error) error {
	if err != nil && c.ctx.Err() != nil {
		return errClosed()
	}
	return err
}

// Close ends the session: everything it holds is released, everything it waits for is cancelled,
// and handles that were still held are lost with LostClosed. If ctx has ended already the release is
// still tried, for up to 5 s. Watches and other calls under way end with ErrClosed, as all later ones
// do; detached grants stay. Close may be called again; it then waits for the first call, as long as ctx lasts.
func (c *Client) Close(ctx context.Context) error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		awaitSignal(ctx, c.done)
		return nil
	}
	defer close(c.done)
	c.closed = true
	future := c.current
	c.mu.Unlock()

	var err error
	if future != nil {
		future.cancel()
		<-future.done
		if future.s != nil {
			err = future.s.close(ctx)
		}
	}
	c.cancel()
	c.wg.Wait()
	c.transport.Close()
	return err
}

// SessionID is the id of the client's session, which is opened if there is none.
func (c *Client) SessionID(ctx context.Context) (uint64, error) {
	s, err := c.session(ctx)
	if err != nil {
		return 0, err
	}
	return s.id, nil
}

func errClosed() error { return &Error{Reason: ReasonClosed, Message: "the client is closed"} }

// newNonce makes a value that no other client makes.
func newNonce() string { return strings.ToLower(rand.Text()) }
