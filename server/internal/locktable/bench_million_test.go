package locktable

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"
)

// turnover is a table whose locks come and go by chance, and have names in no order. Each has an owner of its own, as with an SDK.
type turnover struct {
	*world
	random *rand.Rand
	lease  Millis      // of each lock; 0: none
	held   [][]GrantID // by session
}

// newTurnover has so many sessions acquire so many locks.
func newTurnover(sessions, locks int, lease Millis) *turnover {
	t := &turnover{opened(sessions), rand.New(rand.NewPCG(1, 2)), lease, make([][]GrantID, sessions+1)}
	for at := 0; at < locks; {
		var commands []Command
		for ; at < locks && len(commands) < 1000; at++ {
			commands = append(commands, t.another(SessionID(at%sessions+1)))
		}
		t.applyAll(commands)
	}
	return t
}

func (t *turnover) another(s SessionID) *Acquire {
	caller, name := t.caller(s, 8), fmt.Sprintf("tenants/%d/rows/%x", t.random.IntN(100), t.random.Uint64())
	return &Acquire{Caller: caller, Owner: strconv.FormatUint(caller.Request, 36), Claims: []Claim{{name, X}}, GrantOptions: GrantOptions{Lease: t.lease}}
}

// applyAll tells the processor time of the Apply.
func (t *turnover) applyAll(commands []Command) time.Duration {
	before := cpu()
	results := t.apply(commands).Results
	used := cpu() - before
	for i, r := range results {
		if r.Outcome == Granted {
			t.held[r.Session] = append(t.held[r.Session], r.Grant.ID)
		} else if r.Outcome != Done {
			panic(fmt.Sprintf("%+v came to %+v", commands[i], r))
		}
	}
	return used
}

// replace is a worker that releases locks, and acquires another for each.
func (t *turnover) replace(commands int) float64 {
	return t.work(commands, func(batch []Command, s SessionID, i int) []Command {
		held, last := t.held[s], len(t.held[s])-1
		batch = append(batch, &Release{Caller: t.caller(s, 8), Grant: held[i]}, t.another(s))
		held[i], t.held[s] = held[last], held[:last]
		return batch
	})
}

// renew is a worker that renews leases.
func (t *turnover) renew(commands int) float64 {
	return t.work(commands, func(batch []Command, s SessionID, i int) []Command {
		return append(batch, &Renew{Caller: t.caller(s, 8), Grant: t.held[s][i]})
	})
}

// work has one session after the other add commands for a few of its locks to a batch.
func (t *turnover) work(commands int, add func(batch []Command, s SessionID, i int) []Command) float64 {
	used, n := time.Duration(0), 0
	for n < commands {
		var batch []Command
		for len(batch) < 4*batchCommands {
			s := SessionID(1 + t.random.IntN(len(t.held)-1))
			for range min(4, len(t.held[s])) {
				batch = add(batch, s, t.random.IntN(len(t.held[s])))
			}
		}
		used, n = used+t.applyAll(batch), n+len(batch)
	}
	return float64(used.Nanoseconds()) / float64(n)
}

// worn makes a table in which so many sessions hold so many locks, after as many have come and gone. Unlike in one that was just
// filled, neighbours in its memory have nothing to do with each other.
func worn(sessions, locks int) *world {
	t := newTurnover(sessions, locks, 0)
	t.replace(2 * locks)
	return t.world
}

// withMillions runs a benchmark with each kind of table in which 10,000 sessions hold a million locks.
func withMillions(b *testing.B, run func(b *testing.B, table func() *world)) {
	for _, kind := range []struct {
		name string
		make func(sessions, locks int) *world
	}{{"filled", holding}, {"worn", worn}} {
		b.Run(kind.name, func(b *testing.B) {
			run(b, func() *world {
				w := kind.make(10_000, 1_000_000)
				w.mustHold(b, 1_000_000)
				runtime.GC()
				return w
			})
		})
	}
}

// BenchmarkSnapshot shows how long a snapshot of a million locks takes, and how long Apply is kept waiting by it: for the
// longest of its parts.
func BenchmarkSnapshot(b *testing.B) {
	withMillions(b, func(b *testing.B, table func() *world) {
		w := table()
		var parts samples
		for b.Loop() {
			s := w.Snapshot()
			for more := true; more; {
				start := time.Now()
				_, more, _ = s.Hash()
				parts = append(parts, time.Since(start))
			}
			buf, size := []byte(nil), 0
			for more := true; more; {
				start := time.Now()
				buf, more, _ = s.Next(buf[:0])
				parts = append(parts, time.Since(start))
				size += len(buf)
			}
			b.ReportMetric(float64(size)/1_000_000, "B/lock")
		}
		parts.report(b)
	})
}

// BenchmarkRestore shows how long a million locks take to be read back.
func BenchmarkRestore(b *testing.B) {
	withMillions(b, func(b *testing.B, table func() *world) {
		file := table().file()
		runtime.GC()
		b.ReportAllocs()
		used := cpu()
		for b.Loop() {
			restored, err := Restore(bytes.NewReader(file))
			if err != nil {
				b.Fatal(err)
			}
			restored.mustHold(b, 1_000_000)
		}
		b.ReportMetric(float64((cpu()-used).Milliseconds())/float64(b.N), "cpu-ms/op")
	})
}

// BenchmarkMassExpiry lets all sessions end at the same time, or 100,000 leases, and shows the longest Apply on the way.
func BenchmarkMassExpiry(b *testing.B) {
	withMillions(b, func(b *testing.B, table func() *world) { expire(b, table, 2*day) })
	b.Run("leases", func(b *testing.B) { expire(b, func() *world { return leasedUntil(day/2, 100_000) }, day/2) })
}

func expire(b *testing.B, table func() *world, at Millis) {
	var times samples
	for range b.N {
		b.StopTimer()
		w := table()
		b.StartTimer()
		w.index = uint64(at)
		for more := true; more; {
			start := time.Now()
			more = w.apply(nil).Backlog
			times = append(times, time.Since(start))
		}
		w.mustHold(b, 0)
	}
	times.report(b)
}

// leasedUntil makes a table with so many leases that run out in the same instant.
func leasedUntil(end Millis, leases int) *world {
	w := opened(1000)
	for names := range slices.Chunk(rand.New(rand.NewPCG(1, 2)).Perm(leases), 1000) {
		var commands []Command
		for i, name := range names {
			commands = append(commands, &Acquire{
				Caller: Caller{Session: SessionID(i + 1)}, Owner: strconv.Itoa(name), Claims: besideHeld(name),
				GrantOptions: GrantOptions{Lease: end - Millis(w.index+1)},
			})
		}
		w.apply(commands)
	}
	return w
}

// BenchmarkCollection shows what a million locks add to each collection of garbage.
func BenchmarkCollection(b *testing.B) {
	withMillions(b, func(b *testing.B, table func() *world) {
		w := table()
		used := cpu()
		for b.Loop() {
			runtime.GC()
		}
		b.ReportMetric(float64((cpu()-used).Milliseconds())/float64(b.N), "cpu-ms/op")
		runtime.KeepAlive(w)
	})
}
