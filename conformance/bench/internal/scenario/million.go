package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	millionHeld  = 1_000_000
	holders      = 10_000
	holdTTL      = time.Minute
	holdRest     = holdTTL/3 + 5*time.Second // then all sessions have been renewed, which acknowledges the answers to them
	returnRest   = 25 * time.Second          // then the nodes have collected these, and given the memory back to the system
	fillLimit    = 4 * time.Minute
	fallLimit    = holdTTL + 20*time.Second // cluster time is late where processors are
	afterFall    = 2 * time.Second          // waits in this time are still put down to the expiry
	snapshotStop = "holdfast_snapshot_pause_seconds"

	whatRSS       = "memory of the largest node (RSS)"
	whatWithLocks = "operations per second with the locks / without them"
	whatLatency   = "acquire P50 with the locks and their clients / without them"
	whatSnapshot  = "longest time that a snapshot stopped Apply"
	whatNode      = "restart of one node to serving"
	whatCluster   = "restart of all nodes to serving"
	whatExpiry    = "longest operation while everything expires"
	whatCPU       = "CPU per operation with the locks / without them, three nodes"
)

func holdLoad(locks, sessions int) []string {
	return []string{"hold", "--locks", strconv.Itoa(locks), "--clients", strconv.Itoa(sessions),
		"--outstanding", "100", "--connections", "100", "--ttl", holdTTL.String()}
}

// halfLoad is half of what row 1 asks for.
var halfLoad = atRate(openRate / 2)

// calmLoad goes on while everything expires.
var calmLoad = []string{"uncontended", "--rate", "5000", "--clients", "10", "--outstanding", "64"}

// How long a round beside the locks is.
const (
	liveRound  = 5 * time.Second // with the clients that hold them: the leader collects its garbage once in it
	aloneRound = 3 * time.Second
)

func besideLocks(load []string, round time.Duration) string {
	return generator.Command(append(slices.Clone(load), "--duration", round.String())...)
}

// millionLocks is row 9, and what row 10 says about the whole service.
func millionLocks() Scenario {
	hold := generator.Command(holdLoad(millionHeld, holders)...)
	beside := besideLocks(halfLoad, liveRound)
	return Scenario{Name: "million", About: "a million locks held by ten thousand sessions",
		Targets: []Target{
			{Row: 9, What: whatRSS, Text: "<= 500 MiB", Unit: "MiB", Most: 500, Command: hold},
			{Row: 9, What: whatWithLocks, Text: ">= 0.8", Unit: "x", Least: 0.8, Command: beside},
			{Row: 9, What: whatLatency, Text: "<= 1.2", Unit: "x", Most: 1.2, Command: beside},
			{Row: 9, What: whatSnapshot, Text: "<= 5 ms", Unit: "ms", Most: 5, Command: "metric " + snapshotStop},
			{Row: 9, What: whatNode, Text: "<= 5 s", Unit: "s", Most: 5, Command: "kill -9 of a follower, start, /readyz"},
			{Row: 9, What: whatCluster, Text: "<= 5 s", Unit: "s", Most: 5, Command: "kill -9 of all, start, /readyz of all"},
			{Row: 9, What: whatExpiry, Text: "<= 50 ms", Unit: "ms", Most: 50, Command: generator.Command(calmLoad...)},
			{Row: 10, What: whatCPU, Text: "<= 1.2", Unit: "x", Most: 1.2, Command: beside},
		},
		run: func(ctx context.Context, s *stage) error {
			c, g, stop, err := s.cluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			hiccups := proc.Hiccups()
			defer hiccups()
			sessions, err := s.holdAndCompare(ctx, loaded{c, g})
			if err != nil {
				return err
			}
			// One part that cannot be measured does not take the others with it.
			return errors.Join(s.failed(s.snapshotPause(ctx, c, g, hiccups), whatSnapshot),
				s.failed(s.restarts(ctx, c), whatNode, whatCluster), s.failed(s.expiry(ctx, c, g, sessions), whatExpiry))
		}}
}

// loaded is a cluster, and what makes load for it.
type loaded struct {
	*cluster.Cluster
	generator *generator.Generator
}

// holdAndCompare has ten thousand sessions acquire a million locks, and measures what others do beside them, in turns
// with a cluster that holds none. The clients of these sessions die on the way, and the sessions live on as long as they
// are renewed here.
func (s *stage) holdAndCompare(ctx context.Context, full loaded) (sessions []uint64, err error) {
	holder, err := full.generator.Start(append(holdLoad(s.count(millionHeld), s.count(holders)), "--duration", "0s")...)
	if err != nil {
		return nil, err
	}
	defer holder.Process.Kill()
	if err := s.filled(ctx, holder); err != nil {
		return nil, err
	}
	if err := s.failed(s.memory(ctx, full.Cluster), whatRSS); err != nil {
		return nil, err
	}
	c, g, stop, err := s.cluster(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()
	empty := loaded{c, g}
	live, err := s.besideClients(ctx, empty, full, holder.Process)
	if err != nil {
		return nil, err
	}
	holder.Process.Kill()
	if sessions, err = full.Sessions(ctx); err != nil {
		return nil, err
	}
	if len(sessions) < s.count(holders) {
		return nil, fmt.Errorf("%d of %d sessions that hold the locks have lived beside the load", len(sessions), s.count(holders))
	}
	operations, p50 := live.Rates(0), live.Times(0)
	const who = "the clients that hold the locks are connected and renew their sessions; they stand still for the empty cluster"
	s.ratio(whatWithLocks, operations, "%s/s / %s/s; %s", results.Number(operations.Ours), results.Number(operations.Theirs), who)
	s.ratio(whatLatency, p50, "%s ms / %s ms", results.Number(p50.Ours), results.Number(p50.Theirs))
	return sessions, s.failed(s.costOfLocks(ctx, empty, full, sessions), whatCPU)
}

// filled waits until the locks are held.
func (s *stage) filled(ctx context.Context, holder *generator.Load) error {
	ctx, cancel := context.WithTimeoutCause(ctx, fillLimit, fmt.Errorf("%d locks are not held after %v", s.count(millionHeld), fillLimit))
	defer cancel()
	event, err := holder.WaitEvent(ctx, "held")
	if seconds, ok := event["fill_seconds"].(float64); ok {
		s.figure("acquiring 1 M locks from 10 K sessions", seconds, "s")
	}
	return err
}

// besideClients gives both clusters half the load of row 1. The clients that hold the locks stand still in the turns of
// the empty one: with their renewals two clusters would be at work there, and one in the turns of the full one.
func (s *stage) besideClients(ctx context.Context, empty, full loaded, holder *proc.Process) (*results.Turns, error) {
	const catchUp = 1500 * time.Millisecond // for the renewals that became due meanwhile
	t := &results.Turns{}
	return t, t.Take(4, func() (sample results.Sample, err error) {
		paused := holder.Paused(func() { sample, err = s.work(ctx, empty, aloneRound, halfLoad) })
		return sample, errors.Join(err, paused, sleep(ctx, catchUp))
	}, func() (results.Sample, error) { return s.work(ctx, full, liveRound, halfLoad) })
}

// costOfLocks is for locks without their clients: what these cost is the matter of row 8.
func (s *stage) costOfLocks(ctx context.Context, empty, full loaded, sessions []uint64) error {
	if _, err := full.RenewTogether(ctx, sessions); err != nil {
		return err
	}
	most, err := s.inTurns(ctx, 3, fullLoad, empty, full, sessions)
	if err != nil {
		return err
	}
	// Who has too much to do makes larger batches, which cost less for an operation: both must have time left here.
	rates := most.Rates(0)
	calm := atRate(max(1, int(min(rates.Ours, rates.Theirs)/2000)) * 1000)
	calmly, err := s.inTurns(ctx, 4, calm, empty, full, sessions)
	if err != nil {
		return err
	}
	cpu, p50 := calmly.Costs(0), calmly.Times(0)
	s.target(whatCPU).Command = besideLocks(calm, aloneRound)
	s.ratio(whatCPU, cpu, "%s us / %s us; acquire P50 %s ms / %s ms; at full load %s x the CPU and %s x the operations; "+
		"the clients that hold the locks have been stopped", results.Number(cpu.Ours), results.Number(cpu.Theirs),
		results.Number(p50.Ours), results.Number(p50.Theirs), results.Number(most.Costs(0).Ratio), results.Number(rates.Ratio))
	return nil
}

// inTurns gives both clusters a load, and renews the orphans of the full one, sessions without a client, after its turns.
func (s *stage) inTurns(ctx context.Context, rounds int, load []string, empty, full loaded, orphans []uint64) (*results.Turns, error) {
	t := &results.Turns{}
	return t, t.Take(rounds, func() (results.Sample, error) { return s.work(ctx, empty, aloneRound, load) },
		func() (results.Sample, error) {
			sample, err := s.work(ctx, full, aloneRound, load)
			if err != nil {
				return sample, err
			}
			_, err = full.RenewTogether(ctx, orphans)
			return sample, err
		})
}

// work measures operations, and what they cost the three nodes.
func (s *stage) work(ctx context.Context, c loaded, round time.Duration, load []string) (results.Sample, error) {
	warmUp, d := s.time(500*time.Millisecond), s.time(round)
	before, err := procCPU(c.Cluster)
	if err != nil {
		return results.Sample{}, err
	}
	r, err := s.load(ctx, c.generator, warmUp, d, load...)
	if err != nil {
		return results.Sample{}, err
	}
	after, err := procCPU(c.Cluster)
	operations := r.OperationsPerSecond * (warmUp + d).Seconds()
	return results.Sample{PerSecond: r.OperationsPerSecond, P50: r.Acquire.P50 / 1000,
		CPU: (after - before).Seconds() * 1e6 / operations}, err
}

// memory measures what the nodes keep once they are at rest, and tells what they had on the way there.
func (s *stage) memory(ctx context.Context, c *cluster.Cluster) error {
	var sooner, now, most []float64
	for _, rest := range []time.Duration{holdRest, returnRest} {
		if err := sleep(ctx, s.time(rest)); err != nil {
			return err
		}
		sooner, now, most = now, nil, nil
		for _, p := range c.Processes() {
			rss, peak, err := p.Memory()
			if err != nil {
				return err
			}
			now, most = append(now, float64(rss>>20)), append(most, float64(peak>>20))
		}
	}
	s.got(whatRSS, slices.Max(now), "the three nodes: %.0f MiB, after %v of rest; after %v: %.0f MiB; the most ever: %.0f MiB",
		now, s.time(holdRest+returnRest), s.time(holdRest), sooner, most)
	return nil
}

// snapshotPause makes load until a snapshot was taken, which depends on the bytes of the log.
func (s *stage) snapshotPause(ctx context.Context, c *cluster.Cluster, g *generator.Generator, hiccups func(...proc.Span) time.Duration) error {
	const attempts = 4
	for range attempts {
		var all []float64
		for _, n := range c.Nodes {
			seconds, err := c.Metric(ctx, n, snapshotStop)
			if err != nil {
				return err
			}
			all = append(all, 1000*seconds)
		}
		if slices.Max(all) > 0 {
			written, err := c.Snapshots()
			if err != nil {
				return err
			}
			s.got(whatSnapshot, slices.Max(all), "the three nodes: %.2f ms; while snapshots were written, an idle thread waited for a "+
				"processor for up to %s ms", all, results.Number(hiccups(written...).Seconds()*1000))
			return nil
		}
		if _, err := s.load(ctx, g, 0, s.time(8*time.Second), fullLoad...); err != nil {
			return err
		}
	}
	return errors.New("no node took a snapshot")
}

const restartLimit = time.Minute

// restarts kills a follower, and then all nodes.
func (s *stage) restarts(ctx context.Context, c *cluster.Cluster) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*restartLimit, errors.New("the nodes do not come back"))
	defer cancel()
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	for _, n := range c.Nodes {
		if n == leader {
			continue
		}
		n.Process.Kill()
		began := time.Now()
		if err := errors.Join(c.Restart(n), c.WaitReady(ctx, n)); err != nil {
			return err
		}
		s.got(whatNode, time.Since(began).Seconds(), "")
		break
	}
	if err := c.WaitWhole(ctx); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		n.Process.Kill()
	}
	began := time.Now()
	for _, n := range c.Nodes {
		if err := c.Restart(n); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		if err := c.WaitReady(ctx, n); err != nil {
			return err
		}
	}
	s.got(whatCluster, time.Since(began).Seconds(), "an election is in it")
	return c.WaitWhole(ctx)
}

// expiry lets all sessions end together: all deadlines are moved to about the same moment by a last renewal of each.
// Grants that were held through the restarts must still be there.
func (s *stage) expiry(ctx context.Context, c *cluster.Cluster, g *generator.Generator, held []uint64) error {
	sessions, err := s.sessionsOf(ctx, c)
	if err != nil {
		return err
	}
	if len(sessions) < len(held) {
		return fmt.Errorf("%d of %d sessions live after the restarts", len(sessions), len(held))
	}
	took, err := c.RenewTogether(ctx, sessions)
	if err != nil {
		return err
	}
	l, err := g.Start(append(slices.Clone(calmLoad), "--warm-up", "1s", "--duration", (2 * fallLimit).String())...)
	if err != nil {
		return err
	}
	f, err := watchFall(ctx, c, uint64(s.count(millionHeld)))
	if err != nil {
		return err
	}
	if err := sleep(ctx, afterFall+time.Second); err != nil {
		return err
	}
	r, err := worked(l.Stop(ctx))
	if err != nil {
		return err
	}
	var around, calm []float64
	for _, second := range r.Series {
		at := time.UnixMilli(r.StartedUnixMS).Add(time.Duration(second.Second * float64(time.Second)))
		if at.After(f.began.Add(-time.Second)) && at.Before(f.ended.Add(afterFall)) {
			around = append(around, second.AcquireMaxUS/1000)
		} else {
			calm = append(calm, second.AcquireMaxUS/1000)
		}
	}
	if len(around) == 0 || len(calm) < len(around) {
		return errors.New("the load ended too early")
	}
	var longest []float64 // in each span of calm seconds that is as long as the expiry
	for span := range slices.Chunk(calm, len(around)) {
		longest = append(longest, slices.Max(span))
	}
	s.got(whatExpiry, slices.Max(around), "1 M locks gone within %s s (deadlines within %s s); the longest in %d s in which "+
		"nothing expires: %s ms, median", results.Number(f.ended.Sub(f.began).Seconds()), results.Number(took.Seconds()),
		len(around), results.Number(results.Median(longest...)))
	return nil
}

// sessionsOf asks until the nodes have come to rest after their restart.
func (s *stage) sessionsOf(ctx context.Context, c *cluster.Cluster) ([]uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, holdTTL/2)
	defer cancel()
	for {
		sessions, err := c.Sessions(ctx)
		if err == nil {
			return sessions, nil
		}
		if sleep(ctx, 200*time.Millisecond) != nil {
			return nil, err
		}
	}
}

// fall is the time in which the locks went.
type fall struct{ began, ended time.Time }

// watchFall notes when the first percent of the locks has gone, and when all but one has.
func watchFall(ctx context.Context, c *cluster.Cluster, locks uint64) (fall, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, fallLimit, errors.New("the locks did not expire"))
	defer cancel()
	var f fall
	for {
		status, err := c.Status(ctx, c.Nodes[0])
		if err == nil {
			if f.began.IsZero() && status.GetGrants() < locks-locks/100 {
				f.began = time.Now()
			}
			if status.GetGrants() < locks/100 {
				f.ended = time.Now()
				return f, nil
			}
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return f, err
		}
	}
}
