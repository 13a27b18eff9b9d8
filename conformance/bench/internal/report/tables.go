package report

import (
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// Latency returns the table of a secured cluster's latency in the open loop.
func (p page) Latency() string {
	s := p.sections["latency"]
	var rows [][]string
	for _, x := range s.Xs() {
		row := []string{exact(x), number(s.At(results.HoldfastSecured, x, results.Throughput).Median)}
		for _, metric := range []results.Metric{results.AcquireP95, results.AcquireP99, results.ReleaseP99} {
			row = append(row, withRange(s.At(results.HoldfastSecured, x, metric)))
		}
		rows = append(rows, row)
	}
	return table(rows, "Offered ops/s", "Completed ops/s", "Acquire P95 (ms)", "Acquire P99 (ms)", "Release P99 (ms)")
}

// Failover returns the table of the time from the loss of the leader to the next grant.
func (p page) Failover() string {
	s := p.sections["failover"]
	var rows [][]string
	for _, series := range s.Series() {
		kill, silence := s.At(series, 0, results.AfterKill), s.At(series, 0, results.AfterSilence)
		rows = append(rows, []string{series, exact(max(kill.Count, silence.Count)),
			number(kill.Median), number(kill.P95), number(silence.Median), number(silence.P95)})
	}
	return table(rows, "Client", "Trials", "Leader killed: median (ms)", "P95", "Leader silent: median (ms)", "P95")
}

// Quota returns the table of separate clients under a CPU quota for each node.
func (p page) Quota() string {
	s := p.sections["quota"]
	var rows [][]string
	for _, x := range s.Xs() {
		for _, series := range s.Series() {
			rate := s.At(series, x, results.Throughput)
			rows = append(rows, []string{series, exact(x), number(s.At(series, x, results.Quota).Median), withRange(rate),
				speedup(s.At(results.Holdfast, x, results.Throughput).Median / rate.Median)})
		}
	}
	return table(rows, "System", "Clients", "Cores per node", "Ops/s", "Holdfast, relative to it")
}

// Crowd returns the table of separate, secured clients that lock now and then.
func (p page) Crowd() string {
	var rows [][]string
	for _, sample := range p.sections["crowd"].Samples {
		v := sample.Values
		rows = append(rows, []string{exact(sample.X), exact(v[results.Checked]), exact(v[results.Failed]), exact(v[results.LostSessions]),
			number(v[results.AcquireP50]), number(v[results.AcquireP99])})
	}
	return table(rows, "Clients", "Grants", "Failures", "Lost sessions", "Acquire P50 (ms)", "Acquire P99 (ms)")
}

// Durability describes how many locks survived a crash of all nodes.
func (p page) Durability() string {
	if !p.Has("durability") {
		return ""
	}
	sample := p.sections["durability"].Samples[0]
	return fmt.Sprintf("After all three nodes are killed, %s of %s locks are still held. This does not simulate a power loss.",
		exact(sample.Values[results.Surviving]), exact(sample.X))
}

// Sessions returns the table of throughput and latency with many clients.
func (p page) Sessions() string {
	s := p.sections["sessions"]
	var rows [][]string
	for _, series := range s.Series() {
		for _, x := range s.Xs() {
			rows = append(rows, []string{series, exact(x),
				number(s.At(series, x, results.Throughput).Median), number(s.At(series, x, results.AcquireP99).Median)})
		}
	}
	return table(rows, "Load", "Clients", "Ops/s", "Acquire P99 (ms)")
}

// PeakMemory describes a node's memory with the most locks that were measured.
func (p page) PeakMemory() string {
	if !p.Has("memory") {
		return ""
	}
	s := p.sections["memory"]
	locks := slices.Max(s.Xs())
	return fmt.Sprintf("With %s held locks, a node peaks at %s MiB. It needs [more under load](../guides/sizing.md).",
		exact(locks), number(s.At(results.Holdfast, locks, results.PeakRSS).Median))
}
