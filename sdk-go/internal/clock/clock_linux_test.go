package clock

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// HF-11.2. The test simulates a suspend by making the cached offsets an hour too small.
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
		t.Errorf("Now() = %v, CLOCK_BOOTTIME = %v", got, kernel)
	}
}
