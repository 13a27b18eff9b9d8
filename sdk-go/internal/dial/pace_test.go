package dial

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerStartsTheLatestDialFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pacer{running: true} // so that the test decides when a round ends
		started := make(chan int, 3)
		for i := range 3 {
			go func() {
				if p.wait(t.Context()) == nil {
					started <- i
				}
			}()
			synctest.Wait()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("wait() = %v without a round, want a timeout", err)
		}
		var order []int
		for p.next() {
			order = append(order, <-started)
		}
		if want := []int{2, 1, 0}; !slices.Equal(order, want) {
			t.Errorf("started %v, want %v", order, want)
		}
		if err := p.wait(t.Context()); err != nil {
			t.Errorf("wait() = %v after the queue has drained", err)
		}
	})
}
