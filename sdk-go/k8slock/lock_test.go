package k8slock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/adaptertest"
	"github.com/holdfast-dev/holdfast/sdk-go/k8slock"
)

func TestMain(m *testing.M) {
	adaptertest.Main(m, `locks: [{namespace: default, prefix: short, max_hold: 90s}]`)
}

var must = adaptertest.Must

// The tests in this file make the elector's calls themselves. Their lease does not expire during a test.
var record = resourcelock.LeaderElectionRecord{HolderIdentity: "a", LeaseDurationSeconds: 120}

func holder(t *testing.T, c *holdfast.Client, name string) holdfast.HolderInfo {
	t.Helper()
	holders := adaptertest.Holders(t, c, name)
	if len(holders) != 1 {
		t.Fatalf("got holders %+v, want one", holders)
	}
	return holders[0]
}

func refOf(h holdfast.HolderInfo) holdfast.GrantRef {
	return holdfast.GrantRef{SessionID: h.SessionID, GrantID: h.Grant.ID}
}

func wantFree(t *testing.T, c *holdfast.Client, name string) {
	t.Helper()
	if holders := adaptertest.Holders(t, c, name); len(holders) > 0 {
		t.Fatalf("got holders %+v, want none", holders)
	}
}

func wantNoToken(t *testing.T, lock *k8slock.Lock) {
	t.Helper()
	if token, ok := lock.Token(); ok {
		t.Fatalf("got token %d, want none", token)
	}
}

func TestUpdateNeverAcquires(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	if err := lock.Update(t.Context(), record); err == nil {
		t.Error("Update succeeded without a term")
	}
	wantFree(t, c, name)

	must(t, lock.Create(t.Context(), record))
	must(t, c.Admin().RevokeGrant(t.Context(), refOf(holder(t, c, name)), "test"))
	if err := lock.Update(t.Context(), record); !errors.Is(err, holdfast.ErrSessionExpired) {
		t.Errorf("Update after a revocation: got %v, want %v", err, holdfast.ErrSessionExpired)
	}
	if err := lock.Create(t.Context(), record); err == nil {
		t.Error("Create succeeded before the elector had stopped leading")
	}
	wantFree(t, c, name)
	wantNoToken(t, lock)
}

func TestGrantOutlivesLeaseDuration(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	start := time.Now()
	must(t, k8slock.New(c, name, "a").Create(t.Context(), record))
	// LeaseDuration may be up to a second longer than the record says.
	if got := holder(t, c, name).Grant.ExpiresIn + time.Since(start); got < 121*time.Second {
		t.Errorf("the grant lasts %v, want at least 2m1s", got)
	}
}

// HF-11.2
func TestTokenCountsTimeInSuspend(t *testing.T) {
	t.Parallel()
	lock := k8slock.New(adaptertest.NewClient(t), adaptertest.Name(t), "a")
	must(t, lock.Create(t.Context(), record))
	lock.Suspend(time.Minute)
	if _, ok := lock.Token(); !ok {
		t.Error("got no token within the lease")
	}
	lock.Suspend(2 * time.Minute)
	wantNoToken(t, lock)
}

func TestCreateRecoversGrantAfterLostResponse(t *testing.T) {
	t.Parallel()
	direct, name := adaptertest.NewClient(t), adaptertest.Name(t)
	c, proxy := adaptertest.NewProxiedClient(t)
	lock := k8slock.New(c, name, "a")
	wantFree(t, c, name) // connects

	proxy.HoldResponses()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	failed := make(chan error, 1)
	go func() { failed <- lock.Create(ctx, record) }()
	adaptertest.WaitFor(t, "the grant", func() bool { return len(adaptertest.Holders(t, direct, name)) == 1 })
	granted := holder(t, direct, name).Grant.Token
	cancel()
	if err := adaptertest.Receive(t, "Create", failed); err == nil {
		t.Fatal("Create succeeded without a response")
	}
	wantNoToken(t, lock)

	proxy.Heal()
	if _, _, err := lock.Get(t.Context()); !apierrors.IsNotFound(err) {
		t.Fatalf("Get: got %v, want NotFound", err)
	}
	must(t, lock.Create(t.Context(), record))
	if token, _ := lock.Token(); token != granted {
		t.Errorf("got token %d, want %d", token, granted)
	}
}

func TestLateRenewalFails(t *testing.T) {
	t.Parallel()
	c, proxy := adaptertest.NewProxiedClient(t)
	lock := k8slock.New(c, adaptertest.Name(t), "a")
	short := resourcelock.LeaderElectionRecord{HolderIdentity: "a", LeaseDurationSeconds: 7} // TTL: 10s
	must(t, lock.Create(t.Context(), short))

	proxy.HoldResponses()
	time.AfterFunc(4*time.Second, proxy.Heal)
	ctx, cancel := context.WithTimeout(t.Context(), adaptertest.Timeout)
	defer cancel()
	if err := lock.Update(ctx, short); err == nil || !strings.Contains(err.Error(), "too long") {
		t.Fatalf("got %v, want an error about the late response", err)
	}
	must(t, lock.Update(ctx, short)) // the term continues
}

func TestReleaseFollowsInterruptedRenewal(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	must(t, lock.Create(t.Context(), record))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := lock.Update(ctx, record); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want %v", err, context.Canceled)
	}
	must(t, lock.Update(t.Context(), resourcelock.LeaderElectionRecord{}))
	wantFree(t, c, name)
}

// The elector releases before it stops the leader's work, so a release could let the successor overlap.
func TestNoReleaseAfterFailedRenewal(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	must(t, lock.Create(t.Context(), record))
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if err := lock.Update(ctx, record); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v, want %v", err, context.DeadlineExceeded)
	}
	if err := lock.Update(t.Context(), resourcelock.LeaderElectionRecord{}); err == nil {
		t.Error("the release succeeded")
	}
	holder(t, c, name)
	wantNoToken(t, lock)
}

func TestReleaseEndsWithContext(t *testing.T) {
	t.Parallel()
	c, proxy := adaptertest.NewProxiedClient(t)
	lock := k8slock.New(c, adaptertest.Name(t), "a")
	must(t, lock.Create(t.Context(), record))
	proxy.Cut()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	// An error from the SDK would mean that Update waited for its grace period.
	err := lock.Update(ctx, resourcelock.LeaderElectionRecord{})
	if _, fromSDK := errors.AsType[*holdfast.Error](err); fromSDK || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want %v", err, context.DeadlineExceeded)
	}
	wantNoToken(t, lock)
}

func TestCreateRefusesShortMaxHold(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), "short/"+adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	if err := lock.Create(t.Context(), record); err == nil || !strings.Contains(err.Error(), "maximum hold") {
		t.Errorf("got %v, want an error about the maximum hold time", err)
	}
	wantFree(t, c, name)
	wantNoToken(t, lock)
}

func TestCreateReportsWhatBlocksIt(t *testing.T) {
	t.Parallel()
	c, parent := adaptertest.NewClient(t), adaptertest.Name(t)
	ctx, name := t.Context(), parent+"/leader"
	lock := k8slock.New(c, name, "a")
	wantBlocked := func(by string, want error) {
		t.Helper()
		if _, _, err := lock.Get(ctx); !apierrors.IsNotFound(err) {
			t.Fatalf("%s: Get: got %v, want NotFound", by, err)
		}
		if err := lock.Create(ctx, record); !errors.Is(err, want) {
			t.Fatalf("%s: Create: got %v, want %v", by, err, want)
		}
		wantNoToken(t, lock)
	}

	must(t, c.Admin().Freeze(ctx, parent, "test"))
	wantBlocked("freeze", holdfast.ErrSuspended)
	must(t, c.Admin().Thaw(ctx, parent))

	h, err := c.Lock(parent).Acquire(ctx, holdfast.WithMinHold(time.Hour))
	must(t, err)
	wantBlocked("ancestor", holdfast.ErrHeld)
	must(t, h.Release(ctx))
	wantBlocked("tombstone", holdfast.ErrHeld)
	must(t, c.Admin().ClearTombstone(ctx, parent, h.GrantID()))

	must(t, lock.Create(ctx, record))
}

func TestGetNamesOtherHolders(t *testing.T) {
	t.Parallel()
	c, name := adaptertest.NewClient(t), adaptertest.Name(t)
	lock := k8slock.New(c, name, "a")
	for _, metadata := range []string{"b", "a", ""} {
		h, err := c.Lock(name).Acquire(t.Context(), holdfast.WithMetadata(metadata))
		must(t, err)
		want := metadata
		if metadata != "b" {
			want = fmt.Sprintf("%s#%d", metadata, h.Token())
		}
		got, _, err := lock.Get(t.Context())
		must(t, err)
		if got.HolderIdentity != want {
			t.Errorf("got holder %q, want %q", got.HolderIdentity, want)
		}
		must(t, h.Release(t.Context()))
	}
}
