package sleep

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatPausesBetweenCallsUntilContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		start := time.Now()
		var got []time.Duration
		Repeat(ctx, time.Minute, func() { got = append(got, time.Since(start)) })
		got = append(got, time.Since(start))
		if want := []time.Duration{0, time.Minute, 2 * time.Minute, 150 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("the calls and the return were at %v, want %v", got, want)
		}
	})
}
