package k8slock_test

import (
	"context"
	"testing"
	"time"

	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/adaptertest"
	"github.com/holdfast-dev/holdfast/sdk-go/k8slock"
)

// Twice renewDeadline exceeds the grant's TTL of 10s, so an elector that hangs in its release overlaps
// with its successor.
const (
	leaseDuration = 7 * time.Second
	renewDeadline = 6 * time.Second
	retryPeriod   = 200 * time.Millisecond
)

// candidate runs client-go's elector for one term.
type candidate struct {
	elector *leaderelection.LeaderElector
	cancel  context.CancelFunc
	leaders chan string // from OnNewLeader
	started chan work
	stopped chan struct{}
}

// work is what OnStartedLeading received.
type work struct {
	ctx   context.Context
	token int64
	// overlaps is true if the context of the previous leader had not ended yet.
	overlaps bool
}

// campaign starts a candidate. previous is the work of the current leader, or nil.
func campaign(t *testing.T, lock *k8slock.Lock, releaseOnCancel bool, previous *work) *candidate {
	t.Helper()
	c := &candidate{leaders: make(chan string, 16), started: make(chan work, 1), stopped: make(chan struct{})}
	var err error
	c.elector, err = leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: lock, LeaseDuration: leaseDuration, RenewDeadline: renewDeadline, RetryPeriod: retryPeriod,
		ReleaseOnCancel: releaseOnCancel,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				token, _ := lock.Token()
				c.started <- work{ctx: ctx, token: token, overlaps: previous != nil && previous.ctx.Err() == nil}
			},
			OnStoppedLeading: func() { close(c.stopped) },
			OnNewLeader:      func(identity string) { c.leaders <- identity },
		},
	})
	must(t, err)
	logger := textlogger.NewLogger(textlogger.NewConfig(textlogger.Output(t.Output())))
	ctx, cancel := context.WithCancel(klog.NewContext(t.Context(), logger.WithName(lock.Identity())))
	c.cancel = cancel
	go c.elector.Run(ctx)
	t.Cleanup(func() { <-c.stopped })
	return c
}

func (c *candidate) awaitTerm(t *testing.T) *work {
	t.Helper()
	w := adaptertest.Receive(t, "a term", c.started)
	if w.token == 0 {
		t.Fatal("the leader has no token")
	}
	return &w
}

// awaitTakeover checks that the candidate starts to lead after previous has stopped, with a higher token.
func (c *candidate) awaitTakeover(t *testing.T, previous *work) {
	t.Helper()
	w := c.awaitTerm(t)
	if w.overlaps {
		t.Error("the new leader started before the old one stopped")
	}
	if w.token <= previous.token {
		t.Errorf("got token %d, want more than %d", w.token, previous.token)
	}
}

func TestCutOffLeaderStopsBeforeTakeover(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		successor       string
		releaseOnCancel bool
	}{
		"default":         {"b", false},
		"ReleaseOnCancel": {"b", true},
		"same identity":   {"a", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			name := adaptertest.Name(t)
			c, proxy := adaptertest.NewProxiedClient(t)
			lock := k8slock.New(c, name, "a")
			first := campaign(t, lock, test.releaseOnCancel, nil).awaitTerm(t)
			b := campaign(t, k8slock.New(adaptertest.NewClient(t), name, test.successor), test.releaseOnCancel, first)
			adaptertest.Receive(t, "b to observe the leader", b.leaders)
			if b.elector.IsLeader() {
				t.Error("the second candidate believes that it leads")
			}

			proxy.Cut()
			b.awaitTakeover(t, first)
			wantNoToken(t, lock)
		})
	}
}

func TestLeaderKeepsTermBeyondTTL(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	first := campaign(t, lock, true, nil).awaitTerm(t)
	b := campaign(t, k8slock.New(c, name, "b"), true, first)
	adaptertest.WaitFor(t, "the TTL to pass", func() bool { return holder(t, c, name).Age > 11*time.Second })
	if token, _ := lock.Token(); token != first.token || first.ctx.Err() != nil {
		t.Errorf("got token %d and %v, want %d and a running leader", token, first.ctx.Err(), first.token)
	}
	if got := b.elector.GetLeader(); got != "a" {
		t.Errorf("b observes the leader %q, want a", got)
	}
}

func TestReleaseOnCancel(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	a := campaign(t, lock, true, nil)
	first := a.awaitTerm(t)
	a.cancel()
	adaptertest.Receive(t, "a to stop", a.stopped)
	wantFree(t, c, name)
	wantNoToken(t, lock)
	campaign(t, lock, true, first).awaitTakeover(t, first) // the same Lock serves another term
}

// After a revocation the lock is free, so an elector that could reacquire it would never stop.
func TestRevokedTermIsNotResumed(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	a := campaign(t, lock, false, nil)
	first := a.awaitTerm(t)
	must(t, c.Admin().RevokeGrant(t.Context(), refOf(holder(t, c, name)), "test"))
	adaptertest.Receive(t, "a to stop", a.stopped)
	if a.elector.IsLeader() {
		t.Error("the elector believes that it leads")
	}
	wantFree(t, c, name)
	campaign(t, lock, false, first).awaitTakeover(t, first)
}

func TestLockDelayPreventsOverlapAfterRevocation(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	first := campaign(t, k8slock.New(c, name, "a", holdfast.WithLockDelay(10*time.Second)), true, nil).awaitTerm(t)
	b := campaign(t, k8slock.New(c, name, "b"), true, first)
	must(t, c.Admin().RevokeGrant(t.Context(), refOf(holder(t, c, name)), "test"))
	b.awaitTakeover(t, first)
}

func TestLeaderStopsBeforeReleaseDeadline(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	first := campaign(t, k8slock.New(c, name, "a"), true, nil).awaitTerm(t)
	b := campaign(t, k8slock.New(c, name, "b"), true, first)
	must(t, c.Admin().RequestRelease(t.Context(), refOf(holder(t, c, name)), "test", 11*time.Second))
	b.awaitTakeover(t, first)
}

func TestLeaderStopsBeforeMaxHold(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	first := campaign(t, k8slock.New(c, name, "a", holdfast.WithMaxHold(13*time.Second)), true, nil).awaitTerm(t)
	campaign(t, k8slock.New(c, name, "b"), true, first).awaitTakeover(t, first)
}

// The elector would consider a Lease expired if it did not change for leaseDuration.
func TestElectorWaitsForSDKHolder(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	h, err := c.Lock(name).Acquire(t.Context())
	must(t, err)
	first := &work{ctx: h.Context(), token: h.Token()}
	b := campaign(t, k8slock.New(c, name, "b"), true, first)
	adaptertest.WaitFor(t, "a lease to pass", func() bool { return holder(t, c, name).Age > leaseDuration+2*time.Second })
	must(t, h.Release(t.Context()))
	b.awaitTakeover(t, first)
}
