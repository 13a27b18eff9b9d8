package holdfast

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func TestNothingIsLoweredThatAnotherHandleReliesOn(t *testing.T) {
	for name, weaken := range map[string]func(context.Context, *Handle) error{
		"downgrade":  func(ctx context.Context, h *Handle) error { return h.Downgrade(ctx) },
		"conversion": func(ctx context.Context, h *Handle) error { return h.Convert(ctx, "a", IntentionShared) },
		"drop":       func(ctx context.Context, h *Handle) error { return h.Drop(ctx, "a") },
	} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			outer := must[*Handle](t)(c.LockAll(t.Context(), c.Lock("a"), c.Lock("b")))
			inner := must[*Handle](t)(c.LockAll(outer.Context(), c.Lock("a"), c.Lock("b")))
			calls := f.count("Execute")
			if err := weaken(t.Context(), inner); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if n := f.count("Execute"); n != calls || inner.Claims()[0] != (Claim{"a", Exclusive}) {
				t.Errorf("%s: %d calls, claims = %v", name, n-calls, inner.Claims())
			}
			if err := inner.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := weaken(t.Context(), outer); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if n := f.count("Execute"); n == calls || outer.Claims()[0] == (Claim{"a", Exclusive}) {
				t.Errorf("%s: no effect on an unshared grant", name)
			}
		})
	}
}

// The outer handle relies on S, so a conversion to IX stops at SIX.
func TestAnotherHandleKeepsItsModeInAConversion(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		inner := must[*Handle](t)(c.Lock("a").Shared().Acquire(outer.Context()))
		if err := inner.Convert(t.Context(), "a", IntentionExclusive); err != nil {
			t.Fatal(err)
		}
		if got := f.mode(outer.GrantID()); got != v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE {
			t.Errorf("the service has it as %v", got)
		}
	})
}

func TestLoweringThatWaitsForItsTurn(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		s := outer.hold.s
		s.lock()
		permit := outer.hold.convertPermitLocked()
		s.unlock()
		<-permit
		done := make(chan error)
		go func() { done <- outer.Downgrade(t.Context()) }()
		synctest.Wait()
		inner := must[*Handle](t)(c.Lock("a").Acquire(outer.Context()))
		permit <- struct{}{}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if inner.Claims()[0].Mode != Exclusive || f.mode(inner.GrantID()) != v1.Mode_MODE_EXCLUSIVE {
			t.Error("the re-entered grant was downgraded")
		}
		if len(permit) != 1 {
			t.Error("the conversion permit was leaked")
		}
	})
}

// HF-11.5: Convert reports success whenever the old mode may have been given up.
func TestDeadlineDuringAConversionThroughSIX(t *testing.T) {
	for _, test := range []struct {
		timeout time.Duration
		err     error
		mode    v1.Mode
	}{
		{time.Second, context.DeadlineExceeded, v1.Mode_MODE_SHARED},
		{3 * time.Second, nil, v1.Mode_MODE_INTENTION_EXCLUSIVE},
	} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			awaitEventStream(t, c)
			h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
			f.delayBatches(2 * time.Second) // each step
			time.AfterFunc(time.Second/2, func() {
				if got := f.mode(h.GrantID()); got != v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE {
					t.Errorf("mode before the response is %v", got)
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			defer cancel()
			wantErr(t, h.Convert(ctx, "a", IntentionExclusive), test.err)
			time.Sleep(10 * time.Second)
			if got := f.mode(h.GrantID()); got != test.mode {
				t.Errorf("timeout %v: mode is %v, want %v", test.timeout, got, test.mode)
			}
		})
	}
}
