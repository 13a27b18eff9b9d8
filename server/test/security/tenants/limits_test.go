package tenants

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// throttled reports whether the target node has counted a rejection with the given labels.
func (c *cluster) throttled(labels string) bool {
	resp, err := c.AdminClient().Get(c.target().AdminURL + "/metrics")
	check(c.tb, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	check(c.tb, err)
	return strings.Contains(string(body), "holdfast_throttled_total{"+labels)
}

// HF-16.3, HF-16.6, HF-16.7: quotas apply with and without authentication.
func TestQuotasApplyToEveryKindOfCall(t *testing.T) {
	ctx := t.Context()
	for _, secure := range []bool{false, true} {
		c := startCluster(t, devcluster.Config{Nodes: 1, Secure: secure})
		c.setQuotas(&v1.Quota{Namespace: "*", Rate: 1, Burst: 2, MaxWatches: 1})
		client := c.noisyClient(c.target())
		for i := range 2 {
			stream, err := client.WatchLocks(ctx, &v1.WatchLocksRequest{Namespace: noisy})
			check(t, err)
			_, err = stream.Receive()
			if (apierror.Detail(err).GetReason() == apierror.QuotaExceeded) != (i == 1) {
				t.Errorf("watch %d: %v", i, err)
			}
		}
		ctx, info := connect.NewClientContext(ctx)
		for limit, call := range map[string]func() (any, error){
			"reads":  func() (any, error) { return client.GetLock(ctx, &v1.GetLockRequest{Namespace: noisy, Name: "a"}) },
			"writes": func() (any, error) { return client.Acquire(ctx, &v1.AcquireRequest{Namespace: noisy, Name: "a"}) },
		} {
			var err error
			for i := 0; i < 20 && err == nil; i++ {
				_, err = call()
			}
			if err == nil || info.ResponseHeader().Get("Retry-After") != "1" || !c.throttled(`limit="`+limit+`",quota="*",scope="namespace"`) {
				t.Fatalf("%s: got %v, want a counted rejection with Retry-After", limit, err)
			}
			<-time.After(apierror.Detail(err).GetRetryAfter().AsDuration())
			_, err = call()
			check(t, err)
		}
	}
}

// HF-16.3, HF-16.4: an SDK completes far more concurrent acquires than the burst, and keeps its locks.
func TestSDKWaitsForItsRate(t *testing.T) {
	const callers = 1000
	c := startCluster(t, devcluster.Config{Nodes: 1, Secure: true})
	c.setQuotas(&v1.Quota{Principal: "token:" + quiet, Rate: 400, Burst: 40})
	verifyLock, client := c.holdLock(), c.sdkClient(quiet, c.Endpoints()...)
	ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, errors.New("no progress"))
	defer cancel()
	failures := make(chan error, callers)
	completed := repeat(ctx, callers, callers, func() error {
		err := client.Lock(rand.Text()).Do(ctx, func(context.Context, *holdfast.Handle) error { return nil })
		if err != nil {
			failures <- err
		}
		return err
	})
	close(failures)
	if completed != callers || !c.throttled(`limit="writes"`) {
		t.Errorf("%d of %d calls completed, want all after throttling; first error: %v", completed, callers, <-failures)
	}
	verifyLock()
}

// HF-16.9: failed authentications are delayed, and a valid caller on the same connection is served.
func TestFailedAuthenticationsAreDelayed(t *testing.T) {
	c := startCluster(t, devcluster.Config{Nodes: 1, Secure: true})
	valid, request := c.httpClient(quiet), &v1.GetLockRequest{Namespace: quiet, Name: "a"}
	forged := holdfastv1connect.NewLockServiceClient(rpcclient.New(bearer{valid.transport, "forged"}, c.target().ClientURL))
	ctx, delayed := context.WithCancel(t.Context())
	defer delayed()
	repeat(ctx, 20_000, 16, func() error {
		start := time.Now()
		if _, err := forged.GetLock(t.Context(), request); connect.CodeOf(err) != connect.CodeUnauthenticated {
			t.Errorf("forged token: %v", err)
		}
		if t.Failed() || time.Since(start) >= time.Second {
			delayed()
		}
		_, err := holdfastv1connect.NewLockServiceClient(rpcclient.New(valid, c.target().ClientURL)).GetLock(t.Context(), request)
		if err != nil {
			t.Errorf("valid token: %v", err)
		}
		return err
	})
	if ctx.Err() == nil || !c.throttled(`limit="authentications"`) {
		t.Error("no failure was delayed")
	}
}

// HF-16.6: a probe needs no permission, so it must not use the read rate of another tenant's namespace.
func TestProbesDoNotDrainAnotherNamespace(t *testing.T) {
	c := startCluster(t, devcluster.Config{Nodes: 1, Secure: true})
	c.setQuotas(&v1.Quota{Namespace: quiet, Rate: 1, Burst: 1})
	outsider := c.noisyClient(c.target())
	for _, name := range []string{"holdfast", "holdfast/cluster-id"} {
		if _, err := outsider.GetLock(t.Context(), &v1.GetLockRequest{Namespace: quiet, Name: name, Stale: true}); err != nil {
			t.Errorf("probe of %s: %v", name, err)
		}
	}
	owner := holdfastv1connect.NewLockServiceClient(rpcclient.New(c.httpClient(quiet), c.target().ClientURL))
	_, err := owner.GetLock(t.Context(), &v1.GetLockRequest{Namespace: quiet, Name: "a"})
	check(t, err)
}

// HF-16.6
func TestStatusIsLimitedWithoutMonitorAction(t *testing.T) {
	c := startCluster(t, devcluster.Config{Nodes: 1, Secure: true})
	client := holdfastv1connect.NewClusterServiceClient(rpcclient.New(c.httpClient(noisy), c.target().ClientURL))
	ctx, limited := context.WithCancel(t.Context())
	defer limited()
	served := repeat(ctx, 20_000, 16, func() error {
		_, err := client.GetStatus(t.Context(), &v1.GetStatusRequest{})
		if apierror.Detail(err).GetReason() == apierror.RateLimited {
			limited()
		}
		return err
	})
	if ctx.Err() == nil || served < 1000 {
		t.Errorf("%d calls were served, want RATE_LIMITED after a burst of 1,000", served)
	}
}
