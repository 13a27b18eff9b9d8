package peers

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// ratioPeers are the systems whose throughput ratios are recorded for `bench compare`.
var ratioPeers = []string{etcdName, zookeeperName, redisName}

// pairing interleaves measurements of Holdfast and one peer. Machine speed drifts from minute to
// minute, so ratios are computed only from adjacent measurements.
type pairing struct {
	sides   [2]*candidate // Holdfast, then the peer
	callers [2]int
	samples results.Interleaved
	failure string // if set, the pairing has no result
}

func newPairing(subject, peer *candidate, callers func(*candidate) int) *pairing {
	p := &pairing{sides: [2]*candidate{subject, peer}, callers: [2]int{callers(subject), callers(peer)}}
	if len(subject.Pairs) == 0 || len(peer.Pairs) == 0 {
		p.failure = "missing sweep results: " + subject.Error + peer.Error
	}
	return p
}

// runRound measures Holdfast once between two measurements of the peer.
func (p *pairing) runRound(ctx context.Context, config Config) {
	if p.failure != "" {
		return
	}
	side := func(i int) func() (results.Sample, error) {
		return func() (results.Sample, error) {
			c := p.sides[i]
			r, err := c.measure(ctx, config.Scale, workload{callers: p.callers[i]})
			if errors.Is(err, errDoubleGrant) {
				c.disqualify(err)
			}
			config.Logf("   %-12s %5d callers: %9s/s", c.Name, p.callers[i], results.Number(r.PerSecond))
			return results.Sample{PerSecond: r.PerSecond, P50: r.P50.Seconds() * 1000}, err
		}
	}
	if err := p.samples.Measure(1, side(1), side(0)); err != nil {
		p.failure = err.Error()
	}
}

// outcome is the result of a pairing.
type outcome struct {
	results.Comparison
	callers [2]int
	failure string
}

func (p *pairing) outcome(compare func(*results.Interleaved, int) results.Comparison) outcome {
	for _, c := range p.sides {
		if c.disqualified { // possibly during another pairing
			return outcome{failure: c.Error}
		}
	}
	if p.failure != "" {
		return outcome{failure: p.failure}
	}
	return outcome{Comparison: compare(&p.samples, 0), callers: p.callers}
}

// runPairings compares Holdfast's throughput with each peer's, both at their best caller count, and
// its single-caller latency with etcd's. Every round includes all pairings, to spread noise evenly.
func runPairings(ctx context.Context, config Config, candidates []*candidate, measureBaseline func() (float64, error)) {
	subject := find(candidates, results.Holdfast)
	best := func(c *candidate) int { return results.Best(c.Pairs).Callers }
	var pairings []*pairing
	for _, peer := range candidates {
		if peer != subject {
			pairings = append(pairings, newPairing(subject, peer, best))
		}
	}
	single := newPairing(subject, find(candidates, etcdName), func(*candidate) int { return 1 })
	var baselineRates []float64
	for round := range config.rounds(pairingRounds) {
		config.Logf("== interleaved round %d of %d", round+1, config.rounds(pairingRounds))
		for _, p := range pairings {
			p.runRound(ctx, config)
		}
		single.runRound(ctx, config)
		if pairs, err := measureBaseline(); err == nil {
			baselineRates = append(baselineRates, pairs)
		} else {
			config.Logf("   baseline unavailable: %v", err)
		}
	}
	pairs := map[string]outcome{}
	for _, p := range pairings {
		peer, o := p.sides[1], p.outcome((*results.Interleaved).Throughput)
		pairs[peer.Name] = o
		if o.failure != "" {
			config.Run.Phases = append(config.Run.Phases, results.Phase{Name: "comparison with " + peer.Name, Error: o.failure})
			continue
		}
		peer.Peak = &o.Comparison
	}
	recordRatios(config.Run, pairs, single.outcome((*results.Interleaved).Latency), baselineRates)
}

const notSelected = " was not selected"

// find returns the named candidate, or a placeholder without results if it was not selected.
func find(candidates []*candidate, name string) *candidate {
	for _, c := range candidates {
		if c.Name == name {
			return c
		}
	}
	return &candidate{Peer: results.Peer{Name: name, Error: name + notSelected}}
}

// recordRatios adds the outcomes to run. baselineRates holds the baseline's pairs/s in each round.
func recordRatios(run *results.Run, pairs map[string]outcome, single outcome, baselineRates []float64) {
	for _, name := range ratioPeers {
		o, ok := pairs[name]
		if !ok {
			o.failure = name + notSelected
		}
		m := o.measurement("Peak throughput relative to "+name, fmt.Sprintf("%s/s (%d callers) vs. %s/s (%d callers)",
			results.Number(o.Subject), o.callers[0], results.Number(o.Reference), o.callers[1]))
		if m.Error == "" && len(baselineRates) > 0 {
			m.Baseline = &results.Baseline{Value: results.Median(baselineRates...) / o.Reference, Description: baselineDescription}
		}
		run.Add(m)
	}
	run.Add(single.measurement("Acquire P50 relative to etcd, one caller",
		fmt.Sprintf("%s ms vs. %s ms", results.Number(single.Subject), results.Number(single.Reference))))
}

func (o outcome) measurement(name, note string) results.Measurement {
	m := results.Measurement{Benchmark: "peers", Name: name, Unit: "x", Command: "make bench-peers", Error: o.failure}
	if m.Error == "" {
		m.Value, m.Margin, m.Note = o.Ratio, o.Margin, note
	}
	return m
}
