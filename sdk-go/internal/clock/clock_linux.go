package clock

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// System follows CLOCK_BOOTTIME, which keeps running during suspend.
var System Clock = &bootClock{start: time.Now()}

// bootClock computes CLOCK_BOOTTIME as the monotonic clock plus a cached offset, which saves a
// system call in every Handle.Check. The offset changes only during suspend, when the wall clock
// also gains on the monotonic clock. It is therefore measured again whenever the wall clock's
// offset changes.
type bootClock struct {
	start   time.Time
	offsets atomic.Pointer[offsets]
}

// offsets holds how far the wall clock and CLOCK_BOOTTIME are ahead of the monotonic clock.
type offsets struct{ wall, boot time.Duration }

func (c *bootClock) Now() time.Duration {
	const threshold = 10 * time.Millisecond
	mono, wall := c.read()
	cached := c.offsets.Load()
	if cached == nil || (wall-cached.wall).Abs() > threshold {
		cached = c.measureOffsets()
		c.offsets.Store(cached)
	}
	return mono + cached.boot
}

// read returns the monotonic time and the wall clock's offset from it.
func (c *bootClock) read() (mono, wall time.Duration) {
	now := time.Now()
	mono = now.Sub(c.start)
	return mono, time.Duration(now.UnixNano()) - mono
}

// measureOffsets reads all three clocks, and repeats until the readings are within 1ms of each
// other.
func (c *bootClock) measureOffsets() *offsets {
	const tolerance = time.Millisecond
	for {
		var ts unix.Timespec
		mono, wall := c.read()
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
			panic("holdfast: no CLOCK_BOOTTIME: " + err.Error()) // available since Linux 2.6.39
		}
		later, wallLater := c.read()
		if later-mono < tolerance && (wallLater-wall).Abs() < tolerance {
			return &offsets{wall: wall, boot: time.Duration(ts.Nano()) - mono}
		}
	}
}
