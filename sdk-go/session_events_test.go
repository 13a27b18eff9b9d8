package holdfast

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-7.5, HF-11.6
func TestEventDeliversGrant(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		got := acquireAsync(c, "a")
		synctest.Wait()
		calls := f.count("Execute")
		_ = h.Release(t.Context())
		r := <-got
		if r.err != nil || r.h.Token() <= h.Token() {
			t.Fatalf("%v", r.err)
		}
		if n := f.count("Execute"); n != calls+1 {
			t.Fatalf("%d batches, want only the release", n-calls)
		}
	})
}

// A grant that occurs while the stream is down is delivered when it resumes from its cursor.
func TestBrokenStreamIsResumed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		got := acquireAsync(c, "a")
		synctest.Wait()
		f.setDown("n1", true)
		f.breakStreams()
		time.Sleep(500 * time.Millisecond)
		f.releaseAtServer(h.GrantID())
		f.setDown("n1", false)
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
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
		f.setDown("n1", true)
		f.compact()
		f.breakStreams()
		time.Sleep(500 * time.Millisecond)
		f.releaseAtServer(h.GrantID())
		f.revoke(other.GrantID(), "")
		f.setDown("n1", false)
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
		f.inject(func(call fakeCall) fault { return fault{hang: call.method == "Events" && call.n == 2} })
		f.breakStreams()
		got := acquireAsync(c, "a")
		time.Sleep(time.Second)
		f.releaseAtServer(h.GrantID())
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
func recordStreamHosts(f *fakeCluster, script func(fakeCall) fault) func() []string {
	var hosts []string
	synctest.Wait()
	f.inject(func(call fakeCall) fault {
		if call.method == "Events" {
			hosts = append(hosts, call.host)
		}
		return script(call)
	})
	return func() []string {
		f.mu.Lock()
		defer f.mu.Unlock()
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
				f.serve("n2")
				_ = must[*Handle](t)(client.Lock("held").Acquire(t.Context()))
				if !c.noWait {
					acquireAsync(client, "held")
				}
				hosts := recordStreamHosts(f, func(fakeCall) fault { return fault{} })
				for _, leader := range c.leaders {
					f.mu.Lock()
					f.leader = "http://" + leader
					f.mu.Unlock()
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
		hosts := recordStreamHosts(f, func(call fakeCall) fault { return fault{hang: call.host == "n1"} })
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
		f.inject(func(call fakeCall) fault { return fault{hang: call.method == "Events"} })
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
			func(ctx context.Context, svc *transport.Services) (*connect.ServerStreamForClient[v1.EventsResponse], error) {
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
		slow := f.count("Execute") + 1
		f.inject(func(call fakeCall) fault {
			switch {
			case call.method == "Events":
				return fault{requestDelay: 500 * time.Millisecond}
			case call.method == "Execute" && call.n == slow:
				return fault{responseDelay: time.Second}
			}
			return fault{}
		})
		start := time.Now()
		got := acquireAsync(two, "a")
		time.Sleep(200 * time.Millisecond)
		f.releaseAtServer(h.GrantID())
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
		f.mute(true)
		f.breakStreams()
		got := acquireAsync(c, "a")
		time.Sleep(time.Second)
		f.mute(false)
		f.releaseAtServer(h.GrantID())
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
		f.compact()
		f.breakStreams()
		<-h.Lost()
		if d := time.Since(start); d > 4*time.Second-minMargin {
			t.Errorf("lost after %v", d)
		}
		if f.count("Events") < 2 || f.count("GetLock") == 0 {
			t.Error("setup: the stream must restart before the lease expires")
		}
		for _, r := range f.renewals() {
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
		f.compact()
		f.breakStreams()
		f.releaseAtServer(h.GrantID())
		f.inject(func(call fakeCall) fault {
			if call.method == "GetLock" && call.n < 3 {
				return fault{dropResponse: true}
			}
			return fault{}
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
		readCall := f.count("GetLock") + 1
		f.inject(func(call fakeCall) fault {
			switch {
			case call.method == "GetLock" && call.n == readCall:
				return fault{requestDelay: time.Second}
			case call.method == "Execute":
				return fault{responseDelay: 2 * time.Second}
			}
			return fault{}
		})
		f.compact()
		f.breakStreams()
		time.Sleep(500 * time.Millisecond)
		if err := h.Drop(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if f.count("GetLock") <= readCall {
			t.Error("setup: the read must race with the drop")
		}
		if h.Check() != nil || h.Name() != "b" || len(f.renewals()) > 0 {
			t.Fatal(h.Check(), h.Claims(), f.renewals())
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
			f.compact()
			f.breakStreams()
			f.releaseAtServer(held[round].GrantID())
			<-held[round].Lost()
		}
		synctest.Wait()
		if n := f.count("GetLock"); n != 30+29 {
			t.Errorf("%d reads", n)
		}
	})
}

func TestVerificationIsRetriedAfterProxyRejection(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" {
				return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("rejected by proxy"))}
			}
			return fault{}
		})
		f.mu.Lock()
		delete(f.grants, h.GrantID()) // without an event
		f.mu.Unlock()
		s := h.hold.s
		s.lock()
		s.verifyHoldLocked(h.hold)
		s.flushLocked()
		s.unlock()
		time.Sleep(10 * time.Second)
		f.inject(func(fakeCall) fault { return fault{} })
		time.Sleep(time.Minute)
		if h.Check() == nil {
			t.Error("the handle is still valid although its grant has ended")
		}
	})
}

// Waits must be polled after the backoff. An earlier response would route the next stream back to
// the leader.
func TestStreamLeavesRejectingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		f.leader = "http://n1"
		c := f.client([]string{"n2", "n1"}) // n1 is tried first
		defer f.stop(c)
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		acquireAsync(c, "a")
		hosts := recordStreamHosts(f, func(call fakeCall) fault {
			if call.method == "Events" && call.host == "n1" {
				return rateLimited()
			}
			return fault{requestDelay: 100 * time.Millisecond}
		})
		f.endStream <- struct{}{} // unlike breakStreams, this does not mark n1 as failed
		time.Sleep(5 * time.Second)
		if got := hosts(); !slices.Equal(got, []string{"n1", "n2"}) {
			t.Errorf("streams were opened at %v", got)
		}
	})
}
