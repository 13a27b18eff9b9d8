package clock

import (
	"testing"
	"time"
)

func TestSystemClockRuns(t *testing.T) {
	a := System.Now()
	b := System.Now()
	if a <= 0 || b < a {
		t.Fatal(a, b)
	}
}

// HF-11.2: where no clock runs during suspend, a wall clock that ran more than 1 s ahead of the
// monotonic one means lost.
func TestFallbackClock(t *testing.T) {
	mono, wall := time.Hour, time.Unix(1_000_000, 0)
	c := newFallbackClock(func() time.Duration { return mono }, func() time.Time { return wall })
	run := func(m, w time.Duration) time.Duration {
		before := c.Now()
		mono += m
		wall = wall.Add(w)
		return c.Now() - before
	}
	for _, s := range []struct {
		m, w, want time.Duration
		name       string
	}{
		{time.Minute, time.Minute, time.Minute, "both run"},
		{time.Minute, time.Minute + 900*time.Millisecond, time.Minute, "the wall clock runs ahead a little"},
		{0, 200 * time.Millisecond, suspendJump, "and a little more"},
		{time.Minute, time.Minute, time.Minute, "both run again"},
		{time.Second, -time.Hour, time.Second, "the wall clock is set back"},
		{time.Second, time.Second + 500*time.Millisecond, time.Second, "which is forgotten"},
		{time.Second, 8 * time.Hour, suspendJump + time.Second, "the machine slept"},
	} {
		if got := run(s.m, s.w); got != s.want {
			t.Errorf("%s: %v, want %v", s.name, got, s.want)
		}
	}
}

// HF-11.2: corrections of a wall clock add up, and are no suspend.
func TestFallbackClockIgnoresDrift(t *testing.T) {
	mono, wall := time.Hour, time.Unix(1_000_000, 0)
	c := newFallbackClock(func() time.Duration { return mono }, func() time.Time { return wall })
	start := c.Now()
	for range 24 * 60 * 30 {
		mono += time.Minute + time.Second
		wall = wall.Add(time.Minute + time.Second + 10*time.Millisecond)
		c.Now()
	}
	if got := c.Now() - start; got >= suspendJump {
		t.Errorf("the clock has leapt: %v", got)
	}
}
