package proposer

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

const (
	tick      = 100 * time.Millisecond // max time between entries while deadlines exist
	stampStep = 2 * tick               // max increase from one stamp to the next
	grace     = time.Second            // cluster time is frozen this long after a failover
)

// clock derives cluster time (T) from the leader's monotonic clock during one term (HF-2.8).
//
// It discards time in which clients may have been unable to renew: time before the term, the
// failover grace period, and any part of a gap between stamps beyond maxStampStep. For example, if
// the leader stamps T=5000 and is then paused for a minute, its next stamp is 5200, and the other
// 59.8s are never made up. Leases can therefore expire late, but never early.
type clock struct {
	t    time.Duration // last stamp, before truncation to milliseconds
	read time.Duration // monotonic clock reading at the last stamp
	hold time.Duration // remaining grace period, consumed in capped steps
}

// reset starts a term at cluster time t, which stays frozen for the grace period.
func (c *clock) win(now time.Duration, t locktable.Millis, hold time.Duration) {
	*c = clock{t: time.Duration(t) * time.Millisecond, read: now, hold: hold}
}

// stamp advances the clock to the monotonic reading now and returns the new cluster time.
func (c *clock) stamp(now time.Duration) locktable.Millis {
	step := min(max(now-c.read, 0), stampStep)
	held := min(step, c.hold)
	c.hold -= held
	c.t += step - held
	c.read = now
	return c.millis()
}

// rewind moves the clock back to t and discards the time elapsed since the last stamp.
func (c *clock) back(now time.Duration, t locktable.Millis) {
	if t < c.millis() {
		c.t = time.Duration(t) * time.Millisecond
	}
	c.read = now
}

func (c *clock) millis() locktable.Millis { return c.t.Milliseconds() }
