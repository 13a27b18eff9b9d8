package sim

import (
	"sync"
	"time"
)

// clock is a host's monotonic clock. Faults can change its rate or step it forward.
type clock struct {
	mu    sync.Mutex
	since time.Time     // virtual time of the last adjustment
	base  time.Duration // reading at the last adjustment
	rate  float64       // speed relative to virtual time
}

func newClock() *clock { return &clock{since: time.Now(), rate: 1} }

func (c *clock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked()
}

func (c *clock) nowLocked() time.Duration {
	return c.base + time.Duration(float64(time.Since(c.since))*c.rate)
}

// setRate changes the clock's speed. A rate of 0 stops it.
func (c *clock) setRate(rate float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base, c.since, c.rate = c.nowLocked(), time.Now(), rate
}

// jump steps the clock forward.
func (c *clock) jump(delta time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base, c.since = c.nowLocked()+delta, time.Now()
}
