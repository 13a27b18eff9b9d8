package holdfast

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// These tests exercise the endpoint selection of internal/transport through a Client.

// HF-11.7: a NOT_LEADER redirect is followed without backoff, even to an unconfigured address.
func TestLeaderIsFollowed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Serve("n3")
		calls := map[string]int{}
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			calls[call.Host]++
			if call.Host == "n1" && call.Method != "Events" {
				return fakecluster.Fault{Err: fakecluster.NotLeader("http://n3")}
			}
			return fakecluster.Fault{}
		})
		start := time.Now()
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		_ = h.Release(t.Context())
		if d := time.Since(start); d > 0 {
			t.Errorf("took %v", d)
		}
		if calls["n1"] != 1 {
			t.Errorf("n1 received %d calls, want 1", calls["n1"])
		}
	})
}

// HF-11.7: behind a load balancer, the leader's own address may drop packets. Only probes may go
// there.
func TestUnreachableLeaderDoesNotDelayCalls(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Serve("n2")
		f.Leader = "http://n2"
		calls := map[string]int{}
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Host != "n2" {
				return fakecluster.Fault{}
			}
			calls[call.Method]++
			return fakecluster.Fault{Hang: true}
		})
		for range 60 {
			start := time.Now()
			_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
			if took := time.Since(start); took > 0 {
				t.Fatalf("took %v", took)
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if c.transport.Timeouts.Level.Load() > 0 {
				t.Fatal("a probe raised the adaptive timeout")
			}
		}
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{} })
		if n := calls["GetLock"]; len(calls) != 1 || n < 2 || n > 6 {
			t.Errorf("calls to the leader in a minute: %v; want only 2 to 6 probes", calls)
		}
	})
}

func TestFailedLeaderIsProbedBeforeReuse(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Serve("n2")
		f.Leader = "http://n2"
		cycle := func() { _ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context()) }
		cycle()
		synctest.Wait()
		cycle()
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Host == "n2"}
		})
		late := 0
		for range 60 {
			start := time.Now()
			cycle()
			if time.Since(start) > 0 {
				late++
			}
			time.Sleep(time.Second)
		}
		if late != 1 {
			t.Errorf("%d operations were late", late)
		}
	})
}

// HF-11.7: a proxy in front of one node may reject requests that the other nodes accept.
func TestRenewalsFailOverAfterRejection(t *testing.T) {
	for _, code := range []connect.Code{connect.CodeNotFound, connect.CodePermissionDenied, connect.CodeUnauthenticated} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			c := f.client([]string{"n1", "n2"})
			defer f.stop(c)
			var first string
			f.Inject(func(call fakecluster.Call) fakecluster.Fault {
				first = call.Host
				return fakecluster.Fault{}
			})
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			synctest.Wait()
			f.Inject(func(call fakecluster.Call) fakecluster.Fault {
				f.Leader = "http://" + first // every response names the rejecting endpoint as leader
				if call.Host == first {
					return fakecluster.Fault{Err: connect.NewError(code, "rejected by proxy")}
				}
				return fakecluster.Fault{}
			})
			time.Sleep(defaultTTL / 2) // one renewal
			for i := range 2 {
				must[*Handle](t)(c.Lock(itemName(i)).Acquire(t.Context()))
			}
			time.Sleep(2 * defaultTTL)
			wantErr(t, h.Check(), nil)
			f.Inject(nil)
		})
	}
}

// HF-11.7
func TestStreamFailsOverAfterRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		var first string
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			first = cmp.Or(first, call.Host)
			if call.Host == first {
				return fakecluster.Fault{Err: connect.NewError(connect.CodePermissionDenied, "rejected by proxy")}
			}
			return fakecluster.Fault{}
		})
		f.BreakStreams()
		f.Revoke(h.GrantID(), "")
		time.Sleep(2 * time.Second)
		wantErr(t, h.Err(), ErrLost)
	})
}

// withFrozenFirstNode runs test with a client of two nodes, the first of which never responds.
func withFrozenFirstNode(t *testing.T, test func(t *testing.T, c *Client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		first := c.transport.Endpoints()[0].URL
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: "http://"+call.Host == first}
		})
		test(t, c)
	})
}

// HF-11.7: a detached acquire has no attempt timeout, so a probe must detect the frozen node.
func TestDetachedAcquireFailsOverFromFrozenNode(t *testing.T) {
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
func TestAdminCallFailsOverFromFrozenNode(t *testing.T) {
	withFrozenFirstNode(t, func(t *testing.T, c *Client) {
		rpc := func(ctx context.Context, svc *transport.Services) (*v1.GetLockResponse, error) {
			return svc.Lock().GetLock(ctx, &v1.GetLockRequest{Name: "a"})
		}
		if _, err := callSessionless(t.Context(), c, adminCall, "admin call", rpc); err != nil {
			t.Error(err)
		}
	})
}

// HF-11.7: the wait costs one probe every 10s, or none if there is no other endpoint.
func TestLongWaitAtHealthyNodeIsNotAborted(t *testing.T) {
	for limit, hosts := range map[int][]string{0: {"n1"}, 6: {"n1", "n2"}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			c := f.client(hosts)
			defer f.stop(c)
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			calls := map[string]int{}
			f.Inject(func(call fakecluster.Call) fakecluster.Fault { calls[call.Method]++; return fakecluster.Fault{} })
			got := acquireDetachedAsync(t.Context(), c)
			time.Sleep(time.Minute)
			_ = h.Release(t.Context())
			if err := <-got; err != nil || calls["Acquire"] != 1 || calls["GetLock"] != limit {
				t.Errorf("%v: calls = %v, err = %v", hosts, calls, err)
			}
		})
	}
}

func TestAnotherEndpointIsTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2", "n3"})
		defer f.stop(c)
		f.SetDown("n3", true)
		f.SetDown("n2", true)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.SetDown("n2", false)
		f.SetDown("n1", true)
		f.BreakStreams()
		time.Sleep(time.Minute)
		if h.Check() != nil {
			t.Fatal(h.Check())
		}
	})
}

// HF-11.7
func TestOlderEpochIsRejected(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Epoch = 5
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Mu.Lock()
		f.Epoch = 4
		f.Mu.Unlock()
		_, ok, err := c.Lock("b").TryAcquire(t.Context())
		if ok {
			t.Fatal("accepted a response from an older epoch")
		}
		wantErr(t, err, ErrUnavailable)
		wantErr(t, err, ErrForked)
		f.Mu.Lock()
		f.Epoch = 5
		f.Mu.Unlock()
		if h.Check() != nil {
			t.Fatal(h.Check())
		}
	})
}

func TestForeignClusterIsRejected(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Mu.Lock()
		f.ClusterID = "c2"
		f.Mu.Unlock()
		_, _, err := c.Lock("b").TryAcquire(t.Context())
		wantErr(t, err, ErrForked)
		f.Mu.Lock()
		f.ClusterID = "c1"
		f.Mu.Unlock()
	})
}

func TestBreakerLimitsAttemptsAtFailingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1"})
		defer f.stop(c)
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "OpenSession" {
				return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeUnavailable, &v1.Error{
					Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM, Message: "no quorum"})}
			}
			return fakecluster.Fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		wantErr(t, err, ErrUnavailable)
		// Five failures open the breaker, which then admits one trial about every 2s.
		if n := f.Count("OpenSession"); n < 20 || n > 36 {
			t.Fatalf("%d attempts in a minute", n)
		}
	})
}

// HF-11.7: a failure resets the connection pool, which resolves the host name again.
func TestFailureResetsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		var made atomic.Int32
		c := f.client(nil, WithTransport(func() http.RoundTripper { made.Add(1); return f.Transport() }))
		made.Store(0)
		defer f.stop(c)
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait() // for the stream to be open
		if n := made.Load(); n != 0 {
			t.Fatalf("%d pools were reset without a failure", n)
		}
		f.SetDown("n1", true)
		f.BreakStreams()
		time.Sleep(15 * time.Second) // for a renewal to fail too
		f.SetDown("n1", false)
		time.Sleep(5 * time.Second)
		if n := made.Load(); n < 2 || n > 12 { // two pools, each at most once a second
			t.Fatalf("%d pools were reset, want 2 to 12", n)
		}
	})
}
