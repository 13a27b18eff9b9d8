package wallclock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStepIsDoubtedUntilItReturnsOrSettles(t *testing.T) {
	const day = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		c := New(func() time.Time { return time.Now().Add(offset) })
		for i, step := range []struct {
			wait, offset, earliest, latest time.Duration
			established                    bool
		}{
			{time.Second, 400 * day, 0, 400 * day, false},
			{8 * time.Second, 0, 0, 0, false},
			{2 * SettleTime, Tolerance, Tolerance, Tolerance, true},
			{time.Second, 0, 0, 0, true},
			{0, -day, -day, 0, true},
			{SettleTime - 1, -2 * day, -2 * day, 0, true}, // a further step restarts the wait
			{SettleTime - 1, -2 * day, -2 * day, 0, true},
			{1, -2 * day, -2 * day, -2 * day, true},
		} {
			time.Sleep(step.wait)
			offset = step.offset
			r := c.Read()
			if earliest, latest := time.Until(r.Earliest()), time.Until(r.Latest()); earliest != step.earliest || latest != step.latest ||
				(r.Err() == nil) != (earliest == latest) || r.Established != step.established {
				t.Errorf("step %d: got %v to %v, error %v and established %t, want %+v", i, earliest, latest, r.Err(), r.Established, step)
			}
		}
	})
}
