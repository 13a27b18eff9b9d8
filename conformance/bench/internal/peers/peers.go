// Package peers runs the same lock workload against Holdfast, etcd, ZooKeeper and Redis.
//
// A run first sweeps each system over a range of caller counts. It then interleaves Holdfast with
// each peer, using the count at which each was fastest. Those counts usually differ, so the
// resulting ratios are not at equal concurrency.
package peers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	sweepRounds      = 2
	pairingRounds    = 5
	maxSharedClients = 16 // connections or sessions shared by uncontended callers
	startTimeout     = time.Minute
	drainTimeout     = 20 * time.Second // for operations in flight at the end of a sample
	sampleDuration   = 4 * time.Second
)

// Caller counts of the uncontended and contended sweeps.
var (
	pairCallers    = []int{1, 64, 256, 1024, 6400}
	handOffCallers = []int{2, 16, 64}
)

// lockFunc acquires the given caller's lock and returns a function that releases it.
type lockFunc func(ctx context.Context, caller int) (unlock func(ctx context.Context) error, err error)

// system is an adapter for one lock service.
type system interface {
	// describe returns the system's name, version and durability guarantee.
	describe() results.Peer
	// start starts the servers and waits until they are ready.
	start(ctx context.Context, s *environment) error
	// connect creates clients and returns a lock function and a cleanup function. If contended is
	// set, all callers use the same lock; otherwise each has its own. Lock names start with prefix.
	connect(ctx context.Context, callers int, contended bool, prefix string) (lockFunc, func(), error)
}

// environment provides a system with a data directory and a process group.
type environment struct {
	Config
	dir   string
	group *proc.Group
}

// Config configures a peer comparison.
type Config struct {
	Root   string // repository root
	Binary string // bin/holdfast
	Self   string // path of the bench executable
	Dir    string // data directory
	Scale  float64
	Only   []string
	Run    *results.Run
	Logf   func(format string, args ...any)
}

// newSystems returns the adapters, keyed by the names accepted by -only.
func newSystems() map[string]system {
	return map[string]system{
		"holdfast": &holdfast{}, "etcd": &etcd{}, "zookeeper": &zookeeper{},
		"redis": &redis{}, "redis-always": &redis{fsync: true},
	}
}

var systemOrder = []string{"holdfast", "etcd", "zookeeper", "redis", "redis-always"}

// candidate is a system under test together with its results so far.
type candidate struct {
	results.Peer
	system       system
	pairs        map[int][]load.Result // keyed by caller count
	handOffs     map[int][]load.Result
	sampleCount  int  // number of samples taken, used to make lock names unique
	disqualified bool // the system failed to run or violated mutual exclusion
}

// disqualify excludes the system from the rest of the run and discards its results.
func (c *candidate) disqualify(err error) {
	c.disqualified, c.Error = true, err.Error()
	c.Pairs, c.HandOffs = nil, nil
	clear(c.pairs)
	clear(c.handOffs)
}

// rounds returns n, or 1 in a scaled-down run.
func (c Config) rounds(n int) int {
	if c.Scale < 1 {
		return 1
	}
	return n
}

var errDoubleGrant = errors.New("mutual exclusion violated")

// Measure benchmarks the selected systems and adds the results to config.Run.
func Measure(ctx context.Context, config Config) error {
	group := &proc.Group{}
	defer group.Stop(10 * time.Second)
	candidates, err := startAll(ctx, config, group)
	if err != nil {
		return err
	}
	raft, err := baseline.StartRaft(ctx, group, config.Self, filepath.Join(config.Dir, "baseline"), baseline.WAL)
	if err != nil {
		return err
	}
	for round := range config.rounds(sweepRounds) {
		for _, c := range candidates {
			if c.disqualified {
				continue
			}
			config.Logf("== round %d of %d: %s", round+1, config.rounds(sweepRounds), c.Name)
			if err := c.sweep(ctx, config, round); err != nil {
				c.disqualify(err)
				config.Logf("   failed: %v", err)
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
	}
	for _, c := range candidates {
		c.Pairs, c.HandOffs = summarize(pairCallers, c.pairs), summarize(handOffCallers, c.handOffs)
	}
	runPairings(ctx, config, candidates, func() (float64, error) { return baselinePairs(ctx, config, raft) })
	for _, c := range candidates {
		config.Run.Peers = append(config.Run.Peers, c.Peer)
	}
	return context.Cause(ctx)
}

const baselineDescription = "RPC and Raft only"

// baselinePairs returns the pairs per second of the Raft baseline at the highest caller count.
func baselinePairs(ctx context.Context, config Config, raft *baseline.Raft) (float64, error) {
	maxCallers := pairCallers[len(pairCallers)-1]
	r, err := raft.ClosedLoop(ctx, maxSharedClients, maxCallers/maxSharedClients, time.Second,
		max(time.Duration(float64(sampleDuration)*config.Scale), time.Second))
	config.Logf("   %s: %s/s", baselineDescription, results.Number(r.PerSecond/2))
	return r.PerSecond / 2, err
}

// startAll starts the selected systems and disqualifies those that fail to start.
func startAll(ctx context.Context, config Config, group *proc.Group) ([]*candidate, error) {
	var candidates []*candidate
	systems := newSystems()
	for _, name := range config.Only {
		if systems[name] == nil {
			return nil, fmt.Errorf("unknown system %q (available: %v)", name, systemOrder)
		}
	}
	for _, name := range systemOrder {
		if config.Only != nil && !slices.Contains(config.Only, name) {
			continue
		}
		start := time.Now()
		c := &candidate{system: systems[name], pairs: map[int][]load.Result{}, handOffs: map[int][]load.Result{}}
		s := &environment{Config: config, dir: filepath.Join(config.Dir, name), group: group}
		timeout := startTimeout + time.Duration(float64(zookeeperWarmUp)*config.Scale)
		startCtx, cancel := context.WithTimeoutCause(ctx, timeout, errors.New("timed out starting the servers"))
		err := errors.Join(os.MkdirAll(s.dir, 0o700), c.system.start(startCtx, s))
		cancel()
		c.Peer = c.system.describe()
		phase := results.Phase{Name: "start " + name, Seconds: time.Since(start).Seconds()}
		if err != nil {
			c.disqualify(err)
			phase.Error = err.Error()
			config.Logf("%s failed to start: %v", name, err)
		}
		config.Run.Phases = append(config.Run.Phases, phase)
		candidates = append(candidates, c)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	return candidates, nil
}

// sweep measures each caller count once.
func (c *candidate) sweep(ctx context.Context, config Config, round int) error {
	start := time.Now()
	if err := c.checkExclusion(ctx); err != nil {
		return err
	}
	for _, series := range []struct {
		name      string
		callers   []int
		contended bool
		samples   map[int][]load.Result
	}{{"pairs", pairCallers, false, c.pairs}, {"hand-offs", handOffCallers, true, c.handOffs}} {
		for _, n := range series.callers {
			r, err := c.measure(ctx, config.Scale, workload{callers: n, contended: series.contended})
			if errors.Is(err, errDoubleGrant) || ctx.Err() != nil {
				return err
			}
			if err != nil { // Continue with the remaining caller counts.
				config.Logf("   %-9s %5d callers: failed: %v", series.name, n, err)
				c.Error = strings.TrimSpace(fmt.Sprintf("%s %d callers, %s: %v;", c.Error, n, series.name, err))
				continue
			}
			series.samples[n] = append(series.samples[n], r)
			config.Logf("   %-9s %5d callers: %9s/s, P50 %s ms, P99 %s ms", series.name, n, results.Number(r.PerSecond),
				results.Number(r.P50.Seconds()*1000), results.Number(r.P99.Seconds()*1000))
			if r.Failed > 0 {
				config.Logf("   %d operations failed, first error: %v", r.Failed, r.Err)
			}
		}
	}
	config.Run.Phases = append(config.Run.Phases,
		results.Phase{Name: fmt.Sprintf("%s, round %d", c.Name, round+1), Seconds: time.Since(start).Seconds()})
	return nil
}

// workload describes the load of one sample.
type workload struct {
	callers   int
	contended bool          // all callers use the same lock
	hold      time.Duration // time between acquire and release
}

// checkExclusion tests mutual exclusion with callers that hold the lock for 2 ms. The timed
// workloads release immediately, so they would rarely detect overlapping holders.
func (c *candidate) checkExclusion(ctx context.Context) error {
	_, err := c.measure(ctx, 0, workload{callers: maxSharedClients, contended: true, hold: 2 * time.Millisecond})
	return err
}

// measure runs one closed-loop sample. It returns errDoubleGrant if two callers hold the same lock.
func (c *candidate) measure(ctx context.Context, scale float64, w workload) (load.Result, error) {
	callers, contended := w.callers, w.contended
	c.sampleCount++
	prefix := fmt.Sprintf("bench-%d", c.sampleCount)
	// Some clients connect lazily, so the warm-up grows with the number of callers.
	warmUp := max(time.Duration(float64(1500*time.Millisecond)*scale), 500*time.Millisecond) +
		time.Duration(callers)*300*time.Microsecond
	d := max(time.Duration(float64(sampleDuration)*scale), time.Second)
	sampleCtx, cancel := context.WithTimeoutCause(ctx, startTimeout+warmUp+d+drainTimeout, errors.New("measurement timed out"))
	defer cancel()
	acquire, closeAll, err := c.system.connect(sampleCtx, callers, contended, prefix)
	if err != nil {
		return load.Result{}, err
	}
	defer closeAll()
	holders := make([]atomic.Int32, callers)
	var violations atomic.Int64
	r := load.Run(sampleCtx, callers, warmUp, d, func(ctx context.Context, caller int) (time.Duration, error) {
		start := time.Now()
		unlock, err := acquire(ctx, caller)
		if err != nil {
			return 0, err
		}
		elapsed := time.Since(start)
		holder := &holders[caller]
		if contended {
			holder = &holders[0]
		}
		if holder.Add(1) != 1 {
			violations.Add(1)
		}
		time.Sleep(w.hold)
		holder.Add(-1)
		return elapsed, unlock(sampleCtx)
	})
	if n := violations.Load(); n > 0 {
		return r, fmt.Errorf("%w, %d times", errDoubleGrant, n)
	}
	if r.Failed > 0 && c.Name == results.Holdfast { // Peers are allowed to shed load.
		return r, fmt.Errorf("%d operations failed, first error: %w", r.Failed, r.Err)
	}
	if r.Completed == 0 {
		return r, errors.Join(errors.New("no acquire succeeded"), r.Err)
	}
	return r, nil
}

// summarize returns the medians over all rounds for each caller count.
func summarize(callers []int, all map[int][]load.Result) []results.PeerResult {
	var sums []results.PeerResult
	for _, n := range callers {
		var rates, p50, p99 []float64
		sum := results.PeerResult{Callers: n, Rounds: len(all[n])}
		for _, r := range all[n] {
			rates = append(rates, r.PerSecond)
			p50, p99 = append(p50, r.P50.Seconds()*1000), append(p99, r.P99.Seconds()*1000)
			sum.Failed += int(r.Failed)
		}
		if len(rates) == 0 {
			continue
		}
		sum.PerSecond, sum.Spread = results.Median(rates...), results.Spread(rates...)
		sum.P50, sum.P99 = results.Median(p50...), results.Median(p99...)
		sums = append(sums, sum)
	}
	return sums
}

// sharedClients returns the number of connections or sessions to spread callers over.
func sharedClients(callers int) int { return min(callers, maxSharedClients) }

func lockName(prefix string, caller int, contended bool) string {
	if contended {
		return prefix + "/hot"
	}
	return fmt.Sprintf("%s/own-%d", prefix, caller)
}
