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

// HF-11.2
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
		{time.Minute, time.Minute, time.Minute, "both clocks advance"},
		{time.Minute, time.Minute + 900*time.Millisecond, time.Minute, "wall clock gains less than 1s"},
		{0, 200 * time.Millisecond, suspendJump, "accumulated gain exceeds 1s"},
		{time.Minute, time.Minute, time.Minute, "both clocks advance after the jump"},
		{time.Second, -time.Hour, time.Second, "the wall clock is set back"},
		{time.Second, time.Second + 500*time.Millisecond, time.Second, "gain is measured from the new wall time"},
		{time.Second, 8 * time.Hour, suspendJump + time.Second, "suspend"},
	} {
		if got := run(s.m, s.w); got != s.want {
			t.Errorf("%s: %v, want %v", s.name, got, s.want)
		}
	}
}

// HF-11.2: accumulated NTP corrections must not be mistaken for a suspend.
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
		t.Errorf("the clock jumped by %v", got)
	}
}
