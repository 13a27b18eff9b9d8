package cache

import (
	"container/list"
	"time"
)

const (
	minCoolingPeriod = 100 * time.Millisecond
	maxCoolingPeriod = 30 * time.Second
	maxCoolingKeys   = 1024
)

// cooling remembers the keys for which caching has not paid, whose acquires are ordinary for a while (HF-32.13).
// The zero value is empty.
type cooling struct {
	byKey map[Key]*list.Element
	order list.List // of *coolingKey, by the start of their last period
}

type coolingKey struct {
	key    Key
	period time.Duration // the last one
	until  time.Time
}

// active reports whether the key is cooling off.
func (c *cooling) active(key Key) bool {
	e := c.byKey[key]
	return e != nil && time.Now().Before(e.Value.(*coolingKey).until)
}

// start begins the key's next period, unless one is running.
func (c *cooling) start(key Key) {
	if c.active(key) {
		return
	}
	period := minCoolingPeriod
	if last := c.reset(key); last != nil {
		period = min(2*last.period, maxCoolingPeriod)
	}
	if c.byKey == nil {
		c.byKey = map[Key]*list.Element{}
	}
	c.byKey[key] = c.order.PushBack(&coolingKey{key: key, period: period, until: time.Now().Add(period)})
	if len(c.byKey) > maxCoolingKeys {
		c.reset(c.order.Front().Value.(*coolingKey).key)
	}
}

// reset forgets the key, and returns what was known of it, or nil.
func (c *cooling) reset(key Key) *coolingKey {
	e := c.byKey[key]
	if e == nil {
		return nil
	}
	delete(c.byKey, key)
	return c.order.Remove(e).(*coolingKey)
}
