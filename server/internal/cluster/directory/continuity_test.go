package directory

import (
	"testing"
	"testing/synctest"
	"time"
)

// HF-31.16
func TestContinuity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Continuity
		var vouchedAt time.Time
		step := func(what string, after time.Duration, hasQuorum, want bool) {
			t.Helper()
			time.Sleep(after)
			c.Observe(hasQuorum, vouchedAt)
			if c.Confirmed() != want {
				t.Fatalf("%s: got confirmed = %t, want %t", what, !want, want)
			}
		}
		step("start", time.Second, true, false)
		c.Confirm()
		for range 10 {
			step("running", time.Second, true, true)
		}
		vouchedAt = time.Now()
		step("lost quorum", time.Second, false, false)
		step("a report from before the loss", time.Second, true, false)
		vouchedAt = time.Now()
		step("a later report", time.Second, true, true)
		step("paused", maxPause, true, false)
		step("resumed", time.Second, true, false)
	})
}
