package sim

import (
	"sync"
	"time"
)

// clock is the monotonic clock of a host, which may be wrong about how time goes by.
type clock struct {
	mu    sync.Mutex
	since time.Time     // when it was set last
	shown time.Duration // what it showed then
	rate  float64       // how fast it runs
}

func newClock() *clock { return &clock{since: time.Now(), rate: 1} }

func (c *clock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.read()
}

func (c *clock) read() time.Duration {
	return c.shown + time.Duration(float64(time.Since(c.since))*c.rate)
}

// run makes it run at a rate from now on; 0 stops it.
func (c *clock) run(rate float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shown, c.since, c.rate = c.read(), time.Now(), rate
}

// jump makes it jump ahead.
func (c *clock) jump(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shown, c.since = c.read()+by, time.Now()
}
