// Package peers does the same lock work with several systems, in turns on the same machine.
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

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/bare"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	rounds     = 2  // that say with how many callers each does best
	duelRounds = 5  // in which Holdfast is compared
	sharedMost = 16 // connections or sessions that callers share
	startLimit = time.Minute
	drain      = 20 * time.Second // for what is under way when the time is up
	slot       = 4 * time.Second
)

// How many callers each system is tried with.
var (
	pairCallers    = []int{1, 64, 256, 1024, 6400}
	handOffCallers = []int{2, 16, 64}
)

// lock acquires what a caller wants, and returns how to release it. Its context ends with the run.
type lock func(ctx context.Context, caller int) (unlock func(ctx context.Context) error, err error)

// system is one that has locks.
type system interface {
	// about names it and says what is safe when it acknowledges a lock.
	about() results.Peer
	// start starts its servers and waits until they serve.
	start(ctx context.Context, s *servers) error
	// connect prepares so many callers; all of them want the one lock, or each its own. Names begin
	// with the prefix.
	connect(ctx context.Context, callers int, one bool, prefix string) (lock, func(), error)
}

// servers is where a system starts its processes.
type servers struct {
	Config
	dir   string
	group *proc.Group
}

// Config of a run.
type Config struct {
	Root   string // of the repository
	Binary string // bin/holdfast
	Self   string // our own executable
	Dir    string // for data
	Scale  float64
	Only   []string
	Run    *results.Run
	Say    func(format string, args ...any)
}

// all systems, in the order of a round.
func all() map[string]system {
	return map[string]system{
		"holdfast": &holdfast{}, "etcd": &etcd{}, "zookeeper": &zookeeper{},
		"redis": &redis{}, "redis-always": &redis{fsync: true},
	}
}

var order = []string{"holdfast", "etcd", "zookeeper", "redis", "redis-always"}

// contestant is a system with what it has done so far.
type contestant struct {
	results.Peer
	system   system
	pairs    map[int][]load.Result // by callers
	handOffs map[int][]load.Result
	measured int  // times
	out      bool // it cannot be measured, or what it did was wrong
}

// leave takes a system out, with all it has done.
func (c *contestant) leave(err error) {
	c.out, c.Why = true, err.Error()
	c.Pairs, c.HandOffs = nil, nil
	clear(c.pairs)
	clear(c.handOffs)
}

// rounds are fewer when things are only tried out.
func (c Config) rounds(n int) int {
	if c.Scale < 1 {
		return 1
	}
	return n
}

var errDouble = errors.New("two callers held one lock")

// Measure measures all systems and judges the targets that speak of them.
func Measure(ctx context.Context, config Config) error {
	group := &proc.Group{}
	defer group.Stop(10 * time.Second)
	contestants, err := startAll(ctx, config, group)
	if err != nil {
		return err
	}
	raft, err := bare.StartRaft(ctx, group, config.Self, filepath.Join(config.Dir, "bare"), bare.Journal)
	if err != nil {
		return err
	}
	for round := range config.rounds(rounds) {
		for _, c := range contestants {
			if c.out {
				continue
			}
			config.Say("== round %d of %d: %s", round+1, config.rounds(rounds), c.Name)
			if err := c.round(ctx, config, round); err != nil {
				c.leave(err)
				config.Say("   failed: %v", err)
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
	}
	for _, c := range contestants {
		c.Pairs, c.HandOffs = summary(pairCallers, c.pairs), summary(handOffCallers, c.handOffs)
	}
	duels(ctx, config, contestants, func() (float64, error) { return barePairs(ctx, config, raft) })
	for _, c := range contestants {
		config.Run.Peers = append(config.Run.Peers, c.Peer)
	}
	return context.Cause(ctx)
}

const bareAbout = "pairs of operations through Connect and Raft, without a lock service"

// barePairs is how many pairs of operations the libraries on our way bring to as many callers as are tried at most.
func barePairs(ctx context.Context, config Config, raft *bare.Raft) (float64, error) {
	most := pairCallers[len(pairCallers)-1]
	r, err := raft.Callers(ctx, sharedMost, most/sharedMost, time.Second, max(time.Duration(float64(slot)*config.Scale), time.Second))
	config.Say("   %s: %s/s", bareAbout, results.Number(r.PerSecond/2))
	return r.PerSecond / 2, err
}

// startAll starts the servers of all systems; one that cannot be started is out.
func startAll(ctx context.Context, config Config, group *proc.Group) ([]*contestant, error) {
	var contestants []*contestant
	systems := all()
	for _, name := range config.Only {
		if systems[name] == nil {
			return nil, fmt.Errorf("no system is called %s (there are %v)", name, order)
		}
	}
	for _, name := range order {
		if config.Only != nil && !slices.Contains(config.Only, name) {
			continue
		}
		began := time.Now()
		c := &contestant{system: systems[name], pairs: map[int][]load.Result{}, handOffs: map[int][]load.Result{}}
		s := &servers{Config: config, dir: filepath.Join(config.Dir, name), group: group}
		limit := startLimit + time.Duration(float64(zookeeperWarmUp)*config.Scale)
		starting, cancel := context.WithTimeoutCause(ctx, limit, errors.New("its servers do not come up"))
		err := errors.Join(os.MkdirAll(s.dir, 0o700), c.system.start(starting, s))
		cancel()
		c.Peer = c.system.about()
		part := results.Part{Name: "start " + name, Seconds: time.Since(began).Seconds()}
		if err != nil {
			c.leave(err)
			part.Error = err.Error()
			config.Say("%s cannot be started: %v", name, err)
		}
		config.Run.Parts = append(config.Run.Parts, part)
		contestants = append(contestants, c)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	return contestants, nil
}

// round measures each number of callers once.
func (c *contestant) round(ctx context.Context, config Config, round int) error {
	began := time.Now()
	if err := c.excludes(ctx); err != nil { // or it is not known
		return err
	}
	for _, what := range []struct {
		name    string
		callers []int
		one     bool
		to      map[int][]load.Result
	}{{"pairs", pairCallers, false, c.pairs}, {"hand-offs", handOffCallers, true, c.handOffs}} {
		for _, n := range what.callers {
			r, err := c.measure(ctx, config.Scale, work{callers: n, one: what.one})
			if errors.Is(err, errDouble) || ctx.Err() != nil {
				return err
			}
			if err != nil { // the other numbers can still be measured
				config.Say("   %-9s %5d callers: failed: %v", what.name, n, err)
				c.Why = strings.TrimSpace(fmt.Sprintf("%s %d callers, %s: %v;", c.Why, n, what.name, err))
				continue
			}
			what.to[n] = append(what.to[n], r)
			config.Say("   %-9s %5d callers: %9s/s, P50 %s ms, P99 %s ms", what.name, n, results.Number(r.PerSecond),
				results.Number(r.P50.Seconds()*1000), results.Number(r.P99.Seconds()*1000))
			if r.Failed > 0 {
				config.Say("   %d failed, the first: %v", r.Failed, r.Err)
			}
		}
	}
	config.Run.Parts = append(config.Run.Parts,
		results.Part{Name: fmt.Sprintf("%s, round %d", c.Name, round+1), Seconds: time.Since(began).Seconds()})
	return nil
}

// work is what callers do.
type work struct {
	callers int
	one     bool          // all want the same lock
	hold    time.Duration // for so long
}

// excludes has callers keep one lock for a while. Those who are measured give it back at once, and two holders would hardly meet.
func (c *contestant) excludes(ctx context.Context) error {
	_, err := c.measure(ctx, 0, work{callers: sharedMost, one: true, hold: 2 * time.Millisecond})
	return err
}

// measure has callers acquire and release for a time, and sees that no two hold one lock.
func (c *contestant) measure(ctx context.Context, scale float64, w work) (load.Result, error) {
	callers, one := w.callers, w.one
	c.measured++
	prefix := fmt.Sprintf("bench-%d", c.measured)
	// Callers connect while it warms up.
	warmUp := max(time.Duration(float64(1500*time.Millisecond)*scale), 500*time.Millisecond) +
		time.Duration(callers)*300*time.Microsecond
	d := max(time.Duration(float64(slot)*scale), time.Second)
	whole, cancel := context.WithTimeoutCause(ctx, startLimit+warmUp+d+drain, errors.New("it takes too long"))
	defer cancel()
	acquire, closeAll, err := c.system.connect(whole, callers, one, prefix)
	if err != nil {
		return load.Result{}, err
	}
	defer closeAll()
	holders := make([]atomic.Int32, callers)
	var doubles atomic.Int64
	r := load.Run(whole, callers, warmUp, d, func(ctx context.Context, caller int) (time.Duration, error) {
		began := time.Now()
		unlock, err := acquire(ctx, caller)
		if err != nil {
			return 0, err
		}
		took := time.Since(began)
		holder := &holders[caller]
		if one {
			holder = &holders[0]
		}
		if holder.Add(1) != 1 {
			doubles.Add(1)
		}
		time.Sleep(w.hold)
		holder.Add(-1)
		return took, unlock(whole)
	})
	if n := doubles.Load(); n > 0 {
		return r, fmt.Errorf("%w, %d times", errDouble, n)
	}
	if r.Failed > 0 && c.Name == results.Holdfast { // others may refuse some under a load that they are not made for
		return r, fmt.Errorf("%d failed, the first: %w", r.Failed, r.Err)
	}
	if r.Rounds == 0 {
		return r, errors.Join(errors.New("nothing was acquired"), r.Err)
	}
	return r, nil
}

// summary takes the median of the rounds.
func summary(callers []int, all map[int][]load.Result) []results.PeerResult {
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

// shared is how many connections or sessions callers share.
func shared(callers int) int { return min(callers, sharedMost) }

// lockName is what a caller wants.
func lockName(prefix string, caller int, one bool) string {
	if one {
		return prefix + "/hot"
	}
	return fmt.Sprintf("%s/own-%d", prefix, caller)
}
