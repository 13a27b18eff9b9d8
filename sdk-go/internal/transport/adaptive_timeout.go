package transport

import (
	"sync/atomic"
	"time"
)

// MaxTimeoutLevel is the maximum number of times that an attempt's timeout is doubled.
const MaxTimeoutLevel = 2

// AdaptiveTimeout lengthens timeouts while the cluster is slow, because each retry after a timeout
// adds to its load (HF-11.7). It reacts before attempts start to time out: with a base of 3s, a
// response slower than 750ms raises the timeout to 6s, and one faster than 375ms lowers it again.
// It is safe for concurrent use.
type AdaptiveTimeout struct {
	// Level is the current number of doublings, from 0 to MaxTimeoutLevel.
	Level atomic.Int32
}

// observe records the duration of an attempt that started at the given level. Concurrent attempts
// that started at the same level change it only once.
func (a *AdaptiveTimeout) observe(level int32, elapsed, timeout time.Duration) {
	switch {
	case timeout == 0:
	case elapsed > timeout/4 && level < MaxTimeoutLevel:
		a.Level.CompareAndSwap(level, level+1)
	case elapsed < timeout/16 && level > 0:
		a.Level.CompareAndSwap(level, level-1)
	}
}

// timeoutAt returns the timeout of one attempt at the given level, or 0 if there is none.
func (o CallOptions) timeoutAt(level int32) time.Duration {
	timeout := o.Timeout << level
	if o.MaxTimeout > 0 {
		timeout = min(timeout, o.MaxTimeout)
	}
	return timeout
}
