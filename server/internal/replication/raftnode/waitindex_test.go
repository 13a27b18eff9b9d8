package raftnode

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestWaitIndexWakesReachedWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w waitIndex
		w.advance(3)
		if err := w.wait(t.Context(), 3, nil); err != nil {
			t.Fatal(err)
		}
		woken := make(chan uint64, 3)
		for _, i := range []uint64{6, 4, 5} {
			go func() {
				if err := w.wait(t.Context(), i, nil); err == nil {
					woken <- i
				}
			}()
		}
		immediately(t, "all goroutines are waiting", func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(w.waiters) == 3
		})
		w.advance(4)
		if got := <-woken; got != 4 {
			t.Errorf("woke %d", got)
		}
		w.advance(10)
		if got := <-woken + <-woken; got != 11 {
			t.Errorf("woke %d", got)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(errDisk)
		if err := w.wait(ctx, 99, nil); !errors.Is(err, errDisk) {
			t.Errorf("unexpected error value: %v", err)
		}
	})
}
