package holdfast

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-7.5, HF-11.6
func TestEventDeliversGrant(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		got := acquireAsync(c, "a")
		synctest.Wait()
		calls := f.Count("Execute")
		_ = h.Release(t.Context())
		r := <-got
		if r.err != nil || r.h.Token() <= h.Token() {
			t.Fatalf("%v", r.err)
		}
		if n := f.Count("Execute"); n != calls+1 {
			t.Fatalf("%d batches, want only the release", n-calls)
		}
	})
}

// After COMPACTED, the session resends its waits and detects grants that ended in the gap.
func TestResyncAfterCompaction(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		other := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		got := acquireAsync(c, "a")
		synctest.Wait()
		f.SetDown("n1", true)
		f.Compact()
		f.BreakStreams()
		time.Sleep(500 * time.Millisecond)
		f.ReleaseAtServer(h.GrantID())
		f.Revoke(other.GrantID(), "")
		f.SetDown("n1", false)
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
		<-other.Lost()
		if other.LostReason() != LostRevoked {
			t.Fatal(other.LostReason())
		}
	})
}

func TestStreamThatNeverOpensIsReplaced(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Events" && call.N == 2}
		})
		f.BreakStreams()
		got := acquireAsync(c, "a")
		time.Sleep(time.Second)
		f.ReleaseAtServer(h.GrantID())
		start := time.Now()
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
		if took := time.Since(start); took > 2*transport.StreamIdleTimeout {
			t.Fatalf("took %v", took)
		}
	})
}

// recordStreamHosts injects script, and returns a function that lists the hosts of all later Events
// calls.
func recordStreamHosts(f *fakeCluster, script func(fakecluster.Call) fakecluster.Fault) func() []string {
	var hosts []string
	synctest.Wait()
	f.Inject(func(call fakecluster.Call) fakecluster.Fault {
		if call.Method == "Events" {
			hosts = append(hosts, call.Host)
		}
		return script(call)
	})
	return func() []string {
		f.Mu.Lock()
		defer f.Mu.Unlock()
		return slices.Clone(hosts)
	}
}

// HF-11.7: while a caller waits, the stream moves to a responsive leader, at a limited rate.
func TestEventsFollowTheLeader(t *testing.T) {
	for name, c := range map[string]struct {
		leaders []string // each for a second
		noWait  bool
		want    []string
	}{
		"responsive leader":                  {leaders: []string{"n2", "n2"}, want: []string{"n2"}},
		"no waiters":                         {leaders: []string{"n2", "n2"}, noWait: true},
		"unreachable leader":                 {leaders: slices.Repeat([]string{"unreachable"}, 12)},
		"no second move within the interval": {leaders: []string{"n2", "n1", "n2", "n2"}, want: []string{"n2", "n1"}},
		"second move after the interval":     {leaders: append([]string{"n2", "n1"}, slices.Repeat([]string{"n2"}, 10)...), want: []string{"n2", "n1", "n2"}},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, client *Client) {
				f.Serve("n2")
				_ = must[*Handle](t)(client.Lock("held").Acquire(t.Context()))
				if !c.noWait {
					acquireAsync(client, "held")
				}
				hosts := recordStreamHosts(f, func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{} })
				for _, leader := range c.leaders {
					f.Mu.Lock()
					f.Leader = "http://" + leader
					f.Mu.Unlock()
					_ = must[*Handle](t)(client.Lock("a").Acquire(t.Context())).Release(t.Context())
					time.Sleep(time.Second)
				}
				if got := hosts(); !slices.Equal(got, c.want) {
					t.Errorf("streams were opened at %v, want %v", got, c.want)
				}
			}, Endpoints("http://n2"))
		})
	}
}

// HF-11.7: the stream moves from a failed node to a responsive one, even if that is not the leader.
func TestStreamLeavesFrozenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n2", "n1"}) // n1 is tried first
		defer f.stop(c)
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		hosts := recordStreamHosts(f, func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: call.Host == "n1"} })
		acquireAsync(c, "a")
		time.Sleep(transport.AttemptTimeout + 2*transport.InitialBackoff) // one backoff for the batch and one for the stream
		synctest.Wait()
		if got := hosts(); !slices.Equal(got, []string{"n2"}) {
			t.Errorf("streams were opened at %v", got)
		}
	})
}

// Behind a proxy that buffers responses, unary RPCs work but streams do not.
func TestWaitIsPolledWithoutStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		f.Inject(func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: call.Method == "Events"} })
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		h := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() {
			time.Sleep(time.Second)
			_ = h.Release(t.Context())
		}()
		must[*Handle](t)(two.Lock("a").Acquire(ctx))
	})
}

func TestSlowConsumerDoesNotTimeOutStream(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		read := 0
		err := readStream(t.Context(), c.transport, transport.CallOptions{},
			func(ctx context.Context, svc *transport.Services) (holdfastv1connect.SessionServiceEventsClientStream, error) {
				return svc.Session().Events(ctx, &v1.EventsRequest{})
			},
			func(*v1.EventsResponse) bool {
				time.Sleep(2 * transport.StreamIdleTimeout)
				read++
				return read < 2
			})
		if failed := c.transport.Endpoints()[0].RecentlyFailed(c.cfg.clock.Now()); err != nil || failed {
			t.Errorf("after %d messages: %v; endpoint marked as failed: %v", read, err, failed)
		}
	})
}

// The wait is granted before the stream starts, and its QUEUED response arrives after that.
func TestQueuedResponseOlderThanStreamIsResent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		h := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		slow := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			switch {
			case call.Method == "Events":
				return fakecluster.Fault{RequestDelay: 500 * time.Millisecond}
			case call.Method == "Execute" && call.N == slow:
				return fakecluster.Fault{ResponseDelay: time.Second}
			}
			return fakecluster.Fault{}
		})
		start := time.Now()
		got := acquireAsync(two, "a")
		time.Sleep(200 * time.Millisecond)
		f.ReleaseAtServer(h.GrantID())
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("took %v", took)
		}
	})
}

func TestStalledStreamIsReplaced(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		f.Mute(true)
		f.BreakStreams()
		got := acquireAsync(c, "a")
		time.Sleep(time.Second)
		f.Mute(false)
		f.ReleaseAtServer(h.GrantID())
		start := time.Now()
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
		if took := time.Since(start); took > transport.StreamIdleTimeout+transport.MaxBackoff {
			t.Errorf("took %v", took)
		}
	})
}

// HF-11.1: only the holder renews a lease.
func TestResyncDoesNotRenewLeases(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		start := time.Now()
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(4*time.Second)))
		plain := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		time.Sleep(3 * time.Second)
		f.Compact()
		f.BreakStreams()
		<-h.Lost()
		if d := time.Since(start); d > 4*time.Second-minMargin {
			t.Errorf("lost after %v", d)
		}
		if f.Count("Events") < 2 || f.Count("GetLock") == 0 {
			t.Error("setup: the stream must restart before the lease expires")
		}
		for _, r := range f.Renewals() {
			if r.GetGrantId() != plain.GrantID() {
				t.Errorf("grant %d was renewed", r.GetGrantId())
			}
		}
	})
}

func TestResyncDetectsRevokedLease(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Hour)))
		kept := must[*Handle](t)(c.Lock("b").Acquire(t.Context(), WithLease(time.Hour)))
		synctest.Wait()
		f.Compact()
		f.BreakStreams()
		f.ReleaseAtServer(h.GrantID())
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "GetLock" && call.N < 3 {
				return fakecluster.Fault{DropResponse: true}
			}
			return fakecluster.Fault{}
		})
		start := time.Now()
		<-h.Lost()
		if d := time.Since(start); d > 5*time.Second || h.LostReason() != LostRevoked {
			t.Errorf("lost after %v: %s", d, h.LostReason())
		}
		synctest.Wait()
		if kept.Check() != nil {
			t.Error(kept.Check())
		}
	})
}

// The name that verifyLeases reads is dropped concurrently, while the grant stays held.
func TestResyncToleratesDroppedName(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.All(c.Lock("a"), c.Lock("b")).Acquire(t.Context(), WithLease(time.Hour)))
		_ = must[*Handle](t)(c.Lock("c").Acquire(t.Context())).Release(t.Context())
		synctest.Wait()
		readCall := f.Count("GetLock") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			switch {
			case call.Method == "GetLock" && call.N == readCall:
				return fakecluster.Fault{RequestDelay: time.Second}
			case call.Method == "Execute":
				return fakecluster.Fault{ResponseDelay: 2 * time.Second}
			}
			return fakecluster.Fault{}
		})
		f.Compact()
		f.BreakStreams()
		time.Sleep(500 * time.Millisecond)
		if err := h.Drop(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if f.Count("GetLock") <= readCall {
			t.Error("setup: the read must race with the drop")
		}
		if h.Check() != nil || h.Name() != "b" || len(f.Renewals()) > 0 {
			t.Fatal(h.Check(), h.Claims(), f.Renewals())
		}
	})
}

func TestResyncReadsEachLeaseOnce(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		var held []*Handle
		for i := range 30 {
			held = append(held, must[*Handle](t)(c.Lock(itemName(i)).Acquire(t.Context(), WithLease(time.Hour))))
		}
		for round := range 2 {
			synctest.Wait()
			f.Compact()
			f.BreakStreams()
			f.ReleaseAtServer(held[round].GrantID())
			<-held[round].Lost()
		}
		synctest.Wait()
		if n := f.Count("GetLock"); n != 30+29 {
			t.Errorf("%d reads", n)
		}
	})
}

// Waits must be polled after the backoff. An earlier response would route the next stream back to
// the leader.
func TestStreamLeavesRejectingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		f.Leader = "http://n1"
		c := f.client([]string{"n2", "n1"}) // n1 is tried first
		defer f.stop(c)
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		acquireAsync(c, "a")
		hosts := recordStreamHosts(f, func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Events" && call.Host == "n1" {
				return fakecluster.RateLimited()
			}
			return fakecluster.Fault{RequestDelay: 100 * time.Millisecond}
		})
		f.EndStream <- struct{}{} // unlike breakStreams, this does not mark n1 as failed
		time.Sleep(5 * time.Second)
		if got := hosts(); !slices.Equal(got, []string{"n1", "n2"}) {
			t.Errorf("streams were opened at %v", got)
		}
	})
}
