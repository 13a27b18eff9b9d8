// Package wallclock notices when the wall clock steps, by comparing it with the monotonic clock.
//
// A step is either an error or the correction of one, and a process cannot tell which. It therefore keeps
// both dates until the clock has stepped back, or has kept its new course for an hour. Callers use whichever
// date is safe for their decision, or refuse.
package wallclock

import (
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// Tolerance is the largest step, and the largest difference between two clocks, that is ignored.
	Tolerance = time.Minute
	// SettleTime is how long a clock must run without a step before it is believed.
	SettleTime = time.Hour
)

// Reading bounds the current date. Its times have no monotonic readings, and are equal unless the clock has stepped.
type Reading struct {
	Wall time.Time
	// Unstepped is what the clock would read without the step.
	Unstepped time.Time
	// Established reports that the clock had run for SettleTime before the step, which therefore is not the
	// correction that often follows a boot.
	Established bool
}

// Earliest returns the earlier date.
func (r Reading) Earliest() time.Time {
	if r.Unstepped.Before(r.Wall) {
		return r.Unstepped
	}
	return r.Wall
}

// Latest returns the later date.
func (r Reading) Latest() time.Time {
	if r.Unstepped.After(r.Wall) {
		return r.Unstepped
	}
	return r.Wall
}

// Err describes the step, or is nil if there is none.
func (r Reading) Err() error {
	if r.Wall.Equal(r.Unstepped) {
		return nil
	}
	return fmt.Errorf("this node's clock has jumped from %s to %s",
		r.Unstepped.UTC().Format(time.RFC3339), r.Wall.UTC().Format(time.RFC3339))
}

// Clock is safe for concurrent use. It dates a step by the first Read that sees it. A nil Clock never sees one.
type Clock struct {
	wall    func() time.Time
	courses atomic.Pointer[courses]
}

// courses is immutable, so that requests can read the clock without a lock.
type courses struct {
	believed course
	pending  course // since the last step; zero if the clock is on the believed course
}

// course is a run of the clock without a step.
type course struct {
	began time.Time // by the monotonic clock
	seen  time.Time // by the monotonic clock; when the clock read wall
	wall  time.Time
}

func (c course) at(now time.Time) time.Time { return c.wall.Add(now.Sub(c.seen)) }

func (c course) includes(now, wall time.Time) bool {
	return !c.began.IsZero() && wall.Sub(c.at(now)).Abs() <= Tolerance
}

func (c course) isSettled() bool { return c.seen.Sub(c.began) >= SettleTime }

// New returns a Clock that believes the current date. wall is time.Now outside tests.
func New(wall func() time.Time) *Clock {
	c, now := &Clock{wall: wall}, time.Now()
	c.courses.Store(&courses{believed: course{now, now, wall().Round(0)}})
	return c
}

// Read returns the current date.
func (c *Clock) Read() Reading {
	now := time.Now()
	if c == nil {
		return Reading{Wall: now.Round(0), Unstepped: now.Round(0)}
	}
	wall, old := c.wall().Round(0), c.courses.Load()
	next := *old
	switch {
	case old.believed.includes(now, wall):
		if old.pending.began.IsZero() && now.Sub(old.believed.seen) < time.Second {
			return Reading{Wall: wall, Unstepped: wall, Established: old.believed.isSettled()}
		}
		next = courses{believed: course{old.believed.began, now, wall}}
	case old.pending.includes(now, wall):
		next.pending = course{old.pending.began, now, wall}
		if next.pending.isSettled() {
			next = courses{believed: next.pending}
		}
	default:
		next.pending = course{now, now, wall}
	}
	c.courses.CompareAndSwap(old, new(next)) // A concurrent reading is as good.
	return Reading{Wall: wall, Unstepped: next.believed.at(now), Established: next.believed.isSettled()}
}
