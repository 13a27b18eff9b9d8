package guard

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// recheckInterval bounds how long a call outlives a change that is not in the log, such as the expiry
// of its credential or a new admin token.
const recheckInterval = time.Second

// Tracker follows the authorization of a stream or a blocked call, which can be withdrawn while the call is
// in progress (HF-15.10). It is safe for concurrent use.
type Tracker struct {
	guard  *Guard
	need   Requirement
	expiry time.Time
	ctx    context.Context
	cancel context.CancelCauseFunc

	arrivedAt uint64 // of need.Namespace when the call started

	mu      sync.Mutex              // guards the fields below; never held together with Guard.mu
	checked *lockcmd.AdmissionState // access and err are at least as recent as this state
	access  *policy.Access
	err     *v1.Error // final once set
	closed  bool
}

// Track returns a Tracker for the caller, which must be closed. The returned context is canceled when
// the caller's credential stops being valid or no longer meets the requirement. apierror.Detail then
// extracts the error from its cause.
func (g *Guard) Track(ctx context.Context, need Requirement) (context.Context, *Tracker) {
	t := &Tracker{guard: g, need: need, expiry: Caller(ctx).Expiry, arrivedAt: g.AdmissionState().ArrivedAt(need.Namespace)}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	if g.Enabled() || need.readsNamespace() {
		g.mu.Lock()
		g.trackers[t] = struct{}{}
		g.mu.Unlock()
	}
	return t.ctx, t
}

// Access returns what the caller may do now, or the error that ended the call. It reflects every
// applied log entry, so a stream that calls it for each event delivers none that was committed
// after a withdrawal. It is cheap unless something has changed.
func (t *Tracker) Access() (*policy.Access, *v1.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.checked != t.guard.AdmissionState() || !t.expiry.IsZero() && !time.Now().Before(t.expiry) {
		t.recheck()
	}
	return t.access, t.err
}

// Close stops tracking the call and cancels its context.
func (t *Tracker) Close() {
	t.guard.mu.Lock()
	delete(t.guard.trackers, t)
	t.guard.mu.Unlock()
	t.cancel(nil)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
}

// recheck authenticates and authorizes the caller again. It requires t.mu.
func (t *Tracker) recheck() {
	if t.err != nil || t.closed {
		return
	}
	t.checked = t.guard.AdmissionState()
	t.access, t.err = t.guard.reauthorize(t.ctx, t.need)
	if t.err == nil && t.need.readsNamespace() && t.checked.ArrivedAt(t.need.Namespace) != t.arrivedAt {
		t.err = apierror.NotServed(t.need.Namespace) // It has left and returned since the last check.
	}
	if t.err != nil {
		t.cancel(apierror.Wrap(t.err))
	}
}

func (g *Guard) reauthorize(ctx context.Context, need Requirement) (*policy.Access, *v1.Error) {
	if r := requestFrom(ctx); r != nil && g.Enabled() {
		if _, err := g.config.Authenticator.Revalidate(r); err != nil {
			return nil, g.rejectCredential(ctx, Caller(ctx), err)
		}
	}
	return g.Authorize(ctx, need)
}

// Run rechecks all trackers whenever the state changes, and once a second, until ctx is done.
func (g *Guard) Run(ctx context.Context) {
	for {
		_, changed := g.config.State()
		g.mu.Lock()
		trackers := slices.Collect(maps.Keys(g.trackers))
		g.mu.Unlock()
		for _, t := range trackers {
			t.mu.Lock()
			t.recheck()
			t.mu.Unlock()
		}
		select {
		case <-changed:
		case <-time.After(recheckInterval):
		case <-ctx.Done():
			return
		}
	}
}
