package holdfast

import (
	"cmp"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.7: each timeout doubles the next one, up to 12s. Fast responses reverse that.
func TestAttemptsGetLongerWhileTheServiceIsSlow(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		var starts []time.Time
		hang := func(k fakeCall) fault {
			if k.method == "Execute" {
				starts = append(starts, time.Now())
			}
			return fault{hang: k.method == "Execute"}
		}
		wantGaps := func(want ...time.Duration) {
			t.Helper()
			for i, lower := range want {
				if gap := starts[i+1].Sub(starts[i]); gap < lower || gap > lower+300*time.Millisecond {
					t.Errorf("attempt %d ended after %v, want %v", i+1, gap, lower)
				}
			}
			starts = nil
		}
		f.inject(hang)
		got := acquireAsync(c, "b")
		time.Sleep(35 * time.Second)
		f.inject(nil)
		wantGaps(3*time.Second, 6*time.Second, 12*time.Second)
		if a := <-got; a.err != nil {
			t.Fatal(a.err)
		}
		for range 2 {
			if err := must[*Handle](t)(c.Lock("c").Acquire(t.Context())).Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		f.inject(hang)
		got = acquireAsync(c, "d")
		time.Sleep(10 * time.Second)
		f.inject(nil)
		wantGaps(3*time.Second, 6*time.Second)
		<-got
	}, WithTTL(10*time.Minute)) // avoids renewals, whose fast responses would lower the timeout
}

func TestStreamsHaveTimeToBeginWhileTheServiceIsSlow(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait() // until its stream is open
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		f.inject(func(k fakeCall) fault {
			if k.method == "Events" {
				return fault{requestDelay: 8 * time.Second}
			}
			return fault{}
		})
		before := f.count("Events")
		f.breakStreams()
		time.Sleep(9 * time.Second)
		if calls := f.count("Events") - before; calls != 1 {
			t.Errorf("opened %d streams, want 1", calls)
		}
	})
}

func TestCallersWhoLeaveDoNotCountAsQuickAnswers(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "GetLock"} })
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := c.GetLock(ctx, "a"); err == nil || c.transport.Timeouts.Level.Load() != transport.MaxTimeoutLevel {
			t.Error(err, c.transport.Timeouts.Level.Load())
		}
	})
}

// Even at the highest timeout level, a read has time to try a second endpoint.
func TestReadsAskAnotherNodeInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		firstHost := ""
		f.inject(func(k fakeCall) fault {
			firstHost = cmp.Or(firstHost, k.host)
			return fault{hang: k.host == firstHost}
		})
		if _, err := c.GetLock(t.Context(), "a"); err != nil {
			t.Errorf("no failover from %s: %v", firstHost, err)
		}
	})
}
