package cache

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// HF-32.13
func TestCoolingPeriodDoublesUpToItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cooling
		key := Key{name: "a"}
		for _, ms := range []int{100, 200, 400, 800, 1600, 3200, 6400, 12800, 25600, 30000, 30000} {
			c.start(key)
			time.Sleep(time.Duration(ms)*time.Millisecond - time.Nanosecond)
			c.start(key) // ignored
			before := c.active(key)
			time.Sleep(time.Nanosecond)
			if after := c.active(key); !before || after {
				t.Fatalf("active = %t just before %d ms and %t then, want true and false", before, ms, after)
			}
		}
	})
}

// HF-32.13
func TestCoolingForgetsTheOldestKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cooling
		for i := range maxCoolingKeys + 1 {
			c.start(Key{name: strconv.Itoa(i)})
		}
		if len(c.byKey) != maxCoolingKeys || c.active(Key{name: "0"}) || !c.active(Key{name: "1"}) {
			t.Errorf("%d keys are remembered, want all %d after the first", len(c.byKey), maxCoolingKeys)
		}
	})
}
