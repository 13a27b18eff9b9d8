package holdfast

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// withFrozenFirstNode runs test with a client of two nodes, the first of which never responds.
func withFrozenFirstNode(t *testing.T, test func(t *testing.T, c *Client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		first := c.transport.Endpoints()[0].URL
		f.inject(func(k fakeCall) fault { return fault{hang: "http://"+k.host == first} })
		test(t, c)
	})
}

// HF-11.7: a detached acquire has no attempt timeout, so a probe must detect the frozen node.
func TestDetachedAcquireGetsPastAFrozenNode(t *testing.T) {
	withFrozenFirstNode(t, func(t *testing.T, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		_, err := c.AcquireDetached(ctx, c.Lock("a"))
		if took := time.Since(start); err != nil || took > clusterCheckGrace+transport.ProbeDelay+transport.AttemptTimeout+transport.InitialBackoff {
			t.Errorf("after %v: %v", took, err)
		}
		if c.transport.Timeouts.Level.Load() > 0 {
			t.Error("a probe raised the adaptive timeout")
		}
	})
}

// HF-11.7: one attempt of an admin call could use up the whole call timeout.
func TestOperatorGetsPastAFrozenNode(t *testing.T) {
	withFrozenFirstNode(t, func(t *testing.T, c *Client) {
		rpc := func(ctx context.Context, svc *transport.Services) (*v1.GetLockResponse, error) {
			return svc.Lock().GetLock(ctx, &v1.GetLockRequest{Name: "a"})
		}
		if _, err := callSessionless(t.Context(), c, adminCall, "admin call", rpc); err != nil {
			t.Error(err)
		}
	})
}

// HF-11.7: a frozen node is detected even if every caller cancels before the attempt times out.
func TestImpatientCallersGetPastAFrozenNode(t *testing.T) {
	withFrozenFirstNode(t, func(t *testing.T, c *Client) {
		failed := 0
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			if h, err := c.Lock("a").Acquire(ctx); err != nil || h.Release(ctx) != nil {
				failed++
			}
			cancel()
		}
		if failed > 3 {
			t.Errorf("%d of 10 calls failed", failed)
		}
	})
}

// HF-11.7: the wait costs one probe every 10s, or none if there is no other endpoint.
func TestLongWaitAtANodeThatIsWellIsNotCut(t *testing.T) {
	for limit, hosts := range map[int][]string{0: {"n1"}, 6: {"n1", "n2"}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			c := f.client(hosts)
			defer f.stop(c)
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			calls := map[string]int{}
			f.inject(func(k fakeCall) fault { calls[k.method]++; return fault{} })
			got := acquireDetachedAsync(t.Context(), c)
			time.Sleep(time.Minute)
			_ = h.Release(t.Context())
			if err := <-got; err != nil || calls["Acquire"] != 1 || calls["GetLock"] != limit {
				t.Errorf("%v: calls = %v, err = %v", hosts, calls, err)
			}
		})
	}
}
