package locktable_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// turnover is a workload that acquires and releases randomly named locks. Like the SDKs, it uses a
// new owner for each acquire.
type turnover struct {
	*tabletest.Fixture
	rng   *rand.Rand
	lease lockcmd.Millis      // 0 for no lease
	held  [][]lockcmd.GrantID // by session
}

// newTurnover distributes the given number of locks over the sessions.
func newTurnover(sessions, locks int, lease lockcmd.Millis) *turnover {
	t := &turnover{tabletest.NewFixture(sessions), rand.New(rand.NewPCG(1, 2)), lease, make([][]lockcmd.GrantID, sessions+1)}
	for at := 0; at < locks; {
		var commands []lockcmd.Command
		for ; at < locks && len(commands) < 1000; at++ {
			commands = append(commands, t.randomAcquire(lockcmd.SessionID(at%sessions+1)))
		}
		t.applyAll(commands)
	}
	return t
}

func (t *turnover) randomAcquire(s lockcmd.SessionID) *lockcmd.Acquire {
	caller, name := t.Caller(s, 8), fmt.Sprintf("tenants/%d/rows/%x", t.rng.IntN(100), t.rng.Uint64())
	return &lockcmd.Acquire{
		Caller: caller, Owner: strconv.FormatUint(caller.Request, 36), Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}},
		GrantOptions: lockcmd.GrantOptions{Lease: t.lease},
	}
}

// applyAll applies a batch that must succeed and returns its CPU time.
func (t *turnover) applyAll(commands []lockcmd.Command) time.Duration {
	before := tabletest.CpuTime()
	results := t.Send(commands).Results
	used := tabletest.CpuTime() - before
	for i, r := range results {
		if r.Outcome == lockcmd.Granted {
			t.held[r.Session] = append(t.held[r.Session], r.Grant.ID)
		} else if r.Outcome != lockcmd.Done {
			panic(fmt.Sprintf("%+v returned %+v", commands[i], r))
		}
	}
	return used
}

// replace is a worker that releases random locks and acquires new ones.
func (t *turnover) replace(commands int) float64 {
	return t.work(commands, func(batch []lockcmd.Command, s lockcmd.SessionID, i int) []lockcmd.Command {
		held, last := t.held[s], len(t.held[s])-1
		batch = append(batch, &lockcmd.Release{Caller: t.Caller(s, 8), Grant: held[i]}, t.randomAcquire(s))
		held[i], t.held[s] = held[last], held[:last]
		return batch
	})
}

// renew is a worker that renews leases.
func (t *turnover) renew(commands int) float64 {
	return t.work(commands, func(batch []lockcmd.Command, s lockcmd.SessionID, i int) []lockcmd.Command {
		return append(batch, &lockcmd.Renew{Caller: t.Caller(s, 8), Grant: t.held[s][i]})
	})
}

// work applies batches in which random sessions each operate on up to four of their locks.
func (t *turnover) work(commands int, add func(batch []lockcmd.Command, s lockcmd.SessionID, i int) []lockcmd.Command) float64 {
	used, n := time.Duration(0), 0
	for n < commands {
		var batch []lockcmd.Command
		for len(batch) < 4*batchCommands {
			s := lockcmd.SessionID(1 + t.rng.IntN(len(t.held)-1))
			for range min(4, len(t.held[s])) {
				batch = add(batch, s, t.rng.IntN(len(t.held[s])))
			}
		}
		used, n = used+t.applyAll(batch), n+len(batch)
	}
	return float64(used.Nanoseconds()) / float64(n)
}

// newFragmentedFixture fills a table and then replaces locks at random, which destroys the memory
// locality of a freshly filled table.
func newFragmentedFixture(sessions, locks int) *tabletest.Fixture {
	t := newTurnover(sessions, locks, 0)
	t.replace(2 * locks)
	return t.Fixture
}

// withMillionLocks runs a benchmark on a fresh and on a fragmented table, each with 10,000 sessions
// and a million locks.
func withMillionLocks(b *testing.B, run func(b *testing.B, table func() *tabletest.Fixture)) {
	for _, kind := range []struct {
		name string
		make func(sessions, locks int) *tabletest.Fixture
	}{{"filled", tabletest.NewFixtureWithLocks}, {"fragmented", newFragmentedFixture}} {
		b.Run(kind.name, func(b *testing.B) {
			run(b, func() *tabletest.Fixture {
				f := kind.make(10_000, 1_000_000)
				tabletest.MustHold(f.Table, b, 1_000_000)
				runtime.GC()
				return f
			})
		})
	}
}

// BenchmarkSnapshot measures a snapshot of a million locks. The percentiles are per chunk, which is
// how long Apply is blocked.
func BenchmarkSnapshot(b *testing.B) {
	withMillionLocks(b, func(b *testing.B, table func() *tabletest.Fixture) {
		f := table()
		var parts samples
		for b.Loop() {
			s := f.Snapshot()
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

// BenchmarkRestore measures restoring a million locks.
func BenchmarkRestore(b *testing.B) {
	withMillionLocks(b, func(b *testing.B, table func() *tabletest.Fixture) {
		data := tabletest.SnapshotBytes(table().Table)
		runtime.GC()
		b.ReportAllocs()
		used := tabletest.CpuTime()
		for b.Loop() {
			restored, err := locktable.Restore(bytes.NewReader(data))
			if err != nil {
				b.Fatal(err)
			}
			tabletest.MustHold(restored, b, 1_000_000)
		}
		b.ReportMetric(float64((tabletest.CpuTime()-used).Milliseconds())/float64(b.N), "cpu-ms/op")
	})
}

// BenchmarkMassExpiry measures Apply latency while all sessions, or 100,000 leases, expire
// simultaneously.
func BenchmarkMassExpiry(b *testing.B) {
	withMillionLocks(b, func(b *testing.B, table func() *tabletest.Fixture) { expire(b, table, 2*tabletest.Day) })
	b.Run("leases", func(b *testing.B) {
		expire(b, func() *tabletest.Fixture { return newFixtureWithLeases(tabletest.Day/2, 100_000) }, tabletest.Day/2)
	})
}

func expire(b *testing.B, table func() *tabletest.Fixture, at lockcmd.Millis) {
	var times samples
	for range b.N {
		b.StopTimer()
		f := table()
		b.StartTimer()
		f.LastIndex = uint64(at)
		for more := true; more; {
			start := time.Now()
			more = f.Send(nil).Backlog
			times = append(times, time.Since(start))
		}
		tabletest.MustHold(f.Table, b, 0)
	}
	times.report(b)
}

// newFixtureWithLeases returns a fixture whose leases all expire at end.
func newFixtureWithLeases(end lockcmd.Millis, leases int) *tabletest.Fixture {
	f := tabletest.NewFixture(1000)
	for names := range slices.Chunk(rand.New(rand.NewPCG(1, 2)).Perm(leases), 1000) {
		var commands []lockcmd.Command
		for i, name := range names {
			commands = append(commands, &lockcmd.Acquire{
				Caller: lockcmd.Caller{Session: lockcmd.SessionID(i + 1)}, Owner: strconv.Itoa(name), Claims: freeClaims(name),
				GrantOptions: lockcmd.GrantOptions{Lease: end - lockcmd.Millis(f.LastIndex+1)},
			})
		}
		f.Send(commands)
	}
	return f
}

// BenchmarkCollection measures one garbage collection with a million locks.
func BenchmarkCollection(b *testing.B) {
	withMillionLocks(b, func(b *testing.B, table func() *tabletest.Fixture) {
		f := table()
		used := tabletest.CpuTime()
		for b.Loop() {
			runtime.GC()
		}
		b.ReportMetric(float64((tabletest.CpuTime()-used).Milliseconds())/float64(b.N), "cpu-ms/op")
		runtime.KeepAlive(f)
	})
}
