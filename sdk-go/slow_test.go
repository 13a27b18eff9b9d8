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
	inBubble(t, func(t *testing.T, f *fake, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		var begun []time.Time
		hang := func(k call) fault {
			if k.method == "Execute" {
				begun = append(begun, time.Now())
			}
			return fault{hang: k.method == "Execute"}
		}
		wantGaps := func(want ...time.Duration) {
			t.Helper()
			for i, least := range want {
				if gap := begun[i+1].Sub(begun[i]); gap < least || gap > least+300*time.Millisecond {
					t.Errorf("attempt %d ended after %v, want %v", i+1, gap, least)
				}
			}
			begun = nil
		}
		f.on(hang)
		got := acquireLater(c, "b")
		time.Sleep(35 * time.Second)
		f.on(nil)
		wantGaps(3*time.Second, 6*time.Second, 12*time.Second)
		if a := <-got; a.err != nil {
			t.Fatal(a.err)
		}
		for range 2 {
			if err := must[*Handle](t)(c.Lock("c").Acquire(t.Context())).Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		f.on(hang)
		got = acquireLater(c, "d")
		time.Sleep(10 * time.Second)
		f.on(nil)
		wantGaps(3*time.Second, 6*time.Second)
		<-got
	}, WithTTL(10*time.Minute)) // no renewal comes between, whose answer would take one doubling back
}

// A stream that is cut off while the service is slow is asked for again, and its node not trusted for a while.
func TestStreamsHaveTimeToBeginWhileTheServiceIsSlow(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fake, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait() // until its stream is open
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		f.on(func(k call) fault {
			if k.method == "Events" {
				return fault{before: 8 * time.Second}
			}
			return fault{}
		})
		before := f.count("Events")
		f.breakStreams()
		time.Sleep(9 * time.Second)
		if asked := f.count("Events") - before; asked != 1 {
			t.Errorf("the stream was asked for %d times", asked)
		}
	})
}

// A caller who leaves says nothing about the service.
func TestCallersWhoLeaveDoNotCountAsQuickAnswers(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fake, c *Client) {
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		f.on(func(k call) fault { return fault{hang: k.method == "GetLock"} })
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
		f := newFake(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		c.transport.Timeouts.Level.Store(transport.MaxTimeoutLevel)
		asked := ""
		f.on(func(k call) fault {
			asked = cmp.Or(asked, k.host)
			return fault{hang: k.host == asked}
		})
		if _, err := c.GetLock(t.Context(), "a"); err != nil {
			t.Errorf("%s does not answer: %v", asked, err)
		}
	})
}
