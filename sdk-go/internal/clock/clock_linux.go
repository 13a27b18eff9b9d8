package clock

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// System is CLOCK_BOOTTIME, which runs while the machine is suspended.
var System Clock = &bootClock{start: time.Now()}

// bootClock asks the kernel for CLOCK_BOOTTIME only when it may have run ahead of the monotonic clock: that is a
// system call, and Check should cost next to nothing. It does so when the machine was suspended, and the wall clock
// runs ahead too then. Setting the wall clock looks the same, so the kernel is asked.
type bootClock struct {
	start   time.Time
	offsets atomic.Pointer[offsets]
}

// offsets is by how much other clocks are ahead of the monotonic one.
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

// read gives the monotonic clock, and by how much the wall clock is ahead of it.
func (c *bootClock) read() (mono, wall time.Duration) {
	now := time.Now()
	mono = now.Sub(c.start)
	return mono, time.Duration(now.UnixNano()) - mono
}

// measureOffsets reads all clocks at the same time, as nearly as that can be.
func (c *bootClock) measureOffsets() *offsets {
	const tolerance = time.Millisecond
	for {
		var ts unix.Timespec
		mono, wall := c.read()
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
			panic("holdfast: no CLOCK_BOOTTIME: " + err.Error()) // Linux has it since 2.6.39
		}
		later, wallLater := c.read()
		if later-mono < tolerance && (wallLater-wall).Abs() < tolerance {
			return &offsets{wall: wall, boot: time.Duration(ts.Nano()) - mono}
		}
	}
}
