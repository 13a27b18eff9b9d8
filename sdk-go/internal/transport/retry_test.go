package transport

import (
	"testing"
	"time"
)

// HF-11.7: full jitter from 50 ms, doubling to 2 s.
func TestBackoff(t *testing.T) {
	for failures, want := range map[int]time.Duration{1: 50 * time.Millisecond,
		2: 100 * time.Millisecond, 5: 800 * time.Millisecond, 6: 1600 * time.Millisecond,
		7: 2 * time.Second, 100: 2 * time.Second} {
		if got := backoffCeiling(failures); got != want {
			t.Errorf("%d failures: %v", failures, got)
		}
		low, high := want, time.Duration(0)
		for range 1000 {
			d := Backoff(failures)
			low, high = min(low, d), max(high, d)
		}
		if low > want/10 || high > want || high < want*9/10 {
			t.Errorf("%d failures: between %v and %v", failures, low, high)
		}
	}
	if d := RetryDelay(1, time.Minute); d < time.Minute || d > 75*time.Second {
		t.Errorf("delay = %v, want the minute that the server requested, plus jitter", d)
	}
}
