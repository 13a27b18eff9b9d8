package load

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Ten workers at 10 ms per step complete 1,000 steps per second. The eleventh always fails and must
// not be counted.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errInjected := errors.New("broken")
		r := Run(t.Context(), 11, time.Second, time.Second, func(_ context.Context, worker int) (time.Duration, error) {
			if worker == 10 {
				return 0, errInjected
			}
			time.Sleep(10 * time.Millisecond)
			return 3 * time.Millisecond, nil
		})
		if r.Completed < 950 || r.Completed > 1000 || r.P50.Round(time.Millisecond) != 3*time.Millisecond {
			t.Errorf("got %d steps and P50 %v, want about 1000 and 3ms", r.Completed, r.P50)
		}
		if slow := Run(t.Context(), 1000, time.Second, time.Second, func(context.Context, int) (time.Duration, error) {
			time.Sleep(700 * time.Millisecond)
			return 0, nil
		}); slow.Completed != 1000 { // Each worker's second step starts in the warm-up but counts.
			t.Errorf("got %d steps, want 1000", slow.Completed)
		}
		if r.Failed == 0 || !errors.Is(r.Err, errInjected) {
			t.Errorf("%d failed, %v", r.Failed, r.Err)
		}
	})
}
