package clock

import (
	"context"
	"sync"
	"time"
)

// clock tells time elapsed since some fixed instant, suspend included. Deadlines are judged by it.
type Clock interface{ Now() time.Duration }

// suspendJump is how far leapClock jumps when it suspects a suspend: past every session, lease and
// longest hold that there can be.
const suspendJump = 31 * 24 * time.Hour

// maxDrift is more than a wall clock that is being corrected gains in a minute.
const maxDrift = 100 * time.Millisecond

// fallbackClock is for systems without a clock that runs during suspend. It follows the monotonic clock;
// if the wall clock has run more than a second ahead of that, the machine may have slept for any
// length of time, so it leaps ahead and whatever was held counts as lost (HF-11.2).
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
	case ahead < 0, // the wall clock was set back, or runs slowly: measure from here
		ahead < maxDrift && mono-c.lastMono > time.Minute: // or quickly, which adds up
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
