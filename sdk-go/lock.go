package holdfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// maxRequestBytes is the server's limit on the size of a request.
const maxRequestBytes = 256 << 10

// maxMetadataBytes is the server's limit on the metadata of a grant.
const maxMetadataBytes = 4 << 10

// maxParents is the maximum number of parents and enclosing grants of one acquire (HF-5.5).
const maxParents = 256

// Lockable is a [*Lock] or a [*Semaphore].
type Lockable interface {
	Acquire(ctx context.Context, opts ...AcquireOption) (*Handle, error)
	TryAcquire(ctx context.Context, opts ...AcquireOption) (h *Handle, ok bool, err error)
	Do(ctx context.Context, fn func(ctx context.Context, h *Handle) error, opts ...AcquireOption) error
	Claims() []Claim

	asRequest() *request
}

// Lock describes one or more names to acquire together, each in a mode. Creating a Lock makes no
// RPC. A Lock is immutable and safe for concurrent use.
type Lock struct{ request }

// request implements Lockable.
type request struct {
	c         *Client
	claims    []session.Claim
	opts      []AcquireOption
	reentrant bool
}

func (r *request) asRequest() *request { return r }

// Lock returns an exclusive lock on name. The options are defaults for its acquires.
//
// A name consists of segments separated by "/", and a lock covers all names below it. Use
// [EscapeSegment] to embed an arbitrary string.
func (c *Client) Lock(name string, defaults ...AcquireOption) *Lock {
	return &Lock{request{c: c, claims: []session.Claim{{Name: name, Mode: modeToProto(Exclusive)}}, opts: defaults}}
}

// ReentrantLock is like [Client.Lock], but its acquires enter the overlapping locks whose blocks enclose
// their context, instead of failing with [ErrSelfDeadlock] (HF-11.5). Goroutines that enter the same
// handle exclude each other, but not the code that acquired that handle.
//
// If the entered lock covers the request, the new handle has its fencing token and is lost with it.
func (c *Client) ReentrantLock(name string, defaults ...AcquireOption) *Lock {
	l := c.Lock(name, defaults...)
	l.reentrant = true
	return l
}

// All combines locks into one that is granted atomically, so the order of the names cannot cause a
// deadlock. Their default options are applied in order. The result is reentrant if all of them are.
func (c *Client) All(locks ...Lockable) *Lock {
	all := request{c: c, reentrant: true}
	for _, l := range locks {
		r := l.asRequest()
		all.claims = append(all.claims, r.claims...)
		all.opts = append(all.opts, r.opts...)
		all.reentrant = all.reentrant && r.reentrant
	}
	return &Lock{all}
}

// Claims returns a copy of the names and modes.
func (r *request) Claims() []Claim { return mapSlice(r.claims, publicClaim) }

// Shared returns a copy of the lock in [Shared] mode.
func (l *Lock) Shared() *Lock { return l.Mode(Shared) }

// Mode returns a copy of the lock with all names in mode m, except those of semaphores.
func (l *Lock) Mode(m Mode) *Lock {
	other := *l
	other.claims = slices.Clone(l.claims)
	for i, c := range other.claims {
		if c.Take == 0 {
			other.claims[i].Mode = modeToProto(m)
		}
	}
	return &other
}

// Acquire blocks until the lock is granted or ctx is done. In the latter case the client cancels
// the wait, and releases the lock if it was granted in the meantime (HF-7.5). Prefer Do unless the
// lock must outlive the calling function. Keep the handle: the client stops keeping the lock of one that
// is garbage collected (HF-11.37).
//
// It returns [ErrWaitLimit] or [ErrSuspended] if the limit set by [WithWaitLimit] expires, and
// [ErrDeadlockVictim] if the wait was aborted to break a deadlock (HF-8.4). While the cluster is unreachable, Acquire
// keeps retrying until the session is lost. If there is no session yet and ctx has no deadline, it
// returns [ErrUnavailable] after the call timeout.
//
// With the context of a handle ([Handle.Context], [Handle.Bind], Do), the acquire is in the block of
// that handle, which lets the server detect deadlocks. The context never grants entry: an acquire
// that would wait for an enclosing block returns [ErrSelfDeadlock] (HF-11.5). To enter that lock, use
// [Client.ReentrantLock] or [WithParent]. To wait for it, use [InBackground].
func (r *request) Acquire(ctx context.Context, opts ...AcquireOption) (*Handle, error) {
	return r.acquirePlain(ctx, r.config(opts))
}

// TryAcquire acquires the lock if that is possible without waiting. If another owner has the lock,
// it returns ok == false and a nil error. Any other obstacle is an error, such as [ErrSuspended].
func (r *request) TryAcquire(ctx context.Context, opts ...AcquireOption) (h *Handle, ok bool, err error) {
	return tryResult(r.acquirePlain(ctx, r.tryConfig(opts)))
}

func (r *request) tryConfig(opts []AcquireOption) *acquireConfig {
	cfg := *r.config(opts)
	cfg.WaitLimit, cfg.HasLimit = 0, true
	return &cfg
}

func tryResult(h *Handle, err error) (*Handle, bool, error) {
	if reasonOf(err) == ErrHeld {
		return nil, false, nil
	}
	return h, err == nil, err
}

// Do acquires the lock as Acquire does, calls fn, and releases the lock. fn receives a child of ctx
// that is cancelled when the lock is lost. If fn returns nil but the lock was lost, Do returns a
// [*LostError]. If fn returns the cancellation that the loss has caused, the error wraps both. If the
// lock is already lost when the grant arrives, fn is not called.
func (r *request) Do(ctx context.Context, fn func(ctx context.Context, h *Handle) error,
	opts ...AcquireOption) (err error) {
	h, err := r.acquire(ctx, r.config(opts), true)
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
	if err := h.Check(); err != nil {
		return err
	}
	if err = h.runBlock(ctx, fn); err != nil {
		return withLoss(err, h.loss())
	}
	return nil
}

// withLoss adds a loss to the error of a function that has stopped because its context was cancelled.
func withLoss(err, lost error) error {
	if errors.Is(err, context.Canceled) && errors.Is(lost, ErrLost) && !errors.Is(err, ErrLost) {
		return fmt.Errorf("%w: %w", err, lost)
	}
	return err
}

// noOptions is shared by all acquires without options, and must not be modified.
var noOptions acquireConfig

func (r *request) config(opts []AcquireOption) *acquireConfig {
	if len(r.opts) == 0 && len(opts) == 0 {
		return &noOptions
	}
	if len(r.opts)+len(opts) == 1 && (slices.Contains(r.opts, WithCached()) || slices.Contains(opts, WithCached())) {
		return &onlyCached
	}
	cfg := &acquireConfig{}
	for _, opt := range r.opts {
		opt.applyToAcquire(cfg)
	}
	for _, opt := range opts {
		opt.applyToAcquire(cfg)
	}
	return cfg
}

// label returns a short description of the lock for error messages and spans.
func (r *request) label() string { return session.Label(r.claims) }

// acquirePlain acquires a lock that only its handle can release.
func (r *request) acquirePlain(ctx context.Context, cfg *acquireConfig) (*Handle, error) {
	h, err := r.acquire(ctx, cfg, false)
	if err == nil {
		h.ref.DetectAbandonment(cfg.LockDelay, 2) // the caller of Acquire or TryAcquire
	}
	return h, err
}

// acquire implements Acquire, TryAcquire and Do. block is true for Do.
func (r *request) acquire(ctx context.Context, cfg *acquireConfig, block bool) (h *Handle, err error) {
	requestCtx := ctx
	if r.c.telemetry.enabled(ctx) {
		var finish func(*Handle, error)
		requestCtx, finish = r.c.telemetry.startAcquire(ctx, r.claims)
		defer func() { h.discardOnPanic(func() { finish(h, err) }) }()
	}
	if d := r.c.declarationOf(ctx, cfg.parent); d != nil {
		declared := *cfg
		declared.Declaration, cfg = d, &declared
	}
	if err := r.validate(cfg); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, contextError(ctx, r.label(), nil)
	}
	var sc scope
	if !cfg.Background {
		sc = scopeOf(ctx, r.c)
	}
	start := r.c.cfg.clock.Now()
	waited := func() time.Duration { return r.c.cfg.clock.Now() - start }
	r.c.live.Load().ExpireIfDue(start)
	h, err = r.acquireInSession(ctx, requestCtx, sc, cfg, block)
	if err == nil || sc.handle.innermostUnreleased() != nil || cfg.parent.innermostUnreleased() != nil {
		return h, err
	}
	moved := endedByMove(err)
	if !moved && (!expiredIdle(err) || waited() >= r.c.cfg.ttl/2) {
		return nil, err
	}
	// The request continues in a new session (HF-11.40), however long a move takes (HF-11.31).
	for {
		if _, err = r.c.session(ctx, 0); err == nil { // first, because this counts against the wait limit
			rest := *cfg
			if cfg.WaitLimit > 0 {
				rest.WaitLimit = max(cfg.WaitLimit-waited(), time.Millisecond)
			}
			h, err = r.acquireInSession(ctx, requestCtx, sc, &rest, block)
		}
		moved = moved || endedByMove(err)
		waiting := moved && reasonOf(err).unavailable() && (!cfg.HasLimit || waited() < cfg.WaitLimit)
		if ctx.Err() != nil || !endedByMove(err) && !waiting {
			return h, err
		}
	}
}

// acquireInSession makes the acquire in the current session. requestCtx is ctx with the acquire's span.
func (r *request) acquireInSession(ctx, requestCtx context.Context, sc scope, cfg *acquireConfig, block bool) (*Handle, error) {
	h := &Handle{c: r.c, acquireCtx: ctx, declaration: cfg.Declaration}
	var start time.Time
	if cfg.WaitLimit > 0 {
		start = time.Now()
	}
	p, err := r.plan(ctx, sc, cfg, block, h)
	if h.group != nil {
		defer h.run.settle(h)
	}
	if err != nil {
		return nil, err
	}
	if !p.reentered {
		if err := r.acquireThroughCache(requestCtx, p, start, h); err != nil {
			return nil, err
		}
	}
	h.inheritBorrowed()
	if h.run != nil {
		h.run.add(h, block)
	}
	h.discardOnPanic(func() {
		if t := r.c.telemetry; t.enabled(ctx) {
			h.acquiredAt = time.Now()
			h.startHoldSpan(t)
		}
	})
	return h, nil
}

// acquireFromServer binds h to a new grant. The server ignores a parent of this session that has ended, because it
// may have been released, so the client fails the request if one is lost before the grant arrives (HF-11.48).
func (r *request) acquireFromServer(ctx context.Context, p acquirePlan, start time.Time, h *Handle) error {
	if len(p.parents) > 0 {
		var done func()
		ctx, done = cancelOnLoss(ctx, p.parents)
		defer done()
	}
	if p.owner == nil {
		p.owner = p.session.NewOwner()
	}
	cfg, err := r.c.awaitPause(ctx, p.session, p.cfg, start, r.label())
	if err == nil {
		err = sessionError(ctx, p.owner.Acquire(ctx, &h.ref, r.claims, &cfg.Options, traceContextOf(ctx)))
	}
	if err != nil {
		if errors.Is(err, ErrDeadlockVictim) { // with ReleaseOwner, it is the reason for the loss of the parents
			return err
		}
		return cmp.Or(firstLoss(p.parents), orParentLoss(explainSelfDeadlock(err, r.label()), r.label()))
	}
	err = firstLoss(p.parents)
	if err == nil && slices.ContainsFunc(r.claims, isNumbered) {
		err = cmp.Or(h.Check(), checkSlots(r.claims, h.ref.State().Claims)) // a grant that has ended has no slots
	}
	if err != nil {
		h.ref.Discard()
	}
	return err
}

// validate rejects requests that cannot be sent. The server validates everything else.
func (r *request) validate(cfg *acquireConfig) error {
	if len(r.claims) == 0 {
		return &Error{Reason: ErrInvalidArgument, Field: "claims",
			Message: "claims: a lock needs at least one name"}
	}
	if cfg.owner != nil && cfg.owner.c != r.c {
		return &Error{Reason: ErrInvalidArgument, Field: "owner", Message: "owner: it was not created by this client"}
	}
	if cfg.parent != nil && cfg.parent.c != r.c {
		return &Error{Reason: ErrInvalidArgument, Field: "parent", Message: "parent: it was not acquired by this client",
			Hint: "pass its Ref to WithParentGrants"}
	}
	if cfg.Background && (cfg.owner != nil || cfg.parent != nil || len(cfg.Parents) > 0) {
		return &Error{Reason: ErrInvalidArgument, Field: "background",
			Message: "background: InBackground cannot be combined with a parent or an owner"}
	}
	if len(cfg.Parents) > maxParents {
		return &Error{Reason: ErrInvalidArgument, Field: "parents", Limit: "at most 256",
			Message: fmt.Sprintf("parents: %d grants", len(cfg.Parents))}
	}
	if err := validateClaims(r.claims); err != nil {
		return err
	}
	if cfg.Declaration != nil {
		if err := validateClaims(cfg.Declaration.Claims); err != nil {
			return err
		}
	}
	if !utf8.ValidString(cfg.Metadata) {
		return invalidUTF8Error(ErrInvalidArgument, "metadata")
	}
	// A proxy may reject an oversized request with a retryable error. Its retries would then block
	// all other operations.
	if size := session.AcquireSize(r.claims, &cfg.Options); size > maxRequestBytes {
		return &Error{Reason: ErrInvalidArgument, Field: "claims and metadata", Limit: "256 KiB",
			Message: fmt.Sprintf("claims and metadata: %d bytes exceed the request size limit", size)}
	}
	return nil
}

func validateClaims(claims []session.Claim) error {
	for i, c := range claims {
		if !utf8.ValidString(c.Name) {
			return invalidUTF8Error(ErrInvalidName, nameField(claims, i))
		}
		if err := rejectAddress(claims, i); err != nil {
			return err
		}
		if err := validatePermits(c); err != nil {
			return err
		}
	}
	return nil
}

// clampInt32 saturates n, so that an out-of-range value cannot wrap around to a valid one.
func clampInt32(n int) int32 {
	return int32(max(math.MinInt32, min(math.MaxInt32, n)))
}
