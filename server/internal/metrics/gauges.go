package metrics

import "github.com/prometheus/client_golang/prometheus"

// stateCollector exports the node's State, which it reads once per scrape.
type gauges struct {
	state func() State
	lines []gauge
}

type gauge struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*State) float64
}

func newGauges(state func() State) *gauges {
	g := &gauges{state: state}
	add := func(kind prometheus.ValueType, name, help string, value func(*State) float64) {
		g.lines = append(g.lines, gauge{prometheus.NewDesc("holdfast_"+name, help, nil, nil), kind, value})
	}
	const now, total = prometheus.GaugeValue, prometheus.CounterValue
	add(now, "sessions", "Number of open sessions.",
		func(s *State) float64 { return float64(s.Sessions) })
	add(now, "grants", "Number of grants currently held.",
		func(s *State) float64 { return float64(s.Grants) })
	add(now, "waiters", "Number of requests waiting for a lock.",
		func(s *State) float64 { return float64(s.Waiting) })
	add(now, "memory_full", "Whether new sessions, grants and waiters are rejected due to memory pressure (1 or 0).",
		func(s *State) float64 { return bit(s.Full) })
	add(now, "leader", "Whether this node is the leader (1 or 0).",
		func(s *State) float64 { return bit(s.Leader) })
	add(now, "has_leader", "Whether this node knows the current leader (1 or 0).",
		func(s *State) float64 { return bit(s.HasLeader) })
	add(now, "term", "Current Raft term.",
		func(s *State) float64 { return float64(s.Term) })
	add(now, "applied_index", "Raft index of the last entry applied by this node.",
		func(s *State) float64 { return float64(s.AppliedIndex) })
	add(now, "semantics_version", "Active lock semantics version.",
		func(s *State) float64 { return float64(s.SemanticsVersion) })
	add(now, "cluster_time_seconds", "Current cluster time. This is a duration, not a Unix timestamp.",
		func(s *State) float64 { return s.ClusterTime.Seconds() })
	add(now, "snapshot_pause_seconds", "Longest time a snapshot has blocked applying entries since the node started.",
		func(s *State) float64 { return s.SnapshotPause.Seconds() })
	add(now, "proposer_queued_commands", "Number of commands queued for proposal.",
		func(s *State) float64 { return float64(s.ProposerQueued) })
	add(now, "proposer_queued_bytes", "Estimated size of the commands queued for proposal.",
		func(s *State) float64 { return float64(s.ProposerQueuedBytes) })
	add(now, "proposer_in_flight_entries", "Number of Raft entries proposed but not yet applied.",
		func(s *State) float64 { return float64(s.ProposerInFlight) })
	add(total, "proposer_entries_total", "Total number of Raft entries proposed by this node.",
		func(s *State) float64 { return float64(s.ProposerEntries) })
	add(total, "proposer_ticks_total", "Total number of empty entries proposed to advance cluster time or process expirations.",
		func(s *State) float64 { return float64(s.ProposerTicks) })
	add(total, "proposer_stalls_total", "Total number of times an entry failed to commit within the stall timeout.",
		func(s *State) float64 { return float64(s.ProposerStalls) })
	add(total, "proposer_rate_limited_total", "Total number of batches rejected because a proposal queue was full.",
		func(s *State) float64 { return float64(s.ProposerRateLimited) })
	add(total, "requests_shed_total", "Total number of requests rejected or aborted by admission control to limit memory or CPU use.",
		func(s *State) float64 { return float64(s.RequestsShed) })
	return g
}

func bit(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Describe implements prometheus.Collector.
func (g *gauges) Describe(out chan<- *prometheus.Desc) {
	for _, line := range g.lines {
		out <- line.desc
	}
}

// Collect implements prometheus.Collector.
func (g *gauges) Collect(out chan<- prometheus.Metric) {
	state := g.state()
	for _, line := range g.lines {
		out <- prometheus.MustNewConstMetric(line.desc, line.kind, line.value(&state))
	}
}
