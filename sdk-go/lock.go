package holdfast

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// maxWaitLimit is the longest wait the service allows; a longer one is asked for again.
const maxWaitLimit = 24 * time.Hour

// maxRequestBytes is the most that a node takes in one call.
const maxRequestBytes = 256 << 10

// maxParents is the maximum number of parents of one acquire (HF-5.4).
const maxParents = 256

// Lock is one or more names to acquire together, each in a mode. It is a value to acquire with:
// making one costs nothing and asks nobody. It may be used by many goroutines.
type Lock struct {
	c      *Client
	claims []Claim
	opts   []AcquireOption
}

// Lock names a lock, exclusive unless Shared or Mode say otherwise. The options are the defaults of
// its acquires.
func (c *Client) Lock(name string, defaults ...AcquireOption) *Lock {
	return &Lock{c: c, claims: []Claim{{Name: name}}, opts: defaults}
}

// All puts several locks together: they are granted all at once or not at all, so that no order of
// names can deadlock. The options of the locks are joined in order.
func (c *Client) All(locks ...*Lock) *Lock {
	all := &Lock{c: c}
	for _, l := range locks {
		all.claims = append(all.claims, l.claims...)
		all.opts = append(all.opts, l.opts...)
	}
	return all
}

// LockAll acquires several locks, all at once or not at all. It is All(locks...).Acquire(ctx).
func (c *Client) LockAll(ctx context.Context, locks ...*Lock) (*Handle, error) {
	return c.All(locks...).Acquire(ctx)
}

// Claims are the names and modes that an acquire asks for.
func (l *Lock) Claims() []Claim { return append([]Claim(nil), l.claims...) }

// Shared is the same lock for reading together with others.
func (l *Lock) Shared() *Lock { return l.Mode(Shared) }

// Exclusive is the same lock for oneself alone.
func (l *Lock) Exclusive() *Lock { return l.Mode(Exclusive) }

// Mode is the same lock in another mode.
func (l *Lock) Mode(m Mode) *Lock {
	other := &Lock{c: l.c, claims: l.Claims(), opts: l.opts}
	for i := range other.claims {
		other.claims[i].Mode = m
	}
	return other
}

// Acquire waits until the lock is held, its context ends or its wait limit passes (ErrWaitLimit).
// When the context ends first the wait is cancelled, and a grant that came meanwhile is released.
// While nobody can be reached it goes on trying; but if there is no session yet and none can be
// opened within the call timeout, it fails (ErrUnavailable).
//
// Within the context of a Handle (Handle.Context, Handle.Bind, Do) the acquire is nested (HF-11.5): it does not wait for
// the enclosing handles, but it waits for every other holder, including other acquires with the same context. The
// exception is a lock that the innermost handle already holds in a sufficient mode: Acquire re-enters it, from any
// goroutine. Use Do if those goroutines must exclude each other.
func (l *Lock) Acquire(ctx context.Context, opts ...AcquireOption) (*Handle, error) {
	return l.acquire(ctx, l.config(opts), false)
}

// TryAcquire takes the lock if it is free. ok is false if it is held; err is for everything else.
func (l *Lock) TryAcquire(ctx context.Context, opts ...AcquireOption) (h *Handle, ok bool, err error) {
	cfg := *l.config(opts)
	cfg.waitLimit, cfg.hasLimit = 0, true
	h, err = l.acquire(ctx, &cfg, false)
	if reasonOf(err) == ReasonHeld {
		return nil, false, nil
	}
	return h, err == nil, err
}

// Do acquires the lock, runs fn with the handle and its context, and releases the lock. The context
// is a child of ctx that ends when the lock is lost. If it was lost while fn ran, Do returns that
// even if fn returned nil; if it is lost already when the grant arrives, fn does not run.
//
// Concurrent calls of Do exclude each other unless they share an explicit Owner. If an enclosing handle already holds
// the lock, they run one at a time with that handle's fencing token, and lose the lock when it does (HF-11.5).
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
	if h.run != nil && !h.run.remove(h) { // a Run that ends first must not take it from under fn
		return releasedError(h.hold)
	}
	if err := h.Check(); err != nil {
		return err
	}
	return h.runBlock(ctx, fn)
}

// noOptions is what an acquire without options has; nobody changes it.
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

// label names the lock in messages.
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

func (l *Lock) acquire(ctx context.Context, cfg *acquireConfig, block bool) (h *Handle, err error) {
	if l.c.telemetry.enabled(ctx) {
		finish := l.c.telemetry.startAcquire(ctx, l.claims)
		defer func() { finish(h, err) }()
	}
	if err := l.validate(cfg); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, contextError(ctx, l.label(), nil)
	}
	alloc := &acquireAlloc{}
	p, err := l.plan(ctx, cfg, block, alloc)
	if err != nil {
		return nil, err
	}
	defer p.owner.unreserve(l.claims, block)
	hold := p.reentered
	if hold == nil {
		if hold, err = l.request(ctx, p.owner, p.cfg, alloc); err != nil {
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
			if expiredRetries++; expiredRetries > 1 { // it may be a stray, which is released only while its owner is idle
				clock.Sleep(ctx, transport.Backoff(expiredRetries-1))
			}
		case reasonOf(err) == ReasonWaitLimitReached && !cfg.hasLimit && ctx.Err() == nil:
			// the longest wait the service allows has passed, not one of the caller's
		default:
			return nil, err
		}
	}
}

// validate refuses what cannot be sent.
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
	size := len(cfg.metadata) + parentBytes*len(cfg.parents)
	for i, c := range l.claims {
		size += claimOverheadBytes + len(c.Name)
		if !utf8.ValidString(c.Name) {
			return invalidUTF8Error(ReasonInvalidName, nameField(l.claims, i))
		}
	}
	if !utf8.ValidString(cfg.metadata) {
		return invalidUTF8Error(ReasonInvalidArgument, "metadata")
	}
	if size > maxRequestBytes { // a proxy may refuse it like a failure, and it would be tried again before all others
		return &Error{Reason: ReasonInvalidArgument, Field: "claims and metadata", Limit: "256 KiB",
			Message: fmt.Sprintf("claims and metadata: %d bytes cannot be sent", size)}
	}
	return nil
}

// responseTimeout is how long a caller waits for the answer: a request with a wait limit must not hang
// because no node can be reached; 0 means for ever.
func (c *Client) responseTimeout(ctx context.Context, cfg *acquireConfig) time.Duration {
	if _, ok := ctx.Deadline(); ok || !cfg.hasLimit {
		return 0
	}
	return cfg.waitLimit + c.cfg.callTimeout
}

// serverWaitLimit is the wait limit that is sent: the caller's, or as long as its context can last.
func serverWaitLimit(ctx context.Context, cfg *acquireConfig) time.Duration {
	if cfg.hasLimit {
		return cfg.waitLimit
	}
	if deadline, ok := ctx.Deadline(); ok {
		return min(time.Until(deadline), maxWaitLimit-time.Second) + time.Second
	}
	return maxWaitLimit
}

func durationToProto(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// clampInt32 keeps a priority that does not fit from turning into one that does.
func clampInt32(n int) int32 {
	return int32(max(math.MinInt32, min(math.MaxInt32, n)))
}
