package holdfast

import (
	"cmp"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.7: a service that is slow is not asked the same again and again. Each attempt that runs out of time
// gives the next one twice as long, up to 12 s; answers that come soon take that back.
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
	}, WithTTL(10*time.Minute)) // no renewal comes between, whose answer would take one doubling back
}

// A stream that is cut off while the service is slow is asked for again, and its node not trusted for a while.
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
			t.Errorf("the stream was asked for %d times", calls)
		}
	})
}

// A caller who leaves says nothing about the service.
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

// A node that stands still after a slow time leaves a read the time to ask another one.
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
			t.Errorf("%s does not answer: %v", firstHost, err)
		}
	})
}
