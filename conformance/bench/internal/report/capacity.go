package report

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// utilization is the share of its CPU that a dedicated node is planned to use.
const utilization = 0.7

// cost is the CPU time per operation in microseconds.
type cost struct{ leader, follower, client float64 }

// dedicated projects a cluster's operations per second if each node has its own cores. Entries are
// applied serially. A follower does that too, so its cost stands in for the leader's serial work.
func (c cost) dedicated(cores float64) float64 {
	return utilization * 1e6 * min(cores/c.leader, 1/c.follower)
}

// shared projects a cluster's operations per second if its three nodes exhaust a common quota.
func (c cost) shared(cores float64) float64 { return 1e6 * cores / (c.leader + 2*c.follower) }

// costLoad identifies a measured point.
type costLoad struct {
	section          string
	clients, callers int
}

var (
	oneCaller   = costLoad{"callers", 1, 1}
	manyClients = costLoad{"clients", results.ManyClients, 1}
	saturating  = costLoad{"saturation", results.SaturationClients, results.SaturationCallers}
)

func (l costLoad) String() string { return exact(l.clients) + "×" + exact(l.callers) }

func (p page) median(l costLoad, series string, metric results.Metric) float64 {
	return p.sections[l.section].At(series, l.clients*l.callers, metric).Median
}

func (p page) cost(l costLoad, series string) cost {
	return cost{p.median(l, series, results.LeaderCPU), p.median(l, series, results.FollowerCPU), p.median(l, series, results.ClientCPU)}
}

// Costs returns the table of CPU time per operation.
func (p page) Costs() string {
	var rows [][]string
	for _, l := range []costLoad{oneCaller, manyClients, saturating} {
		if !p.Has(l.section) {
			continue
		}
		row := []string{l.String()}
		for _, metric := range []results.Metric{results.Throughput, results.LeaderCPU, results.FollowerCPU, results.ClientCPU} {
			row = append(row, number(p.median(l, results.Holdfast, metric))+" / "+number(p.median(l, results.HoldfastSecured, metric)))
		}
		rows = append(rows, row)
	}
	return table(rows, "Clients × callers", "Ops/s", "Leader (µs)", "Each follower (µs)", "Go client (µs)")
}

// Formula returns the model for dedicated nodes.
func (page) Formula() string {
	return fmt.Sprintf("clusters × %g × min(cores / leader cost, 1 / follower cost)", utilization)
}

// Projection returns the table of projected throughput.
func (p page) Projection() string {
	var rows [][]string
	for _, l := range []costLoad{manyClients, saturating} {
		if !p.Has(l.section) {
			continue
		}
		c := p.cost(l, results.HoldfastSecured)
		for _, cores := range []float64{2, 8} {
			rate := c.dedicated(cores)
			rows = append(rows, []string{l.String(), exact(cores),
				number(rate), number(3 * rate), number(10 * rate), number(100 * rate), number(rate * c.client / 1e6)})
		}
	}
	return table(rows, "Batching as with", "Cores per node", "1 cluster", "3", "10", "100", "Client cores per cluster")
}

// Shards returns the table that checks the model. Its prediction uses no throughput or cost from the
// section that it is compared with.
func (p page) Shards() string {
	const series = results.HoldfastSecured
	s := p.sections["shards"]
	var rows [][]string
	for _, n := range s.Xs() {
		rate, quota := s.At(series, n, results.Throughput), s.At(series, n, results.Quota).Median
		predicted := float64(n) * p.cost(saturating, series).shared(quota)
		rows = append(rows, []string{exact(n), number(s.At(series, n, results.ClusterCores).Median) + " of " + number(quota),
			withRange(rate), number(predicted), number(rate.Median / predicted),
			number(rate.Median / float64(n) / s.At(series, 1, results.Throughput).Median)})
	}
	return table(rows, "Clusters (N)", "Cores used by each", "Measured ops/s", "Predicted", "Measured / predicted", "Measured / (N × one cluster)")
}
