package holdfast

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// These tests exercise the endpoint selection of internal/transport through a Client.

// HF-11.7: a NOT_LEADER redirect is followed without backoff, even to an unconfigured address.
func TestLeaderIsFollowed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n3")
		calls := map[string]int{}
		f.inject(func(call fakeCall) fault {
			calls[call.host]++
			if call.host == "n1" && call.method != "Events" {
				return fault{err: notLeader("http://n3")}
			}
			return fault{}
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

func TestLeaderFollowingCanBeTurnedOff(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.leader = "http://unreachable"
		for range 10 {
			_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		}
		synctest.Wait()
		if n := f.dialCount("unreachable"); n > 0 {
			t.Errorf("dialled the leader %d times, want 0", n)
		}
	}, WithLeaderFollowing(false))
}

// HF-11.7: a leader named in a successful response is followed after a probe.
func TestLeaderHintIsFollowed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n2")
		f.leader = "http://n2"
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		synctest.Wait()
		calls := map[string]int{}
		f.inject(func(call fakeCall) fault { calls[call.host]++; return fault{} })
		for range 10 {
			_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		}
		if calls["n1"] > 1 || calls["n2"] < 19 {
			t.Errorf("%v", calls)
		}
	})
}

// HF-11.7: behind a load balancer, the leader's own address may drop packets. Only probes may go
// there.
func TestUnreachableLeaderDoesNotDelayCalls(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n2")
		f.leader = "http://n2"
		calls := map[string]int{}
		f.inject(func(call fakeCall) fault {
			if call.host != "n2" {
				return fault{}
			}
			calls[call.method]++
			return fault{hang: true}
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
		f.inject(func(fakeCall) fault { return fault{} })
		if n := calls["GetLock"]; len(calls) != 1 || n < 2 || n > 6 {
			t.Errorf("calls to the leader in a minute: %v; want only 2 to 6 probes", calls)
		}
	})
}

func TestFailedLeaderIsProbedBeforeReuse(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n2")
		f.leader = "http://n2"
		cycle := func() { _ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context()) }
		cycle()
		synctest.Wait()
		cycle()
		f.inject(func(call fakeCall) fault {
			return fault{hang: call.host == "n2"}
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
			f.inject(func(call fakeCall) fault {
				first = call.host
				return fault{}
			})
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			synctest.Wait()
			f.inject(func(call fakeCall) fault {
				f.leader = "http://" + first // every response names the rejecting endpoint as leader
				if call.host == first {
					return fault{err: connect.NewError(code, errors.New("rejected by proxy"))}
				}
				return fault{}
			})
			time.Sleep(defaultTTL / 2) // one renewal
			for i := range 2 {
				must[*Handle](t)(c.Lock(itemName(i)).Acquire(t.Context()))
			}
			time.Sleep(2 * defaultTTL)
			wantErr(t, h.Check(), nil)
			f.inject(nil)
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
		f.inject(func(call fakeCall) fault {
			first = cmp.Or(first, call.host)
			if call.host == first {
				return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("rejected by proxy"))}
			}
			return fault{}
		})
		f.breakStreams()
		f.revoke(h.GrantID(), "")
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
		f.inject(func(call fakeCall) fault { return fault{hang: "http://"+call.host == first} })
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

// HF-11.7: a frozen node is detected even if every caller cancels before the attempt times out.
func TestShortDeadlinesFailOverFromFrozenNode(t *testing.T) {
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
func TestLongWaitAtHealthyNodeIsNotAborted(t *testing.T) {
	for limit, hosts := range map[int][]string{0: {"n1"}, 6: {"n1", "n2"}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			c := f.client(hosts)
			defer f.stop(c)
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			calls := map[string]int{}
			f.inject(func(call fakeCall) fault { calls[call.method]++; return fault{} })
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
		f.setDown("n3", true)
		f.setDown("n2", true)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.setDown("n2", false)
		f.setDown("n1", true)
		f.breakStreams()
		time.Sleep(time.Minute)
		if h.Check() != nil {
			t.Fatal(h.Check())
		}
	})
}

// HF-11.7
func TestOlderEpochIsRejected(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.epoch = 5
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.mu.Lock()
		f.epoch = 4
		f.mu.Unlock()
		_, ok, err := c.Lock("b").TryAcquire(t.Context())
		if ok {
			t.Fatal("accepted a response from an older epoch")
		}
		wantErr(t, err, ErrUnavailable)
		wantErr(t, err, ErrForked)
		f.mu.Lock()
		f.epoch = 5
		f.mu.Unlock()
		if h.Check() != nil {
			t.Fatal(h.Check())
		}
	})
}

func TestForeignClusterIsRejected(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.mu.Lock()
		f.clusterID = "c2"
		f.mu.Unlock()
		_, _, err := c.Lock("b").TryAcquire(t.Context())
		wantErr(t, err, ErrForked)
		f.mu.Lock()
		f.clusterID = "c1"
		f.mu.Unlock()
	})
}

func TestBreakerLimitsAttemptsAtFailingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1"})
		defer f.stop(c)
		f.inject(func(call fakeCall) fault {
			if call.method == "OpenSession" {
				return fault{err: wireError(connect.CodeUnavailable, &v1.Error{
					Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM, Message: "no quorum"})}
			}
			return fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		wantErr(t, err, ErrUnavailable)
		// Five failures open the breaker, which then admits one trial about every 2s.
		if n := f.count("OpenSession"); n < 20 || n > 36 {
			t.Fatalf("%d attempts in a minute", n)
		}
	})
}

// HF-11.7: a failure resets the connection pool, which resolves the host name again.
func TestFailureResetsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		var made atomic.Int32
		c := f.client(nil, WithTransport(func() http.RoundTripper { made.Add(1); return f.transport() }))
		made.Store(0)
		defer f.stop(c)
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait() // for the stream to be open
		if n := made.Load(); n != 0 {
			t.Fatalf("%d pools were reset without a failure", n)
		}
		f.setDown("n1", true)
		f.breakStreams()
		time.Sleep(15 * time.Second) // for a renewal to fail too
		f.setDown("n1", false)
		time.Sleep(5 * time.Second)
		if n := made.Load(); n < 2 || n > 12 { // two pools, each at most once a second
			t.Fatalf("%d pools were reset, want 2 to 12", n)
		}
	})
}
