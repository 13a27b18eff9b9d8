package transport

import (
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/jitter"
)

const (
	// maxThrottleTime bounds the pause that a server can impose.
	maxThrottleTime = time.Minute
	// busyPeriod is how long after a pause a slow node is taken to be busy rather than frozen.
	busyPeriod = 30 * time.Second
)

// Throttle records that an overloaded cluster has asked the client to start no new work for a while
// (HF-11.18). It is safe for concurrent use.
type Throttle struct {
	mu    sync.Mutex
	until time.Time
}

// Extend makes the pause last at least d, plus up to 25% of jitter.
func (t *Throttle) Extend(d time.Duration) {
	if d <= 0 {
		return
	}
	until := time.Now().Add(withJitter(min(d, maxThrottleTime)))
	t.mu.Lock()
	defer t.mu.Unlock()
	if until.After(t.until) {
		t.until = until
	}
}

// Remaining returns the rest of the pause, or 0.
func (t *Throttle) Remaining() time.Duration { return max(t.untilEnd(), 0) }

// Busy reports whether a pause is in effect or has ended recently.
func (t *Throttle) Busy() bool { return t.untilEnd() > -busyPeriod }

func (t *Throttle) untilEnd() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.until.IsZero() {
		return -busyPeriod
	}
	return time.Until(t.until)
}

func withJitter(d time.Duration) time.Duration { return d + jitter.Below(d/4) }
