package holdfast

import (
	"testing"
	"testing/synctest"
	"time"
)

// HF-11.7: a NOT_LEADER redirect is followed without backoff, even to an unconfigured address.
func TestLeaderIsFollowed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n3")
		calls := map[string]int{}
		f.inject(func(k fakeCall) fault {
			calls[k.host]++
			if k.host == "n1" && k.method != "Events" {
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
func TestLeaderInAnAnswerIsFollowed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n2")
		f.leader = "http://n2"
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		synctest.Wait()
		calls := map[string]int{}
		f.inject(func(k fakeCall) fault { calls[k.host]++; return fault{} })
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
func TestLeaderThatCannotBeReachedCostsNoCallAnyTime(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n2")
		f.leader = "http://n2"
		calls := map[string]int{}
		f.inject(func(k fakeCall) fault {
			if k.host != "n2" {
				return fault{}
			}
			calls[k.method]++
			return fault{hang: true}
		})
		for range 60 {
			start := time.Now()
			_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
			if took := time.Since(start); took > 0 {
				t.Fatalf("took %v", took)
			}
			time.Sleep(time.Second)
			if synctest.Wait(); c.transport.Timeouts.Level.Load() > 0 {
				t.Fatal("a probe raised the adaptive timeout")
			}
		}
		f.inject(func(fakeCall) fault { return fault{} })
		if n := calls["GetLock"]; len(calls) != 1 || n < 2 || n > 6 {
			t.Errorf("calls to the leader in a minute: %v; want only 2 to 6 probes", calls)
		}
	})
}

func TestLeaderThatHasFailedIsCheckedBeforeItIsFollowedAgain(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.serve("n2")
		f.leader = "http://n2"
		cycle := func() { _ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context()) }
		cycle()
		synctest.Wait()
		cycle()
		f.inject(func(k fakeCall) fault {
			return fault{hang: k.host == "n2"}
		})
		late := 0
		for range 60 {
			start := time.Now()
			if cycle(); time.Since(start) > 0 {
				late++
			}
			time.Sleep(time.Second)
		}
		if late != 1 {
			t.Errorf("%d operations were late", late)
		}
	})
}
