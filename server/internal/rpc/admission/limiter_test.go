package admission

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Three requests queue on a budget that fits two. The first is evicted, the second gets the permit
// that is released after 1s, and the third times out.
func TestLimiterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := NewBudget((2*CallBytes + CallBytes/2) * 100 / inFlightPercent)
		limiter := NewLimiter(budget, "jobs")
		for range limiter.Capacity() {
			if err := limiter.Acquire(t.Context(), 0); err != nil {
				t.Fatal(err)
			}
		}
		var results [3]chan string
		for i := range results {
			results[i] = make(chan string, 1)
			go func(start time.Time) {
				rejection := limiter.Acquire(t.Context(), 0)
				results[i] <- fmt.Sprintln(rejection.GetMessage(), "after", time.Since(start))
			}(time.Now())
			synctest.Wait()
		}
		time.AfterFunc(time.Second, limiter.Release)
		for i, want := range []string{"oldest request dropped after 0s\n", " after 1s\n", "queued behind other jobs for 2s after 2s\n"} {
			if got := <-results[i]; !strings.HasSuffix(got, want) || i == 1 && got != want {
				t.Errorf("call %d: %q, want %q", i, got, want)
			}
		}
		if stats := budget.Stats(); stats.InFlight != 0 || stats.InFlightBytes != 0 {
			t.Errorf("budget leaked: %+v", stats)
		}
	})
}
