package holdfast

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-7.5, HF-11.6
func TestWaitIsEndedByAnEvent(t *testing.T) {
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
func TestCompactedStreamIsRepaired(t *testing.T) {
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

func TestSilentStreamIsReplaced(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Events" && k.n == 2} })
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
	f.inject(func(k fakeCall) fault {
		if k.method == "Events" {
			hosts = append(hosts, k.host)
		}
		return script(k)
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
					t.Errorf("events were asked of %v, want %v", got, c.want)
				}
			}, Endpoints("http://n2"))
		})
	}
}

// HF-11.7: the stream moves from a failed node to a responsive one, even if that is not the leader.
func TestEventsLeaveASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n2", "n1"}) // n1 is asked first
		defer f.stop(c)
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		hosts := recordStreamHosts(f, func(k fakeCall) fault { return fault{hang: k.host == "n1"} })
		acquireAsync(c, "a")
		time.Sleep(transport.AttemptTimeout + 2*transport.InitialBackoff) // one backoff for the batch and one for the stream
		synctest.Wait()
		if got := hosts(); !slices.Equal(got, []string{"n2"}) {
			t.Errorf("events were asked of %v", got)
		}
	})
}

// Behind a proxy that buffers responses, unary RPCs work but streams do not.
func TestWaitEndsWithoutEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Events"} })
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

func TestSlowReaderIsNoSilence(t *testing.T) {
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
