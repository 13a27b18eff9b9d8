package loadgen

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// DeadlockReport holds the results of the Deadlock scenario.
type DeadlockReport struct {
	Cycles    int64         `json:"cycles"`
	Victims   int64         `json:"victims"`
	PerSecond float64       `json:"cycles_per_second"`
	Resolve   *Latency      `json:"resolve"` // from the start of the last wait until the victim's error
	ByLength  []CycleLength `json:"by_length"`
}

// CycleLength counts the cycles of one length.
type CycleLength struct {
	Length  int   `json:"length"`
	Cycles  int64 `json:"cycles"`
	Victims int64 `json:"victims"`
}

// deadlockRun is the state of the Deadlock scenario.
type deadlockRun struct {
	*multiLockRun
	owned []*lockChecker // the lock that each owner acquires first

	mu       sync.Mutex
	byLength map[int]*CycleLength
	resolve  *hdrhistogram.Histogram
}

// runDeadlock repeatedly creates wait cycles. Each owner holds one lock and waits for the next
// owner's. Exactly one owner per cycle must be the victim, and all others must be granted.
func runDeadlock(ctx context.Context, c Config) (*Report, error) {
	return runMultiLock(ctx, c, nil, func(base *multiLockRun) func(*Report) {
		s := &deadlockRun{multiLockRun: base, byLength: make(map[int]*CycleLength), resolve: newHistogram(precision)}
		for owner := range c.Owners {
			s.owned = append(s.owned, s.keys.newChecker(s.keys.workerLock(owner, 0)))
		}
		var running sync.WaitGroup
		first := 0
		for _, length := range cycleLengths(c) {
			group := &ring{scenario: s, length: length, first: first}
			first += length
			running.Go(group.run)
		}
		return func(r *Report) {
			running.Wait()
			r.Deadlock = s.report()
		}
	})
}

// cycleLengths partitions the owners into cycles, rotating through the lengths from Shortest to
// Longest. A remainder smaller than Shortest is unused.
func cycleLengths(c Config) []int {
	var lengths []int
	next := c.Shortest
	for left := c.Owners; left >= c.Shortest; left -= lengths[len(lengths)-1] {
		lengths = append(lengths, min(next, left))
		next++
		if next > c.Longest {
			next = c.Shortest
		}
	}
	return lengths
}

func (s *deadlockRun) report() *DeadlockReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := &DeadlockReport{Resolve: latencyOf(s.resolve)}
	for _, length := range sortedKeys(s.byLength) {
		n := s.byLength[length]
		d.Cycles += n.Cycles
		d.Victims += n.Victims
		d.ByLength = append(d.ByLength, *n)
	}
	d.PerSecond = s.perSecond(d.Cycles)
	return d
}

// ring is a group of owners that form one cycle at a time.
type ring struct {
	scenario *deadlockRun
	length   int
	first    int // index of the ring's first owner
}

// ownerResult is the outcome of one owner's second acquire, which is part of the cycle.
type ownerResult struct {
	victim bool
	start  time.Time
	end    time.Time
	err    error // any error other than ErrDeadlockVictim
}

func (g *ring) run() {
	for g.scenario.active() {
		g.cycle()
	}
}

// cycle creates one deadlock and checks how it is resolved.
func (g *ring) cycle() {
	results := make([]ownerResult, g.length)
	var holding, done sync.WaitGroup
	holding.Add(g.length)
	for i := range g.length {
		done.Go(func() { results[i] = g.runOwner(i, &holding) })
	}
	done.Wait()
	victims := 0
	var lastWait, resolvedAt time.Time
	for _, o := range results {
		if o.err != nil {
			time.Sleep(errorBackoff)
			return // the error is already recorded, and the cycle may not have formed
		}
		if o.start.After(lastWait) {
			lastWait = o.start
		}
		if o.victim {
			victims++
			resolvedAt = o.end
		}
	}
	if victims != 1 {
		g.scenario.keys.violations.add("a cycle of %d owners had %d victims", g.length, victims)
	}
	g.scenario.recordCycle(g.length, victims, lastWait, resolvedAt)
}

func (s *deadlockRun) recordCycle(length, victims int, lastWait, resolvedAt time.Time) {
	if !s.window.contains(resolvedAt) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.byLength[length]
	if n == nil {
		n = &CycleLength{Length: length}
		s.byLength[length] = n
	}
	n.Cycles++
	n.Victims += int64(victims)
	recordDuration(s.resolve, resolvedAt.Sub(lastWait))
}

// runOwner acquires owner i's lock, waits until the whole ring holds theirs, and then acquires the
// next owner's lock.
func (g *ring) runOwner(i int, holding *sync.WaitGroup) (o ownerResult) {
	own, next := g.scenario.owned[g.first+i], g.scenario.owned[g.first+(i+1)%g.length]
	client := (g.first + i) % len(g.scenario.clients.all)
	h, err := g.acquire(g.scenario.opCtx, client, own)
	holding.Done()
	if err != nil {
		return ownerResult{err: err}
	}
	defer func() { o.err = errors.Join(o.err, g.release(client, own, h)) }()
	holding.Wait()

	ctx, cancel := h.Bind(g.scenario.opCtx)
	defer cancel()
	o.start = time.Now()
	second, err := g.acquire(ctx, client, next, holdfast.WithOwner(h.Owner()))
	o.end = time.Now()
	switch {
	case errors.Is(err, holdfast.ErrDeadlockVictim):
		o.victim = true
	case err != nil:
		o.err = err
	default:
		o.err = g.release(client, next, second)
	}
	return o
}

func (g *ring) acquire(ctx context.Context, client int, checker *lockChecker,
	opts ...holdfast.AcquireOption) (*holdfast.Handle, error) {
	h, err := g.scenario.acquire(ctx, client, checker.name, holdfast.Exclusive, opts...)
	if err == nil {
		checker.granted(h)
	}
	return h, err
}

func (g *ring) release(client int, checker *lockChecker, h *holdfast.Handle) error {
	checker.releasing(h)
	return g.scenario.release(client, h)
}
