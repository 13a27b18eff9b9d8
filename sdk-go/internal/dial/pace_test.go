package dial

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pacer{running: true} // so that the test decides when a round ends
		plain, now := t.Context(), time.Now()
		abandoned, abandon := context.WithCancel(plain)
		abandoned, _ = Track(abandoned)
		abandon()
		started := make(chan int)
		for i, ctx := range []context.Context{
			plain, Urgent(plain, now.Add(2)), plain, Urgent(plain, now.Add(1)), Urgent(plain, now.Add(3)), plain,
			context.WithoutCancel(Urgent(abandoned, now)),
		} {
			go func() {
				if p.wait(ctx) == nil {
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
		if want := []int{3, 1, 4, 5, 2, 0}; !slices.Equal(order, want) {
			t.Errorf("started %v, want %v", order, want)
		}
		if err := p.wait(t.Context()); err != nil {
			t.Errorf("wait() = %v after the queue has drained", err)
		}
	})
}

func TestLongRoundsStartMoreDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, waiting := &pacer{running: true}, 1+1+6+maxDialsPerRound+1
		for range waiting {
			go func() { _ = p.wait(t.Context()) }()
		}
		synctest.Wait()
		rounds := []time.Duration{dialInterval / 2, 5 * dialInterval, time.Hour, 0, 0}
		var started []int
		p.run(func() {
			started, waiting = append(started, waiting-len(p.waiters)), len(p.waiters)
			time.Sleep(rounds[len(started)-1])
		})
		if want := []int{1, 1, 6, maxDialsPerRound, 1}; !slices.Equal(started, want) {
			t.Errorf("dials per round = %v, want %v", started, want)
		}
	})
}
