package parallel

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallsOverlapAndResultsKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, pauses := time.Now(), []time.Duration{3 * time.Second, time.Second, 2 * time.Second}
		got := Map(pauses, func(d time.Duration) time.Duration {
			time.Sleep(d)
			return time.Since(start)
		})
		if !slices.Equal(got, pauses) {
			t.Errorf("Map returned %v, want %v", got, pauses)
		}
		start = time.Now()
		Each(pauses, time.Sleep)
		if took := time.Since(start); took != pauses[0] {
			t.Errorf("Each took %v, want %v", took, pauses[0])
		}
	})
}
