package locktable_test

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	batchCommands = 128
	batchSets     = 64 // distinct sets of names, so that they do not all stay cached
)

// benchPairs alternates batches of uncontended acquires and releases. One operation is one command.
func benchPairs(f *tabletest.Fixture, b *testing.B, name func(i int) []lockcmd.Claim) {
	work := workerOf(f, b, name)
	b.ReportAllocs()
	b.ResetTimer()
	b.ReportMetric(work(b.N), "cpu-ns/op")
}

// worker applies about the given number of commands and returns the CPU nanoseconds per command.
type worker func(commands int) float64

func workerOf(f *tabletest.Fixture, b *testing.B, name func(i int) []lockcmd.Claim) worker {
	var sets [batchSets][batchCommands][]lockcmd.Claim
	runtime.GC()
	for i := range batchSets * batchCommands {
		sets[i/batchCommands][i%batchCommands] = name(i)
	}
	acquires, releases := make([]lockcmd.Acquire, batchCommands), make([]lockcmd.Release, batchCommands)
	commands := make([]lockcmd.Command, batchCommands)
	round := 0
	pair := func() {
		session := lockcmd.SessionID(round%f.ActiveSessions + 1)
		for i := range commands {
			acquires[i] = lockcmd.Acquire{Caller: f.Caller(session, batchCommands), Claims: sets[round%batchSets][i]}
			commands[i] = &acquires[i]
		}
		results := f.Send(commands).Results
		for i := range commands {
			if results[i].Outcome != lockcmd.Granted || results[i].Grant.Depth != 1 {
				b.Fatalf("acquire returned %v", results[i])
			}
			releases[i] = lockcmd.Release{Caller: f.Caller(session, batchCommands), Grant: results[i].Grant.ID}
			commands[i] = &releases[i]
		}
		for _, r := range f.Send(commands).Results {
			if r.Outcome != lockcmd.Done {
				b.Fatalf("release returned %v", r)
			}
		}
		round++
	}
	for range f.ActiveSessions { // warm up the deduplication caches
		pair()
	}
	return func(commands int) float64 {
		used, n := tabletest.CpuTime(), 0
		for ; n < commands; n += 2 * batchCommands {
			pair()
		}
		return float64((tabletest.CpuTime() - used).Nanoseconds()) / float64(n)
	}
}

// BenchmarkApplyUncontended measures uncontended acquires and releases at several table sizes.
func BenchmarkApplyUncontended(b *testing.B) {
	for _, held := range []int{1000, 100_000, 1_000_000} {
		filled := sync.OnceValue(func() *tabletest.Fixture { return tabletest.NewFixtureWithLocks(10_000, held) })
		b.Run(fmt.Sprintf("held=%d", held), func(b *testing.B) { benchPairs(filled(), b, freeClaims) })
	}
}

func freeClaims(i int) []lockcmd.Claim { return []lockcmd.Claim{{Name: freeName(i), Mode: lockcmd.X}} }

// freeName returns an unused name among those of tabletest.NewFixtureWithLocks.
func freeName(i int) string { return fmt.Sprintf("tenants/%d/rows/free-%d", i*7919%1000, i) }

// BenchmarkApplyCluster imitates uncontended SDK traffic: 50 sessions with 128 workers each, mixed
// batches, delayed acknowledgements and a new owner per acquire.
func BenchmarkApplyCluster(b *testing.B) {
	benchInterleaved(b, 8, func() func(*testing.B) { return newClientLoad(b, 50, 128).batch })
}

// benchInterleaved applies batches to several tables in rotation. This imitates a real node, where
// other work evicts the table from the CPU cache between batches.
func benchInterleaved(b *testing.B, tables int, table func() (batch func(*testing.B))) {
	var all []func(*testing.B)
	for range tables {
		all = append(all, table())
	}
	runtime.GC()
	b.ReportAllocs()
	b.ResetTimer()
	used := tabletest.CpuTime()
	for n := 0; n < b.N; n += batchCommands {
		all[n/batchCommands%tables](b)
	}
	b.ReportMetric(float64((tabletest.CpuTime()-used).Nanoseconds())/float64(b.N), "cpu-ns/op")
}

// clientLoad is a set of workers that each acquire and release their own lock.
type clientLoad struct {
	*tabletest.Fixture
	names []string
	held  []lockcmd.GrantID // by worker
	next  int               // position in the rotation of workers
	step  int
}

func newClientLoad(b *testing.B, sessions, each int) *clientLoad {
	c := &clientLoad{Fixture: tabletest.NewFixture(sessions), held: make([]lockcmd.GrantID, sessions*each), step: 2}
	for i := range c.held {
		c.names = append(c.names, fmt.Sprintf("bench-2q7ahs4k/%d-%d", i%sessions, i/sessions))
	}
	for range len(c.held) / batchCommands / c.step { // start with half of the locks held
		c.batch(b)
	}
	c.next, c.step = 0, 1
	return c
}

// batch applies one command for each of the next workers, in runs of four per session.
func (c *clientLoad) batch(b *testing.B) {
	const run = 4
	sessions := len(c.Requests) - 1
	acquires, releases := make([]lockcmd.Acquire, batchCommands), make([]lockcmd.Release, batchCommands)
	claims, commands := make([]lockcmd.Claim, batchCommands), make([]lockcmd.Command, batchCommands)
	var workers [batchCommands]int
	for i := range commands {
		client := c.next / run % sessions
		worker := (c.next/(run*sessions)*run+c.next%run)*sessions + client
		c.next = (c.next + c.step) % len(c.held)
		caller := c.Caller(lockcmd.SessionID(client+1), 127)
		workers[i] = worker
		if id := c.held[worker]; id != 0 {
			releases[i] = lockcmd.Release{Caller: caller, Grant: id}
			commands[i] = &releases[i]
			continue
		}
		claims[i] = lockcmd.Claim{Name: c.names[worker], Mode: lockcmd.X}
		owner := strconv.FormatUint(caller.Request, 36)
		acquires[i] = lockcmd.Acquire{Caller: caller, Owner: owner, Claims: claims[i : i+1], WaitLimit: tabletest.Day}
		commands[i] = &acquires[i]
	}
	for i, r := range c.Send(commands).Results {
		want := lockcmd.Granted
		if c.held[workers[i]] != 0 {
			want = lockcmd.Done
		}
		if r.Outcome != want {
			b.Fatalf("worker %d: unexpected result %v", workers[i], r)
		}
		c.held[workers[i]] = r.Grant.ID
		if want == lockcmd.Done {
			c.held[workers[i]] = 0
		}
	}
}

// queue makes the last session hold the given names and queues one other session on each.
func queue(f *tabletest.Fixture, waiters int, name func(i int) string) {
	var commands []lockcmd.Command
	for i := range waiters {
		commands = append(commands, &lockcmd.Acquire{
			Caller: f.Caller(lockcmd.SessionID(len(f.Requests)-1), 0), Claims: []lockcmd.Claim{{Name: name(i), Mode: lockcmd.X}},
		})
	}
	for i := range waiters {
		commands = append(commands, &lockcmd.Acquire{
			Caller: f.Caller(lockcmd.SessionID(len(f.Requests)-2-i), 0), Claims: []lockcmd.Claim{{Name: name(i), Mode: lockcmd.X}}, WaitLimit: tabletest.Day,
		})
	}
	for len(commands) > 0 {
		n := min(len(commands), 1000)
		f.Send(commands[:n])
		commands = commands[n:]
	}
}

// samples is a list of latencies.
type samples []time.Duration

func (s samples) report(b *testing.B) {
	slices.Sort(s)
	us := func(share float64) float64 {
		return float64(s[int(share*float64(len(s)-1))].Nanoseconds()) / 1000
	}
	b.ReportMetric(us(0.5), "p50-us")
	b.ReportMetric(us(0.99), "p99-us")
	b.ReportMetric(us(1), "max-us")
}

// BenchmarkMemory measures the live heap per held lock with one named and three implied claims. The
// variants add an unacknowledged deduplication entry and a separate owner per lock.
func BenchmarkMemory(b *testing.B) {
	const held = 1_000_000
	for _, shape := range []struct {
		name          string
		dedup, owners bool
	}{{"plain", false, false}, {"dedup", true, false}, {"dedup+owners", true, true}} {
		b.Run(shape.name, func(b *testing.B) {
			for range b.N {
				runtime.GC()
				before := tabletest.HeapBytes()
				f := tabletest.NewFixture(10_000)
				var commands []lockcmd.Command
				for at := 0; at < held; {
					commands = commands[:0]
					for ; at < held && len(commands) < 1000; at++ {
						a := &lockcmd.Acquire{
							Caller: lockcmd.Caller{Session: lockcmd.SessionID(at%10_000 + 1)},
							Claims: []lockcmd.Claim{{Name: fmt.Sprintf("tenants/%d/rows/%d", at%1000, at), Mode: lockcmd.X}},
						}
						if shape.dedup {
							a.Caller = f.Caller(a.Session, 1000)
						}
						if shape.owners {
							a.Owner = fmt.Sprint(at)
						}
						commands = append(commands, a)
					}
					f.Send(commands)
				}
				commands = nil
				start := time.Now()
				runtime.GC()
				b.ReportMetric(float64(time.Since(start).Microseconds())/1000, "gc-ms")
				used := float64(tabletest.HeapBytes() - before)
				b.ReportMetric(used/held, "B/lock")
				b.ReportMetric(used/(4*held), "B/claim")
				runtime.KeepAlive(f)
			}
		})
	}
}

// BenchmarkApplyQueues imitates contended SDK traffic: 10,000 workers in 50 sessions compete for
// 1,000 locks.
func BenchmarkApplyQueues(b *testing.B) {
	benchInterleaved(b, 4, func() func(*testing.B) { return newQueueLoad(50, 1000, 10).handOff })
}

// queueLoad is a set of workers that repeatedly release a lock and queue for it again.
type queueLoad struct {
	*tabletest.Fixture
	holders []lockcmd.Event // grant events of the current holders, oldest first
}

func newQueueLoad(sessions, locks, each int) *queueLoad {
	q := &queueLoad{Fixture: tabletest.NewFixture(sessions)}
	for round := range each {
		var commands []lockcmd.Command
		for i := range locks {
			commands = append(commands, q.newAcquire(lockcmd.SessionID((i+round*7)%sessions+1), fmt.Sprintf("bench-2q7ahs4k/hot-%d", i)))
		}
		q.collectGrants(q.Send(commands))
	}
	return q
}

func (q *queueLoad) newAcquire(s lockcmd.SessionID, name string) *lockcmd.Acquire {
	caller := q.Caller(s, 400)
	return &lockcmd.Acquire{Caller: caller, Owner: strconv.FormatUint(caller.Request, 36), Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}, WaitLimit: tabletest.Day}
}

func (q *queueLoad) collectGrants(effects lockcmd.Effects) {
	for _, e := range effects.Events {
		if e.Kind == lockcmd.EventGranted || e.Outcome == lockcmd.Granted {
			q.holders = append(q.holders, e)
		}
	}
}

// handOff makes the oldest holders release their locks and queue again, in one batch.
func (q *queueLoad) handOff(b *testing.B) {
	releasing, held := q.holders[:batchCommands], len(q.holders)
	slices.SortFunc(releasing, func(a, b lockcmd.Event) int { return int(a.Session) - int(b.Session) })
	commands := make([]lockcmd.Command, 0, 2*batchCommands)
	for _, e := range releasing {
		commands = append(commands, &lockcmd.Release{Caller: q.Caller(e.Session, 400), Grant: e.Grant.ID}, q.newAcquire(e.Session, e.Claims[0].Name))
	}
	q.holders = q.holders[batchCommands:]
	q.collectGrants(q.Send(commands))
	if len(q.holders) != held {
		b.Fatalf("%d of %d locks are held", len(q.holders), held)
	}
}
