package wallclock

import (
	"testing"
	"time"
)

// HF-14.10
func TestClockIsDoubtedOnlyAgainstMostOthers(t *testing.T) {
	for _, c := range []struct {
		offsets []time.Duration
		doubted bool
	}{
		{nil, false},
		{[]time.Duration{Tolerance, -Tolerance}, false},
		{[]time.Duration{0, time.Hour}, false},
		{[]time.Duration{-time.Hour}, true},
		{[]time.Duration{0, time.Hour, -time.Hour}, true},
	} {
		if err := CheckOffsets(c.offsets); (err != nil) != c.doubted {
			t.Errorf("%v: got %v, want doubted = %t", c.offsets, err, c.doubted)
		}
	}
}
