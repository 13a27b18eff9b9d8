package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/cache"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	defaultTTL         = 30 * time.Second
	minFailoverTTL     = 5 * time.Second // a session with a shorter TTL may expire during a failover
	defaultCallTimeout = 10 * time.Second
	maxTimeout         = 365 * 24 * time.Hour // effectively infinite, but safe to add without overflow
)

// Client acquires locks in one namespace, at its home. It opens a session on the first acquire
// and renews it in the background until Close. If the session is lost, the next acquire opens a new
// one.
//
// A Client is safe for concurrent use. Share one across the program, so that its calls are batched.
type Client struct {
	cfg       config
	transport *transport.Transport // for the configured endpoints
	router    *transport.Router    // for the home of the namespace
	telemetry *telemetry
	log       *slog.Logger

	warnings func() *slog.Logger // for likely bugs in the program, which are logged by default

	closing      context.Context // cancelled when Close starts to wait, or else with ctx
	beginClosing context.CancelFunc

	ctx    context.Context // cancelled when Close has ended the session
	cancel context.CancelFunc
	wg     sync.WaitGroup
	done   chan struct{} // closed when the first Close returns

	live  atomic.Pointer[session.Session] // the most recently opened session; read without mu
	cache atomic.Pointer[sessionCache]    // that of live

	mu      sync.Mutex
	closed  bool
	current *sessionFuture // nil if no session has been opened or is being opened

	clusterCheck clusterCheck
}

// sessionFuture is the result of opening a session, shared by all callers that need one. Its fields
// are guarded by Client.mu.
type sessionFuture struct {
	done    chan struct{} // closed when s or err is set
	s       *session.Session
	err     error
	waiters int
	cancel  context.CancelFunc
}

// New returns a client. [Endpoints] is the only required option. New does not connect. It
// returns [ErrInvalidArgument] if an option is invalid.
func New(opts ...Option) (*Client, error) {
	cfg := config{ttl: defaultTTL, metadata: defaultMetadata(), followLeader: true, clock: clock.System}
	for _, opt := range opts {
		opt(&cfg)
	}
	warnings := slog.Default
	if logger := cfg.logger; logger != nil {
		warnings = func() *slog.Logger { return logger }
	}
	cfg.logger = cmp.Or(cfg.logger, slog.New(slog.DiscardHandler))
	if cfg.ttl == 0 {
		cfg.ttl = defaultTTL
	}
	if cfg.callTimeout < 0 {
		return nil, &Error{Reason: ErrInvalidArgument, Field: "call timeout", Limit: "at least 0",
			Message: fmt.Sprintf("call timeout: %v is negative", cfg.callTimeout)}
	}
	cfg.callTimeout = min(cmp.Or(cfg.callTimeout, defaultCallTimeout), maxTimeout)
	if cfg.safetyMargin < 0 || cfg.safetyMargin > 0 && cfg.safetyMargin >= cfg.ttl/2 {
		return nil, &Error{Reason: ErrInvalidArgument, Field: "safety margin",
			Limit:   "at least 0 and less than half the TTL",
			Message: fmt.Sprintf("safety margin: %v is out of range for a TTL of %v", cfg.safetyMargin, cfg.ttl)}
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &Client{cfg: cfg, log: cfg.logger, warnings: warnings, ctx: ctx, cancel: cancel, done: make(chan struct{})}
	c.closing, c.beginClosing = context.WithCancel(ctx)
	t, err := cfg.openTransport(ctx, c.onEpoch, nil)
	if err != nil {
		cancel()
		return nil, err
	}
	if cfg.ttl < minFailoverTTL {
		cfg.logger.Warn("session TTL may be too short to survive a leader failover",
			"ttl", cfg.ttl, "recommended", minFailoverTTL)
	}
	c.transport, c.router, c.telemetry = t, transport.NewRouter(t, cfg.namespace), newTelemetry(&cfg)
	return c, nil
}

// onEpoch ends the session as soon as any call shows that the cluster was recovered (HF-11.20).
func (c *Client) onEpoch(ref *v1.ClusterRef) {
	if s := c.live.Load(); s != nil {
		s.ObserveEpoch(ref)
	}
}

// session returns the live session, opening one if necessary. Concurrent callers share one attempt,
// which is cancelled when the last of them stops waiting. If the cluster refuses sessions, a positive
// waitLimit replaces the call timeout (HF-11.18).
func (c *Client) session(ctx context.Context, waitLimit time.Duration) (*session.Session, error) {
	if err := c.checkCluster(ctx); err != nil {
		return nil, err
	}
	if s := c.live.Load(); s != nil && s.Err() == nil {
		return s, nil
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, errClosed()
	}
	if c.current == nil || c.current.s != nil && c.current.s.Err() != nil {
		c.current = c.startSession()
	}
	future := c.current
	future.waiters++
	c.mu.Unlock()

	waitErr := c.awaitSession(ctx, future, waitLimit)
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

// awaitSession returns nil once future is done, or the reason to stop waiting for it.
func (c *Client) awaitSession(ctx context.Context, future *sessionFuture, waitLimit time.Duration) error {
	start, timeout := time.Now(), c.callTimer(ctx)
	defer timeout.Stop()
	limit := time.NewTimer(cmp.Or(waitLimit, maxTimeout))
	defer limit.Stop()
	for {
		select {
		case <-future.done:
			return nil
		case <-ctx.Done():
			return contextError(ctx, "open session", c.lastError())
		case <-timeout.C:
			if time.Since(start) < waitLimit && c.router.Current().Throttle.Busy() {
				timeout.Reset(c.cfg.callTimeout)
				continue
			}
			return &Error{Reason: ErrUnavailable, Message: "timed out opening a session", cause: c.lastError()}
		case <-limit.C:
			if pause := c.router.Current().Throttle.Remaining(); pause > 0 {
				return pausedError("open session", pause)
			}
			limit.Reset(transport.InitialBackoff) // the attempt in flight may still be refused
		}
	}
}

// startSession opens a session in the background. The caller must hold c.mu.
func (c *Client) startSession() *sessionFuture {
	ctx, cancel := context.WithCancel(c.ctx)
	future := &sessionFuture{done: make(chan struct{}), cancel: cancel}
	c.wg.Go(func() {
		defer cancel()
		s, err := c.openSession(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		defer close(future.done)
		if c.current != future { // every caller has stopped waiting
			if s != nil {
				c.wg.Go(func() { _ = c.closeSession(c.ctx, s) })
			}
			return
		}
		future.s, future.err = s, err
		c.cache.Store(&sessionCache{s, cache.New()})
		c.live.Store(s)
		if err != nil {
			c.current = nil
		}
	})
	return future
}

func (c *Client) openSession(ctx context.Context) (*session.Session, error) {
	s, err := session.Open(ctx, c.router, session.Config{
		Namespace: c.cfg.namespace, Metadata: c.cfg.metadata,
		TTL: c.cfg.ttl, SafetyMargin: c.cfg.safetyMargin, CallTimeout: c.cfg.callTimeout,
		Clock: c.cfg.clock, Collector: c.cfg.collector, Logger: c.log, Warnings: c.warnings,
		Context: c.ctx, Go: c.wg.Go,
		Export: exportError, OnLoss: c.telemetry.recordLoss, OnRecall: c.telemetry.recordRecall,
	})
	return s, retryError(ctx, "open session", err)
}

// callTimer returns a timer for the call timeout. It never fires if ctx has its own deadline.
func (c *Client) callTimer(ctx context.Context) *time.Timer {
	if _, ok := ctx.Deadline(); ok {
		return time.NewTimer(maxTimeout)
	}
	return time.NewTimer(c.cfg.callTimeout)
}

// cancelWith returns a child of ctx that is cancelled, with ErrClosed as the cause, when Close reaches
// a stage: Client.closing or Client.ctx.
func cancelWith(ctx, stage context.Context) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if stage.Err() != nil {
		cancel(errClosed())
	}
	stop := context.AfterFunc(stage, func() { cancel(errClosed()) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// closedOr replaces a non-nil err with ErrClosed if the client is closed.
func (c *Client) closedOr(err error) error {
	if err != nil && c.ctx.Err() != nil {
		return errClosed()
	}
	return err
}

// SessionID returns the ID of the client's session, opening one if necessary.
func (c *Client) SessionID(ctx context.Context) (uint64, error) {
	s, err := c.session(ctx, 0)
	if err != nil {
		return 0, err
	}
	return s.ID(), nil
}

func errClosed() error { return &Error{Reason: ErrClosed, Message: "the client is closed"} }
