package transport

import (
	"testing"
	"time"
)

// HF-11.7
func TestTimeoutGrowsBeforeAttemptsTimeOut(t *testing.T) {
	var timeouts AdaptiveTimeout
	opts := CallOptions{Timeout: 3 * time.Second}
	for _, step := range []struct{ elapsedMS, wantMS int64 }{
		{750, 3000}, {751, 6000}, {1500, 6000}, {1501, 12_000}, {750, 12_000}, {749, 6000}, {374, 3000},
	} {
		level := timeouts.Level.Load()
		for range 3 { // concurrent attempts count once
			timeouts.observe(level, time.Duration(step.elapsedMS)*time.Millisecond, opts.timeoutAt(level))
		}
		if got := opts.timeoutAt(timeouts.Level.Load()).Milliseconds(); got != step.wantMS {
			t.Errorf("after an attempt of %dms: timeout = %dms, want %dms", step.elapsedMS, got, step.wantMS)
		}
	}
}

func TestMaxTimeoutCapsScaling(t *testing.T) {
	opts := CallOptions{Timeout: 3 * time.Second, MaxTimeout: 5 * time.Second}
	for level, want := range []time.Duration{3 * time.Second, 5 * time.Second, 5 * time.Second} {
		if got := opts.timeoutAt(int32(level)); got != want {
			t.Errorf("level %d: timeout = %v, want %v", level, got, want)
		}
	}
	if got := (CallOptions{}).timeoutAt(MaxTimeoutLevel); got != 0 {
		t.Errorf("a call without a timeout was given %v", got)
	}
}
