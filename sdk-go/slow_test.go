package holdfast

import (
	"cmp"
	"context"
	"testing"
	"testing/synctest"
	"time"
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

// Thousands of clients that run out of time together would ask again together.
func TestAttemptsGetLongerBeforeTheyRunOutOfTime(t *testing.T) {
	var slow slowness
	k := callKind{timeout: 3 * time.Second}
	for _, c := range []struct{ took, next int64 }{ // in ms
		{750, 3000}, {751, 6000}, {1500, 6000}, {1501, 12_000}, {750, 12_000}, {749, 6000}, {374, 3000},
	} {
		level := slow.level.Load()
		for range 3 { // beside each other
			slow.note(level, time.Duration(c.took)*time.Millisecond, k.attempt(level))
		}
		if got := k.attempt(slow.level.Load()).Milliseconds(); got != c.next {
			t.Errorf("after %d ms: %d ms, want %d ms", c.took, got, c.next)
		}
	}
}

// A stream that is cut off while the service is slow is asked for again, and its node not trusted for a while.
func TestStreamsHaveTimeToBeginWhileTheServiceIsSlow(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fake, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait() // until its stream is open
		c.transport.slow.level.Store(slowest)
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
		c.transport.slow.level.Store(slowest)
		f.on(func(k call) fault { return fault{hang: k.method == "GetLock"} })
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := c.GetLock(ctx, "a"); err == nil || c.transport.slow.level.Load() != slowest {
			t.Error(err, c.transport.slow.level.Load())
		}
	})
}

// Renewals get no more time than a sixth of the time to live, however slow the service is.
func TestAttemptsOfRenewalsStayShort(t *testing.T) {
	k := callKind{timeout: 3 * time.Second, longest: 5 * time.Second}
	for level, want := range []time.Duration{3 * time.Second, 5 * time.Second, 5 * time.Second} {
		if got := k.attempt(int32(level)); got != want {
			t.Errorf("%d: %v, want %v", level, got, want)
		}
	}
	if got := (callKind{}).attempt(2); got != 0 {
		t.Errorf("a call without a time-out got one: %v", got)
	}
}

// A node that stands still after a slow time leaves a read the time to ask another one.
func TestReadsAskAnotherNodeInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		c.transport.slow.level.Store(slowest)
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
