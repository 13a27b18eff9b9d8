package proposer

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	tickInterval  = 100 * time.Millisecond // max time between entries while deadlines exist
	maxStampStep  = 2 * tickInterval       // max increase from one stamp to the next
	failoverGrace = time.Second            // cluster time is frozen this long after a failover
)

// clock derives cluster time (T) from the leader's monotonic clock during one term (HF-2.8).
//
// It discards time in which clients may have been unable to renew: time before the term, the
// failover grace period, and any part of a gap between stamps beyond maxStampStep. For example, if
// the leader stamps T=5000 and is then paused for a minute, its next stamp is 5200, and the other
// 59.8s are never made up. Leases can therefore expire late, but never early.
type clock struct {
	last        time.Duration // last stamp, before truncation to milliseconds
	lastReading time.Duration // monotonic clock reading at the last stamp
	graceLeft   time.Duration // remaining grace period, consumed in capped steps
}

// reset starts a term at cluster time t, which stays frozen for the grace period.
func (c *clock) reset(now time.Duration, t lockcmd.Millis, grace time.Duration) {
	*c = clock{last: time.Duration(t) * time.Millisecond, lastReading: now, graceLeft: grace}
}

// stamp advances the clock to the monotonic reading now and returns the new cluster time.
func (c *clock) stamp(now time.Duration) lockcmd.Millis {
	step := min(max(now-c.lastReading, 0), maxStampStep)
	frozen := min(step, c.graceLeft)
	c.graceLeft -= frozen
	c.last += step - frozen
	c.lastReading = now
	return c.millis()
}

// rewind moves the clock back to t and discards the time elapsed since the last stamp.
func (c *clock) rewind(now time.Duration, t lockcmd.Millis) {
	if t < c.millis() {
		c.last = time.Duration(t) * time.Millisecond
	}
	c.lastReading = now
}

func (c *clock) millis() lockcmd.Millis { return c.last.Milliseconds() }
