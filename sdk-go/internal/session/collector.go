package session

import "sync"

// Collector takes the place of the garbage collector in tests. The zero value is ready to use, and is
// safe for concurrent use.
type Collector struct {
	mu      sync.Mutex // locked after Session.mu
	watched map[*Reference]abandonedHandle
	dropped map[*Reference]bool // hits that the session refers to until their grant is confirmed
}

// Collect reports r as collected, unless it has been released. The runtime would also spare a handle whose
// loss is observed, but Collect does not.
func (c *Collector) Collect(r *Reference) {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.released {
		return
	}
	if a, ok := c.watched[r]; ok {
		delete(c.watched, r)
		a.report()
		return
	}
	if c.dropped == nil {
		c.dropped = map[*Reference]bool{}
	}
	c.dropped[r] = true
}

func (c *Collector) watch(r *Reference, a abandonedHandle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dropped[r] {
		a.report()
		return
	}
	if c.watched == nil {
		c.watched = map[*Reference]abandonedHandle{}
	}
	c.watched[r] = a
}
