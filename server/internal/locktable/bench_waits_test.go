package locktable_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// BenchmarkApplyHandOff measures a hot lock. Each holder releases it and rejoins the end of the
// queue.
func BenchmarkApplyHandOff(b *testing.B) {
	for _, waiters := range []int{2, 64, 1000, 10_000} {
		b.Run(fmt.Sprintf("waiters=%d", waiters), func(b *testing.B) { handOff(tabletest.NewFixture(waiters), b, waiters) })
	}
	b.Run("waited-for=10000", func(b *testing.B) { // every wait triggers a deadlock search
		const waiters = 10_000
		f := tabletest.NewFixture(waiters)
		for s := lockcmd.SessionID(1); s <= waiters; s++ {
			f.MustApply(b, f.AcquireX(s, "", fmt.Sprint("own-", s)), lockcmd.Granted)
			f.MustApply(b, f.AcquireX(s, "other", fmt.Sprint("own-", s)), lockcmd.Queued)
		}
		handOff(f, b, waiters)
	})
}

func handOff(f *tabletest.Fixture, b *testing.B, waiters int) {
	acquire := func(s lockcmd.SessionID) *lockcmd.Acquire {
		return &lockcmd.Acquire{Caller: f.Caller(s, 2), Claims: []lockcmd.Claim{{Name: "hot", Mode: lockcmd.X}}, WaitLimit: tabletest.Day}
	}
	var commands []lockcmd.Command
	for s := range waiters {
		commands = append(commands, acquire(lockcmd.SessionID(s+1)))
	}
	at := f.Send(commands).Results[0].Grant
	holder := lockcmd.SessionID(1)
	var times samples
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		commands = append(commands[:0], &lockcmd.Release{Caller: f.Caller(holder, 2), Grant: at.ID}, acquire(holder))
		start := time.Now()
		effects := f.Send(commands)
		times = append(times, time.Since(start))
		for _, e := range effects.Events {
			if e.Kind == lockcmd.EventOutcome && e.Outcome == lockcmd.Granted {
				at, holder = e.Grant, e.Session
			}
		}
	}
	times.report(b)
}

// BenchmarkApplyStorm repeatedly builds deadlocks of 2 to 32 owners among 1,000 waiters. One
// operation is the Apply of one waiting request. With search=false the requests come from owners
// that hold nothing, so no search is needed.
func BenchmarkApplyStorm(b *testing.B) {
	for _, search := range []bool{false, true} {
		b.Run(fmt.Sprintf("search=%v", search), func(b *testing.B) {
			const owners = 1000
			f := tabletest.NewFixture(owners + 1)
			queue(f, owners, func(i int) string { return fmt.Sprintf("queues/%d", i%50) })
			var times samples
			b.ResetTimer()
			for round := 0; len(times) < b.N; round++ {
				ring(f, round*37%(owners-32), 2+round%31, search, &times)
			}
			times.report(b)
		})
	}
}

// ring makes each of several sessions hold one lock and wait for the next, and then releases them.
// The waits form a cycle if closed is true.
func ring(f *tabletest.Fixture, from, length int, closed bool, times *samples) {
	name := func(i int) []lockcmd.Claim {
		return []lockcmd.Claim{{Name: fmt.Sprintf("ring/%d", from+i%length), Mode: lockcmd.X}}
	}
	session := func(i int) lockcmd.SessionID { return lockcmd.SessionID(len(f.Requests) - 2 - from - i) }
	var commands []lockcmd.Command
	for i := range length {
		commands = append(commands, &lockcmd.Acquire{Caller: f.Caller(session(i), 0), Claims: name(i)})
	}
	held := slices.Clone(f.Send(commands).Results)
	for i := range length {
		acquire := &lockcmd.Acquire{Caller: f.Caller(session(i), 0), Claims: name(i + 1), WaitLimit: tabletest.Day}
		if !closed {
			acquire.Owner = "other"
		}
		start := time.Now()
		f.Send([]lockcmd.Command{acquire})
		*times = append(*times, time.Since(start))
	}
	for i := length - 1; i >= 0; i-- { // each release unblocks the previous session
		effects := f.Send([]lockcmd.Command{&lockcmd.Release{Caller: f.Caller(session(i), 0), Grant: held[i].Grant.ID}})
		for _, e := range effects.Events {
			if e.Kind == lockcmd.EventOutcome && e.Outcome == lockcmd.Granted {
				f.Send([]lockcmd.Command{&lockcmd.Release{Caller: f.Caller(e.Session, 0), Grant: e.Grant.ID}})
			}
		}
	}
}
