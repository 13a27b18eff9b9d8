package datadir

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Watchdog detects hanging disk writes. Heartbeats do not touch the disk, so without it a leader
// with a hanging disk would stay leader forever while committing nothing.
//
// A Watchdog is safe for concurrent use. OnSlow and OnStuck run on their own goroutines.
type Watchdog struct {
	SlowAfter, StuckAfter time.Duration
	OnSlow                func()              // called when a write has taken SlowAfter
	OnStuck               func(error)         // called when a write has taken StuckAfter
	OnDone                func(time.Duration) // called with the duration of every write; may be nil

	slowWrites atomic.Int64 // running writes that have exceeded SlowAfter
}

// Stalled reports whether a running write has exceeded SlowAfter.
func (w *Watchdog) Stalled() bool { return w.slowWrites.Load() > 0 }

// Watch runs write and times it. The second timer starts only when the first fires, so that a
// suspended process gets time to finish the write after it resumes.
func (w *Watchdog) Watch(op string, write func() error) error {
	var claimed, done atomic.Bool
	start := time.Now()
	slow := time.AfterFunc(w.SlowAfter, func() {
		if !claimed.CompareAndSwap(false, true) {
			return
		}
		w.slowWrites.Add(1)
		time.AfterFunc(w.StuckAfter-w.SlowAfter, func() {
			if !done.Load() {
				w.OnStuck(fmt.Errorf("disk is stuck: %s did not finish within %v", op, w.StuckAfter))
			}
		})
		w.OnSlow()
	})
	defer func() {
		done.Store(true)
		slow.Stop()
		if w.OnDone != nil {
			w.OnDone(time.Since(start))
		}
		if !claimed.CompareAndSwap(false, true) {
			w.slowWrites.Add(-1)
		}
	}()
	return write()
}
