// Package clock provides a monotonic clock that accounts for system suspend. Go's monotonic clock
// may stop while the machine is suspended, but a lease on the server keeps running (HF-11.2).
package clock

import (
	"context"
	"sync"
	"time"
)

// Clock reports the time elapsed since an arbitrary fixed instant, including time spent suspended.
// Implementations are safe for concurrent use.
type Clock interface{ Now() time.Duration }

// suspendJump is how far fallbackClock jumps after a suspend. It exceeds every TTL, lease and
// maximum hold time.
const suspendJump = 31 * 24 * time.Hour

// maxDrift is an upper bound on what NTP slewing adds to the wall clock in a minute.
const maxDrift = 100 * time.Millisecond

// fallbackClock is for systems without CLOCK_BOOTTIME. It follows the monotonic clock. If the wall
// clock gains more than a second on it, the machine may have been suspended for an unknown time, so
// the clock jumps past every deadline and all locks are lost.
type fallbackClock struct {
	monotonic func() time.Duration
	wall      func() time.Time

	mu       sync.Mutex
	jumped   time.Duration
	lastMono time.Duration
	lastWall time.Time
}

func newFallbackClock(monotonic func() time.Duration, wall func() time.Time) *fallbackClock {
	return &fallbackClock{monotonic: monotonic, wall: wall, lastMono: monotonic(), lastWall: wall()}
}

func (c *fallbackClock) Now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	mono, wall := c.monotonic(), c.wall()
	ahead := wall.Sub(c.lastWall) - (mono - c.lastMono)
	switch {
	case ahead > time.Second:
		c.jumped += suspendJump
		c.lastMono, c.lastWall = mono, wall
	case ahead < 0, // the wall clock was set back or runs slow
		ahead < maxDrift && mono-c.lastMono > time.Minute: // do not let drift accumulate
		c.lastMono, c.lastWall = mono, wall
	}
	return mono + c.jumped
}

// Sleep waits for d and returns true, or returns false as soon as ctx is done. It uses a runtime timer,
// which does not advance during suspend.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
