package proc

import (
	"slices"
	"sync"
	"time"
)

// Span is a time interval.
type Span struct{ From, To time.Time }

func (s Span) overlaps(other Span) bool { return s.From.Before(other.To) && other.From.Before(s.To) }

// WatchStalls measures scheduling delay by repeatedly sleeping for 1 ms and recording late
// wake-ups. The returned function stops the measurement and returns the longest delay that overlaps
// any of the given spans. It may be called more than once.
func WatchStalls() (longest func(within ...Span) time.Duration) {
	const interval = time.Millisecond
	quit, done := make(chan struct{}), make(chan []Span, 1)
	go func() {
		var stalls []Span
		for start := time.Now(); ; start = time.Now() {
			select {
			case <-quit:
				done <- stalls
				return
			case <-time.After(interval):
				if late := (Span{start.Add(interval), time.Now()}); late.To.Sub(late.From) > interval {
					stalls = append(stalls, late)
				}
			}
		}
	}()
	stop := sync.OnceValue(func() []Span { close(quit); return <-done })
	return func(within ...Span) time.Duration { return longestWithin(stop(), within) }
}

func longestWithin(stalls, within []Span) (longest time.Duration) {
	for _, s := range stalls {
		if slices.ContainsFunc(within, s.overlaps) {
			longest = max(longest, s.To.Sub(s.From))
		}
	}
	return longest
}
