package holdfast

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// maxWaitLimit is the longest wait that the server allows. An unlimited wait is resubmitted when it
// expires.
const maxWaitLimit = 24 * time.Hour

// maxRequestBytes is the server's limit on the size of a request.
const maxRequestBytes = 256 << 10

// maxParents is the maximum number of parents of one acquire (HF-5.4).
const maxParents = 256

// Lock describes one or more names to acquire together, each in a mode. Creating a Lock makes no
// RPC. A Lock is immutable and safe for concurrent use.
type Lock struct {
	c      *Client
	claims []Claim
	opts   []AcquireOption
}

// Lock returns an exclusive lock on name. The options are defaults for its acquires.
//
// A name consists of segments separated by "/", and a lock covers all names below it. Use
// [EscapeSegment] to embed an arbitrary string.
func (c *Client) Lock(name string, defaults ...AcquireOption) *Lock {
	return &Lock{c: c, claims: []Claim{{Name: name}}, opts: defaults}
}

// All combines locks into one that is granted atomically, so the order of the names cannot cause a
// deadlock. The default options of the locks are applied in order.
func (c *Client) All(locks ...*Lock) *Lock {
	all := &Lock{c: c}
	for _, l := range locks {
		all.claims = append(all.claims, l.claims...)
		all.opts = append(all.opts, l.opts...)
	}
	return all
}

// LockAll acquires several locks atomically. It is shorthand for All(locks...).Acquire(ctx).
func (c *Client) LockAll(ctx context.Context, locks ...*Lock) (*Handle, error) {
	return c.All(locks...).Acquire(ctx)
}

// Claims returns a copy of the lock's names and modes.
func (l *Lock) Claims() []Claim { return append([]Claim(nil), l.claims...) }

// Shared returns a copy of the lock in [Shared] mode.
func (l *Lock) Shared() *Lock { return l.Mode(Shared) }

// Exclusive returns a copy of the lock in [Exclusive] mode.
func (l *Lock) Exclusive() *Lock { return l.Mode(Exclusive) }

// Mode returns a copy of the lock with all names in mode m.
func (l *Lock) Mode(m Mode) *Lock {
	other := &Lock{c: l.c, claims: l.Claims(), opts: l.opts}
	for i := range other.claims {
		other.claims[i].Mode = m
	}
	return other
}

// Acquire blocks until the lock is granted or ctx is done. In the latter case the client cancels
// the wait, and releases the lock if it was granted in the meantime (HF-7.5).
//
// It returns [ErrWaitLimit] if the limit set by [WithWaitLimit] expires, and [ErrDeadlockVictim] if
// the wait was aborted to break a deadlock (HF-8.4). While the cluster is unreachable, Acquire
// keeps retrying until the session is lost. If there is no session yet and ctx has no deadline, it
// returns [ErrUnavailable] after the call timeout.
//
// With the context of a handle ([Handle.Context], [Handle.Bind], [Lock.Do]), the acquire is nested
// (HF-11.5). It does not wait for the enclosing handles, but it waits for every other holder,
// including other acquires with the same context. The exception is a lock that the innermost handle
// already holds in a sufficient mode: Acquire re-enters it, from any goroutine. Use Do if those
// goroutines must exclude each other.
func (l *Lock) Acquire(ctx context.Context, opts ...AcquireOption) (*Handle, error) {
	return l.acquire(ctx, l.config(opts), false)
}

// TryAcquire acquires the lock if that is possible without waiting. If the lock is not available,
// it returns ok == false and a nil error.
func (l *Lock) TryAcquire(ctx context.Context, opts ...AcquireOption) (h *Handle, ok bool, err error) {
	cfg := *l.config(opts)
	cfg.waitLimit, cfg.hasLimit = 0, true
	h, err = l.acquire(ctx, &cfg, false)
	if reasonOf(err) == ReasonHeld {
		return nil, false, nil
	}
	return h, err == nil, err
}

// Do acquires the lock, calls fn, and releases the lock. fn receives a child of ctx that is
// cancelled when the lock is lost. If fn returns nil but the lock was lost, Do returns a
// [*LostError]. If the lock is already lost when the grant arrives, fn is not called.
//
// Concurrent calls of Do exclude each other unless they share an explicit [Owner]. If an enclosing
// handle already holds the lock, they run one at a time with that handle's fencing token, and lose
// the lock when it does (HF-11.5).
func (l *Lock) Do(ctx context.Context, fn func(ctx context.Context, h *Handle) error,
	opts ...AcquireOption) (err error) {
	h, err := l.acquire(ctx, l.config(opts), true)
	if err != nil {
		return err
	}
	defer func() {
		lost := h.Check()
		released := h.Release(ctx)
		if err == nil {
			err = lost
		}
		if err == nil {
			err = released
		}
	}()
	if h.run != nil && !h.run.remove(h) { // the Run must not release the lock while fn is running
		return releasedError(h.hold)
	}
	if err := h.Check(); err != nil {
		return err
	}
	return h.runBlock(ctx, fn)
}

// noOptions is shared by all acquires without options, and must not be modified.
var noOptions acquireConfig

func (l *Lock) config(opts []AcquireOption) *acquireConfig {
	if len(l.opts) == 0 && len(opts) == 0 {
		return &noOptions
	}
	cfg := &acquireConfig{}
	for _, opt := range l.opts {
		opt(cfg)
	}
	for _, opt := range opts {
		opt(cfg)
	}
	if cfg.noReentry {
		cfg.owner, cfg.parents = nil, nil
	}
	return cfg
}

// label returns a short description of the lock for error messages and spans.
func (l *Lock) label() string { return label(l.claims) }

func label(claims []Claim) string {
	if len(claims) == 1 {
		return claims[0].Name
	}
	names := make([]string, 0, len(claims))
	for _, c := range claims {
		names = append(names, c.Name)
	}
	if len(names) > 3 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
	}
	return strings.Join(names, ", ")
}

// acquire implements Acquire, TryAcquire and Do. block is true for Do.
func (l *Lock) acquire(ctx context.Context, cfg *acquireConfig, block bool) (h *Handle, err error) {
	requestCtx := ctx
	if l.c.telemetry.enabled(ctx) {
		var finish func(*Handle, error)
		requestCtx, finish = l.c.telemetry.startAcquire(ctx, l.claims)
		defer func() { finish(h, err) }()
	}
	if d := l.c.declarationOf(ctx); d != nil {
		declared := *cfg
		declared.declaration, cfg = d, &declared
	}
	if err := l.validate(cfg); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, contextError(ctx, l.label(), nil)
	}
	var start time.Time
	if cfg.waitLimit > 0 {
		start = time.Now()
	}
	h, err = l.acquireInSession(ctx, requestCtx, cfg, block)
	if err == nil || !endedByMove(err) || !cfg.noReentry && scopeOf(ctx, l.c).handle.innermostUnreleased() != nil {
		return h, err
	}
	// The request continues at the new home, however long the move takes (HF-11.31).
	for {
		if _, err = l.c.session(ctx); err == nil { // first, because this counts against the wait limit
			rest := *cfg
			if cfg.waitLimit > 0 {
				rest.waitLimit = max(cfg.waitLimit-time.Since(start), time.Millisecond)
			}
			h, err = l.acquireInSession(ctx, requestCtx, &rest, block)
		}
		waiting := reasonOf(err).unavailable() && (!cfg.hasLimit || time.Since(start) < cfg.waitLimit)
		if ctx.Err() != nil || !endedByMove(err) && !waiting {
			return h, err
		}
	}
}

// acquireInSession makes the acquire in the current session. requestCtx is ctx with the acquire's span.
func (l *Lock) acquireInSession(ctx, requestCtx context.Context, cfg *acquireConfig, block bool) (*Handle, error) {
	alloc := &acquireAlloc{}
	alloc.handle.declaration = cfg.declaration
	p, err := l.plan(ctx, cfg, block, alloc)
	if err != nil {
		return nil, err
	}
	defer p.owner.unreserve(l.claims, block)
	hold := p.reentered
	if hold == nil {
		if hold, err = l.request(requestCtx, p.owner, p.cfg, alloc); err != nil {
			return nil, err
		}
		hold.inherit(p.parents)
	}
	return newHandle(ctx, hold, alloc)
}

// request acquires the lock from the server.
func (l *Lock) request(ctx context.Context, own *owner, cfg *acquireConfig, alloc *acquireAlloc) (*hold, error) {
	for expiredRetries := 0; ; {
		o := l.c.ops.get()
		o.kind, o.owner, o.label, o.claims, o.cfg = opAcquire, own, l.label(), l.claims, cfg
		o.wait, o.hold = serverWaitLimit(ctx, cfg), &alloc.hold
		o.trace = traceContextOf(ctx)
		var hold *hold
		err := own.s.submit(o, l.c.responseTimeout(ctx, cfg))
		if err == nil {
			err = own.s.wait(ctx, o)
		}
		if err == nil {
			hold, err = l.c.ops.recycle(o)
		}
		if err == nil {
			return hold, nil
		}
		switch pending := (*downgrade)(nil); {
		case errors.As(err, &pending):
			pending.wait(ctx, l.c.responseTimeout(ctx, cfg))
		case errors.Is(err, errGrantExpiring):
			expiredRetries++
			if expiredRetries > 1 { // an orphan is released only while its owner is idle
				clock.Sleep(ctx, transport.Backoff(expiredRetries-1))
			}
		case reasonOf(err) == ReasonWaitLimitReached && !cfg.hasLimit && ctx.Err() == nil:
			// The server's 24h limit expired, but the caller set none. Queue again.
		default:
			return nil, err
		}
	}
}

// validate rejects requests that cannot be sent. The server validates everything else.
func (l *Lock) validate(cfg *acquireConfig) error {
	if len(l.claims) == 0 {
		return &Error{Reason: ReasonInvalidArgument, Field: "claims",
			Message: "claims: a lock needs at least one name"}
	}
	if cfg.owner != nil && cfg.owner.c != l.c {
		return &Error{Reason: ReasonInvalidArgument, Field: "owner", Message: "owner: it was not created by this client"}
	}
	if len(cfg.parents) > maxParents {
		return &Error{Reason: ReasonInvalidArgument, Field: "parents", Limit: "at most 256",
			Message: fmt.Sprintf("parents: %d grants", len(cfg.parents))}
	}
	if err := validateClaims(l.claims); err != nil {
		return err
	}
	if cfg.declaration != nil {
		if err := validateClaims(cfg.declaration.claims); err != nil {
			return err
		}
	}
	if !utf8.ValidString(cfg.metadata) {
		return invalidUTF8Error(ReasonInvalidArgument, "metadata")
	}
	// A proxy may reject an oversized request with a retryable error. Its retries would then block
	// all other operations.
	if size := acquireSize(l.claims, cfg); size > maxRequestBytes {
		return &Error{Reason: ReasonInvalidArgument, Field: "claims and metadata", Limit: "256 KiB",
			Message: fmt.Sprintf("claims and metadata: %d bytes exceed the request size limit", size)}
	}
	return nil
}

func validateClaims(claims []Claim) error {
	for i, c := range claims {
		if !utf8.ValidString(c.Name) {
			return invalidUTF8Error(ReasonInvalidName, nameField(claims, i))
		}
		if err := c.validatePermits(); err != nil {
			return err
		}
	}
	return nil
}

// responseTimeout returns the client-side timeout of a request, or 0 for none. The server enforces
// the wait limit, so without this timeout the request would hang while the cluster is unreachable.
func (c *Client) responseTimeout(ctx context.Context, cfg *acquireConfig) time.Duration {
	if _, ok := ctx.Deadline(); ok || !cfg.hasLimit {
		return 0
	}
	return cfg.waitLimit + c.cfg.callTimeout
}

// serverWaitLimit returns the wait limit to send: the caller's, or else one that outlasts ctx by a
// second.
func serverWaitLimit(ctx context.Context, cfg *acquireConfig) time.Duration {
	if cfg.hasLimit {
		return cfg.waitLimit
	}
	if deadline, ok := ctx.Deadline(); ok {
		return min(time.Until(deadline), maxWaitLimit-time.Second) + time.Second
	}
	return maxWaitLimit
}

// clampInt32 saturates n, so that an out-of-range value cannot wrap around to a valid one.
func clampInt32(n int) int32 {
	return int32(max(math.MinInt32, min(math.MaxInt32, n)))
}
