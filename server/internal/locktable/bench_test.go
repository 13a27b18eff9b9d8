package locktable

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

const (
	batchCommands = 128
	batchSets     = 64 // of names, so that they are not all in the cache
)

// pairs acquires and releases free locks, a batch of the one and a batch of the other. An operation
// of the benchmark is one of the commands.
func (w *world) pairs(b *testing.B, name func(i int) []Claim) {
	work := w.worker(b, name)
	b.ReportAllocs()
	b.ResetTimer()
	b.ReportMetric(work(b.N), "cpu-ns/op")
}

// worker applies so many commands, and tells the nanoseconds of a processor for each.
type worker func(commands int) float64

func (w *world) worker(b *testing.B, name func(i int) []Claim) worker {
	var sets [batchSets][batchCommands][]Claim
	runtime.GC()
	for i := range batchSets * batchCommands {
		sets[i/batchCommands][i%batchCommands] = name(i)
	}
	acquires, releases := make([]Acquire, batchCommands), make([]Release, batchCommands)
	commands := make([]Command, batchCommands)
	round := 0
	pair := func() {
		session := SessionID(round%w.busy + 1)
		for i := range commands {
			acquires[i] = Acquire{Caller: w.caller(session, batchCommands), Claims: sets[round%batchSets][i]}
			commands[i] = &acquires[i]
		}
		results := w.apply(commands).Results
		for i := range commands {
			if results[i].Outcome != Granted || results[i].Grant.Depth != 1 {
				b.Fatalf("an acquire came to %v", results[i])
			}
			releases[i] = Release{Caller: w.caller(session, batchCommands), Grant: results[i].Grant.ID}
			commands[i] = &releases[i]
		}
		for _, r := range w.apply(commands).Results {
			if r.Outcome != Done {
				b.Fatalf("a release came to %v", r)
			}
		}
		round++
	}
	for range w.busy { // each session keeps the answers of its last batch from now on
		pair()
	}
	return func(commands int) float64 {
		used, n := cpu(), 0
		for ; n < commands; n += 2 * batchCommands {
			pair()
		}
		return float64((cpu() - used).Nanoseconds()) / float64(n)
	}
}

// BenchmarkApplyUncontended is the acquire or release of a free lock beside others that are held.
func BenchmarkApplyUncontended(b *testing.B) {
	for _, held := range []int{1000, 100_000, 1_000_000} {
		filled := sync.OnceValue(func() *world { return holding(10_000, held) })
		b.Run(fmt.Sprintf("held=%d", held), func(b *testing.B) { filled().pairs(b, besideHeld) })
	}
}

func besideHeld(i int) []Claim { return []Claim{{freeName(i), X}} }

// freeName is one beside those that are held.
func freeName(i int) string { return fmt.Sprintf("tenants/%d/rows/free-%d", i*7919%1000, i) }

// BenchmarkApplyCluster is the acquire or release of free locks as a cluster sees it: 50 sessions with
// 128 workers each, every one with a name of its own, whose commands come mixed and are acknowledged
// a round later. Each acquire has an owner of its own, as with an SDK. Several tables take turns, since
// a node shares its caches with others.
func BenchmarkApplyCluster(b *testing.B) {
	amongOthers(b, 8, func() func(*testing.B) { return newCrew(b, 50, 128).batch })
}

// amongOthers has so many tables take turns, with a batch of operations each.
func amongOthers(b *testing.B, tables int, table func() (batch func(*testing.B))) {
	var all []func(*testing.B)
	for range tables {
		all = append(all, table())
	}
	runtime.GC()
	b.ReportAllocs()
	b.ResetTimer()
	used := cpu()
	for n := 0; n < b.N; n += batchCommands {
		all[n/batchCommands%tables](b)
	}
	b.ReportMetric(float64((cpu()-used).Nanoseconds())/float64(b.N), "cpu-ns/op")
}

// crew is workers that acquire and release, each a name of its own.
type crew struct {
	*world
	names []string
	held  []GrantID // by worker
	next  int       // of the workers in turn
	step  int
}

func newCrew(b *testing.B, sessions, each int) *crew {
	c := &crew{world: opened(sessions), held: make([]GrantID, sessions*each), step: 2}
	for i := range c.held {
		c.names = append(c.names, fmt.Sprintf("bench-2q7ahs4k/%d-%d", i%sessions, i/sessions))
	}
	for range len(c.held) / batchCommands / c.step { // half of them hold their locks
		c.batch(b)
	}
	c.next, c.step = 0, 1
	return c
}

// batch applies the commands of the next workers, of which a few come from the same session.
func (c *crew) batch(b *testing.B) {
	const run = 4
	sessions := len(c.requests) - 1
	acquires, releases := make([]Acquire, batchCommands), make([]Release, batchCommands)
	claims, commands := make([]Claim, batchCommands), make([]Command, batchCommands)
	var workers [batchCommands]int
	for i := range commands {
		client := c.next / run % sessions
		worker := (c.next/(run*sessions)*run+c.next%run)*sessions + client
		c.next = (c.next + c.step) % len(c.held)
		caller := c.caller(SessionID(client+1), 127)
		workers[i] = worker
		if id := c.held[worker]; id != 0 {
			releases[i] = Release{Caller: caller, Grant: id}
			commands[i] = &releases[i]
			continue
		}
		claims[i] = Claim{c.names[worker], X}
		owner := strconv.FormatUint(caller.Request, 36)
		acquires[i] = Acquire{Caller: caller, Owner: owner, Claims: claims[i : i+1], WaitLimit: day}
		commands[i] = &acquires[i]
	}
	for i, r := range c.apply(commands).Results {
		want := Granted
		if c.held[workers[i]] != 0 {
			want = Done
		}
		if r.Outcome != want {
			b.Fatalf("a command of worker %d came to %v", workers[i], r)
		}
		if c.held[workers[i]] = r.Grant.ID; want == Done {
			c.held[workers[i]] = 0
		}
	}
}

// queue makes sessions wait for names that the last of them holds.
func (w *world) queue(waiters int, name func(i int) string) {
	var commands []Command
	for i := range waiters {
		commands = append(commands, &Acquire{
			Caller: w.caller(SessionID(len(w.requests)-1), 0), Claims: []Claim{{name(i), X}},
		})
	}
	for i := range waiters {
		commands = append(commands, &Acquire{
			Caller: w.caller(SessionID(len(w.requests)-2-i), 0), Claims: []Claim{{name(i), X}}, WaitLimit: day,
		})
	}
	for len(commands) > 0 {
		n := min(len(commands), 1000)
		w.apply(commands[:n])
		commands = commands[n:]
	}
}

// samples are times of single calls of Apply.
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

// BenchmarkMemory shows what a held lock of one named and three implied claims costs, with all that
// belongs to it: its name, its answer while that is not acknowledged, and, with owners, an owner of
// its own.
func BenchmarkMemory(b *testing.B) {
	const held = 1_000_000
	for _, shape := range []struct {
		name            string
		answers, owners bool
	}{{"plain", false, false}, {"answers", true, false}, {"answers+owners", true, true}} {
		b.Run(shape.name, func(b *testing.B) {
			for range b.N {
				runtime.GC()
				before := heap()
				w := opened(10_000)
				var commands []Command
				for at := 0; at < held; {
					commands = commands[:0]
					for ; at < held && len(commands) < 1000; at++ {
						a := &Acquire{
							Caller: Caller{Session: SessionID(at%10_000 + 1)},
							Claims: []Claim{{fmt.Sprintf("tenants/%d/rows/%d", at%1000, at), X}},
						}
						if shape.answers {
							a.Caller = w.caller(a.Session, 1000)
						}
						if shape.owners {
							a.Owner = fmt.Sprint(at)
						}
						commands = append(commands, a)
					}
					w.apply(commands)
				}
				commands = nil
				start := time.Now()
				runtime.GC()
				b.ReportMetric(float64(time.Since(start).Microseconds())/1000, "gc-ms")
				used := float64(heap() - before)
				b.ReportMetric(used/held, "B/lock")
				b.ReportMetric(used/(4*held), "B/claim")
				runtime.KeepAlive(w)
			}
		})
	}
}

// BenchmarkApplyQueues is the hand-off as a cluster sees it: 10,000 workers of 50 sessions take turns at 1,000 locks,
// each acquire with an owner of its own.
func BenchmarkApplyQueues(b *testing.B) {
	amongOthers(b, 4, func() func(*testing.B) { return newQueues(50, 1000, 10).handOff })
}

// queues is workers that release a lock when they have got it, and queue for it again.
type queues struct {
	*world
	holders []Event // their grants, the oldest first
}

func newQueues(sessions, locks, each int) *queues {
	q := &queues{world: opened(sessions)}
	for turn := range each {
		var commands []Command
		for i := range locks {
			commands = append(commands, q.ask(SessionID((i+turn*7)%sessions+1), fmt.Sprintf("bench-2q7ahs4k/hot-%d", i)))
		}
		q.note(q.apply(commands))
	}
	return q
}

func (q *queues) ask(s SessionID, name string) *Acquire {
	caller := q.caller(s, 400)
	return &Acquire{Caller: caller, Owner: strconv.FormatUint(caller.Request, 36), Claims: []Claim{{name, X}}, WaitLimit: day}
}

func (q *queues) note(effects Effects) {
	for _, e := range effects.Events {
		if e.Kind == EventGranted || e.Outcome == Granted {
			q.holders = append(q.holders, e)
		}
	}
}

// handOff applies the releases of as many holders as a batch has, and their next acquires.
func (q *queues) handOff(b *testing.B) {
	going, held := q.holders[:batchCommands], len(q.holders)
	slices.SortFunc(going, func(a, b Event) int { return int(a.Session) - int(b.Session) })
	commands := make([]Command, 0, 2*batchCommands)
	for _, e := range going {
		commands = append(commands, &Release{Caller: q.caller(e.Session, 400), Grant: e.Grant.ID}, q.ask(e.Session, e.Claims[0].Name))
	}
	q.holders = q.holders[batchCommands:]
	if q.note(q.apply(commands)); len(q.holders) != held {
		b.Fatalf("%d of %d locks are held", len(q.holders), held)
	}
}
