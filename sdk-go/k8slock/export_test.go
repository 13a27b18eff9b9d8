package k8slock

import "time"

type laterClock struct {
	now   func() time.Duration
	ahead time.Duration
}

func (c laterClock) Now() time.Duration { return c.now() + c.ahead }

// Suspend advances the lock's clock but not Go's, as a suspend of the machine does.
func (l *Lock) Suspend(d time.Duration) { l.clock = laterClock{l.clock.Now, d} }
