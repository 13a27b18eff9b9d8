package clock

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// HF-11.2: time in which the machine was suspended counts. Afterwards the wall clock is further ahead of the
// monotonic one than it was.
func TestBootClockCountsASuspend(t *testing.T) {
	c := &bootClock{start: time.Now()}
	c.Now()
	const slept = time.Hour
	was := *c.offsets.Load()
	c.offsets.Store(&offsets{wall: was.wall - slept, boot: was.boot - slept})
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		t.Fatal(err)
	}
	if got, kernel := c.Now(), time.Duration(ts.Nano()); got < kernel-time.Millisecond || got > kernel+time.Minute {
		t.Errorf("the clock says %v, the kernel %v", got, kernel)
	}
}
