// Package k8slock lets client-go's leader election use a Holdfast lock instead of a Lease. Candidates in
// different Kubernetes clusters can then elect one leader, and each term has a fencing token.
package k8slock

// The elector was written for a record that candidates overwrite when their own clocks say that it has
// expired. Here the server decides instead, and a term is one detached grant:
//
//   - Only Create acquires, and only between terms. Update renews or releases the grant of the term.
//   - Both succeed only if the grant will outlive the elector's LeaseDuration, counted from their return.
//     That covers slow responses, maximum hold times and operators' deadlines.
//   - Only the elector renews the grant, so a stuck elector loses it even if its process is alive.
//   - A term lasts until the elector reports that it has stopped leading, even if the grant has ended.
//     Otherwise the elector would find the lock free, call Create, and take that for a renewal.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// stoppedEvent is what the elector passes to RecordEvent at the end of a term.
const stoppedEvent = "stopped leading"

var (
	errNoTerm     = errors.New("this candidate does not hold the lock")
	errShortGrant = errors.New("a maximum hold time or a release deadline ends the grant within LeaseDuration")
)

// Lock is a [resourcelock.Interface] for an exclusive Holdfast lock. Only one elector may use it at a
// time. [Lock.Token] is safe for concurrent use; the other methods are for the elector.
type Lock struct {
	client   *holdfast.Client
	name     string
	identity string
	opts     []holdfast.GrantOption
	clock    clock.Clock

	nonce string // of an acquire that may have been granted, but has not begun a term; otherwise empty
	reads int    // number of records that Get has returned

	mu   sync.Mutex // guards term; never held during an RPC
	term *term      // nil between terms
}

var _ resourcelock.Interface = (*Lock)(nil)

type term struct {
	grant      *holdfast.Detached
	record     resourcelock.LeaderElectionRecord
	validUntil time.Duration // on Lock.clock; the grant does not expire before then
	failing    bool          // the last renewal failed
	ended      error         // why the grant will not be renewed again; nil until then
}

// New returns the lock with the given name for one candidate. It makes no RPC. The identity is shown
// to other candidates and to operators, and need not be unique.
//
// The options apply to each acquire, as in [holdfast.WithLockDelay]. Metadata and wait limits are ignored.
func New(client *holdfast.Client, name, identity string, opts ...holdfast.GrantOption) *Lock {
	return &Lock{client: client, name: name, identity: identity, opts: slices.Clone(opts), clock: clock.System}
}

// Token returns the fencing token of the current term, which is greater than that of every earlier
// term (HF-6.1). ok is false if this candidate is not leading, or its grant has ended or may have expired.
// Token makes no RPC, so it reports a revocation only after the elector's next renewal.
func (l *Lock) Token() (token int64, ok bool) {
	t, ok := l.currentTerm()
	if !ok || t.ended != nil || l.clock.Now() >= t.validUntil {
		return 0, false
	}
	return t.grant.Token, true
}

// Identity returns the identity that was passed to New.
func (l *Lock) Identity() string { return l.identity }

// Describe returns the lock's name for the elector's logs.
func (l *Lock) Describe() string { return "holdfast:" + l.name }

// RecordEvent notes the end of a term, after which the Lock can be used for another. It creates no
// Kubernetes event.
func (l *Lock) RecordEvent(event string) {
	if event == stoppedEvent {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.term = nil
	}
}

// Get returns the record of the leader, or a NotFound error if the elector should call Create. If another
// holder has this candidate's identity, or none, its token is appended to tell them apart.
func (l *Lock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	record, err := l.leaderRecord(ctx)
	if err != nil {
		return nil, nil, err
	}
	// The elector takes a record whose bytes have not changed for an expired one.
	l.reads++
	return record, fmt.Appendf(nil, "%d", l.reads), nil
}

func (l *Lock) leaderRecord(ctx context.Context) (*resourcelock.LeaderElectionRecord, error) {
	// An elector with ReleaseOnCancel calls Get after it has missed RenewDeadline, and before it stops
	// the leader's work. An RPC could delay that by another RenewDeadline.
	if t, ok := l.currentTerm(); ok {
		if t.ended != nil {
			t.record.HolderIdentity = ""
		}
		return &t.record, nil
	}
	notFound := apierrors.NewNotFound(schema.GroupResource{Resource: "locks"}, l.name)
	if l.nonce != "" {
		return nil, notFound // the holder may be this candidate, which only Create can find out
	}
	leader, ok, err := l.client.Election(l.name).Leader(ctx)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, notFound
	}
	holder := leader.Value
	if holder == "" || holder == l.identity {
		holder = fmt.Sprintf("%s#%d", holder, leader.Token)
	}
	// Any positive duration will do, because the elector counts it from this read.
	return &resourcelock.LeaderElectionRecord{HolderIdentity: holder, LeaseDurationSeconds: 1}, nil
}

// Create tries to acquire the lock without waiting, and begins a term. The error of the SDK is returned
// as is, such as [holdfast.ErrHeld], or [holdfast.ErrSuspended] during a freeze.
func (l *Lock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	if _, ok := l.currentTerm(); ok {
		return errors.New("the elector has not ended its previous term")
	}
	if l.nonce == "" {
		l.nonce = rand.Text()
	}
	t, err := l.acquire(ctx, record)
	if !worthRepeating(err) {
		l.nonce = ""
	}
	if err != nil {
		return err
	}
	l.setTerm(t)
	return nil
}

func (l *Lock) acquire(ctx context.Context, record resourcelock.LeaderElectionRecord) (term, error) {
	var opts []holdfast.DetachedOption
	for _, opt := range l.opts {
		opts = append(opts, opt)
	}
	opts = append(opts, holdfast.WithWaitLimit(0), holdfast.WithMetadata(l.identity),
		holdfast.WithNonce(l.nonce), holdfast.WithDetachedTTL(ttl(record)))
	grant, err := l.client.AcquireDetached(ctx, l.client.Lock(l.name), opts...)
	if err != nil {
		return term{}, err
	}
	// The response may be the replay of an old one, so a renewal establishes the deadline.
	validUntil, err := l.renew(ctx, grant, record)
	if errors.Is(err, errShortGrant) {
		_ = l.release(ctx, grant) // otherwise it expires
	}
	if err != nil {
		return term{}, err
	}
	return term{grant: grant, record: record, validUntil: validUntil}, nil
}

// Update renews the grant of the current term, or releases it if the record has no holder. It never
// acquires. It never returns a Conflict error either, which the elector would retry without a pause.
func (l *Lock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	t, ok := l.currentTerm()
	switch {
	case !ok:
		return errNoTerm
	case t.ended != nil:
		return t.ended
	case record.HolderIdentity == "":
		return l.resign(ctx, t)
	}
	validUntil, err := l.renew(ctx, t.grant, record)
	switch {
	case err == nil:
		t.record, t.validUntil, t.failing = record, validUntil, false
	case errors.Is(err, errShortGrant), errors.Is(err, holdfast.ErrSessionExpired),
		errors.Is(err, holdfast.ErrSessionNotFound), errors.Is(err, holdfast.ErrNotHolder):
		t.ended = err
	case !errors.Is(ctx.Err(), context.Canceled): // a shutdown may interrupt a renewal
		t.failing = true
	}
	l.setTerm(t)
	return err
}

func (l *Lock) resign(ctx context.Context, t term) error {
	t.ended = errNoTerm
	l.setTerm(t)
	if t.failing {
		// The elector is giving up because it cannot renew, and has not stopped the leader's work yet.
		return errors.New("the last renewal failed, so the lock is left to expire")
	}
	ctx, cancel := context.WithTimeout(ctx, t.validUntil-l.clock.Now())
	defer cancel()
	return l.release(ctx, t.grant)
}

// renew returns the earliest time at which the grant can expire. It fails if that is within the lease.
func (l *Lock) renew(ctx context.Context, grant *holdfast.Detached, record resourcelock.LeaderElectionRecord) (time.Duration, error) {
	sent := l.clock.Now()
	renewed, err := l.client.RenewDetached(ctx, grant.Ref())
	if err != nil {
		return 0, err
	}
	if renewed.ExpiresIn < lease(record) {
		return 0, fmt.Errorf("%w: %v left, %v needed", errShortGrant, renewed.ExpiresIn, lease(record))
	}
	validUntil := sent + renewed.ExpiresIn // HF-2.9
	if now := l.clock.Now(); validUntil-now < lease(record) {
		return 0, fmt.Errorf("the renewal took %v, too long to cover LeaseDuration: %w",
			(now - sent).Round(time.Millisecond), context.DeadlineExceeded)
	}
	return validUntil, nil
}

// release returns when ctx is done, whereas ReleaseDetached continues for up to 5s.
func (l *Lock) release(ctx context.Context, grant *holdfast.Detached) error {
	done := make(chan error, 1)
	go func() {
		_, err := l.client.ReleaseDetached(ctx, grant.Ref())
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// currentTerm returns a copy of the term.
func (l *Lock) currentTerm() (t term, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term == nil {
		return term{}, false
	}
	return *l.term, true
}

func (l *Lock) setTerm(t term) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term = &t
}

// lease returns an upper bound of the elector's LeaseDuration, which the record truncates to seconds.
func lease(record resourcelock.LeaderElectionRecord) time.Duration {
	return time.Duration(record.LeaseDurationSeconds+1) * time.Second
}

// ttl adds time for a response to arrive, and for clock drift. The default LeaseDuration of 15s gives 19s.
func ttl(record resourcelock.LeaderElectionRecord) time.Duration {
	return lease(record) + lease(record)/8 + time.Second
}

// worthRepeating reports whether an acquire that failed with err may have left a grant, which the same
// nonce would find (HF-4.12).
func worthRepeating(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		errors.Is(err, holdfast.ErrUnavailable) && !errors.Is(err, holdfast.ErrSuspended)
}
