package directory

import (
	"sync"
	"time"
)

// maxPause is the shortest time in which a cluster that does not run can be declared lost and be taken over.
const maxPause = callTimeout + time.Second

// Continuity is a node's knowledge that its cluster has been in service ever since it was
// confirmed (HF-31.16, HF-31.17). It is never stored, because a disk cannot show how long it has been out of use.
// The zero value is unconfirmed, and is safe for concurrent use.
type Continuity struct {
	mu          sync.Mutex
	confirmedAt time.Time // when it was last known to hold
	brokenAt    time.Time
}

// Confirmed implements Confirmation.
func (c *Continuity) Confirmed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.holds()
}

func (c *Continuity) holds() bool {
	return c.confirmedAt.After(c.brokenAt) && time.Since(c.confirmedAt) < maxPause
}

// Confirm implements Confirmation.
func (c *Continuity) Confirm() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmedAt = time.Now()
}

// Observe keeps the confirmation while the node runs and its cluster has a quorum. It must be called several times
// a second. vouchedAt is when another voter last reported that it was confirmed.
func (c *Continuity) Observe(hasQuorum bool, vouchedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !hasQuorum:
		c.brokenAt = time.Now()
	case c.holds():
		c.confirmedAt = time.Now()
	case vouchedAt.After(c.confirmedAt):
		c.confirmedAt = vouchedAt
	}
}
