package locktable

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// BenchmarkApplyHandOff is a hot lock: all sessions queue for it, each release grants the next, and
// who has released queues again behind the others.
func BenchmarkApplyHandOff(b *testing.B) {
	for _, waiters := range []int{2, 64, 1000, 10_000} {
		b.Run(fmt.Sprintf("waiters=%d", waiters), func(b *testing.B) { opened(waiters).handOff(b, waiters) })
	}
	b.Run("waited-for=10000", func(b *testing.B) { // so that each wait may close a cycle
		const waiters = 10_000
		w := opened(waiters)
		for s := SessionID(1); s <= waiters; s++ {
			w.do(b, w.wants(s, "", fmt.Sprint("own-", s)), Granted)
			w.do(b, w.wants(s, "other", fmt.Sprint("own-", s)), Queued)
		}
		w.handOff(b, waiters)
	})
}

func (w *world) handOff(b *testing.B, waiters int) {
	ask := func(s SessionID) *Acquire {
		return &Acquire{Caller: w.caller(s, 2), Claims: []Claim{{"hot", X}}, WaitLimit: day}
	}
	var commands []Command
	for s := range waiters {
		commands = append(commands, ask(SessionID(s+1)))
	}
	at := w.apply(commands).Results[0].Grant
	holder := SessionID(1)
	var times samples
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		commands = append(commands[:0], &Release{Caller: w.caller(holder, 2), Grant: at.ID}, ask(holder))
		start := time.Now()
		effects := w.apply(commands)
		times = append(times, time.Since(start))
		for _, e := range effects.Events {
			if e.Kind == EventOutcome && e.Outcome == Granted {
				at, holder = e.Grant, e.Session
			}
		}
	}
	times.report(b)
}

// BenchmarkApplyStorm is a storm of deadlocks: of 1,000 owners that wait in queues some, 2 to 32 of
// them, hold a lock each and then ask for that of the next, the last for that of the first. Its
// victim gives way, and all release. An operation is the Apply of one request that waits; with
// search=false other owners ask, for whom nobody waits, so that no cycle is looked for.
func BenchmarkApplyStorm(b *testing.B) {
	for _, search := range []bool{false, true} {
		b.Run(fmt.Sprintf("search=%v", search), func(b *testing.B) {
			const owners = 1000
			w := opened(owners + 1)
			w.queue(owners, func(i int) string { return fmt.Sprintf("queues/%d", i%50) })
			var times samples
			b.ResetTimer()
			for round := 0; len(times) < b.N; round++ {
				w.ring(round*37%(owners-32), 2+round%31, search, &times)
			}
			times.report(b)
		})
	}
}

// ring makes sessions from one on wait for each other's locks.
func (w *world) ring(from, length int, closed bool, times *samples) {
	name := func(i int) []Claim { return []Claim{{fmt.Sprintf("ring/%d", from+i%length), X}} }
	session := func(i int) SessionID { return SessionID(len(w.requests) - 2 - from - i) }
	var commands []Command
	for i := range length {
		commands = append(commands, &Acquire{Caller: w.caller(session(i), 0), Claims: name(i)})
	}
	held := slices.Clone(w.apply(commands).Results)
	for i := range length {
		ask := &Acquire{Caller: w.caller(session(i), 0), Claims: name(i + 1), WaitLimit: day}
		if !closed {
			ask.Owner = "other"
		}
		start := time.Now()
		w.apply([]Command{ask})
		*times = append(*times, time.Since(start))
	}
	for i := length - 1; i >= 0; i-- { // each lets the one before it through
		effects := w.apply([]Command{&Release{Caller: w.caller(session(i), 0), Grant: held[i].Grant.ID}})
		for _, e := range effects.Events {
			if e.Kind == EventOutcome && e.Outcome == Granted {
				w.apply([]Command{&Release{Caller: w.caller(e.Session, 0), Grant: e.Grant.ID}})
			}
		}
	}
}
