package metrics

import "github.com/prometheus/client_golang/prometheus"

var (
	clusterInfo = prometheus.NewDesc("holdfast_cluster_info",
		"Constant 1, labeled with the ID of this node's cluster.", []string{"cluster_id"}, nil)
	peerReachable = prometheus.NewDesc("holdfast_peer_reachable",
		"Whether another member responded to this node's last poll (1 or 0).", []string{"peer"}, nil)
	replicationLag = prometheus.NewDesc("holdfast_replication_lag_entries",
		"Number of entries in the leader's log that another member has not acknowledged.", []string{"peer"}, nil)
	peerClockOffset = prometheus.NewDesc("holdfast_peer_clock_offset_seconds",
		"Time by which another member's wall clock is ahead of this node's.", []string{"peer"}, nil)
	suspectedDeadlocks = prometheus.NewDesc("holdfast_suspected_deadlocks",
		"Number of long-lived cycles of one or several sessions that wait for each other's grants. 0 on followers.", []string{"sessions"}, nil)
)

// stateCollector exports the node's State, which it reads once per scrape.
type stateCollector struct {
	state   func() State
	metrics []stateMetric
}

type stateMetric struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*State) float64
}

func newStateCollector(state func() State) *stateCollector {
	c := &stateCollector{state: state}
	add := func(kind prometheus.ValueType, name, help string, value func(*State) float64) {
		c.metrics = append(c.metrics, stateMetric{prometheus.NewDesc("holdfast_"+name, help, nil, nil), kind, value})
	}
	const gaugeType, counterType = prometheus.GaugeValue, prometheus.CounterValue
	add(gaugeType, "sessions", "Number of open sessions.",
		func(s *State) float64 { return float64(s.Sessions) })
	add(gaugeType, "grants", "Number of grants currently held.",
		func(s *State) float64 { return float64(s.Grants) })
	add(gaugeType, "waiters", "Number of requests waiting for a lock.",
		func(s *State) float64 { return float64(s.Waiting) })
	add(gaugeType, "freezes", "Number of frozen prefixes in all namespaces.",
		func(s *State) float64 { return float64(s.Freezes) })
	add(gaugeType, "memory_full", "Whether new sessions, grants and waiters are rejected due to memory pressure (1 or 0).",
		func(s *State) float64 { return boolToFloat(s.MemoryFull) })
	add(gaugeType, "epoch", "Epoch of the node's cluster, which every recovery raises.",
		func(s *State) float64 { return float64(s.Epoch) })
	add(gaugeType, "recovery_grace_seconds", "Time until the grace period ends and grants resume.",
		func(s *State) float64 { return s.GraceRemaining.Seconds() })
	add(gaugeType, "token_lead_seconds", "Time until this node's wall clock reaches the fencing token counter.",
		func(s *State) float64 { return s.TokenLead.Seconds() })
	add(gaugeType, "leader", "Whether this node is the leader (1 or 0).",
		func(s *State) float64 { return boolToFloat(s.Leader) })
	add(gaugeType, "has_leader", "Whether this node knows the current leader (1 or 0).",
		func(s *State) float64 { return boolToFloat(s.HasLeader) })
	add(gaugeType, "term", "Current Raft term.",
		func(s *State) float64 { return float64(s.Term) })
	add(gaugeType, "applied_index", "Raft index of the last entry applied by this node.",
		func(s *State) float64 { return float64(s.AppliedIndex) })
	add(gaugeType, "semantics_version", "Active lock semantics version.",
		func(s *State) float64 { return float64(s.SemanticsVersion) })
	add(gaugeType, "cluster_time_seconds", "Current cluster time. This is a duration, not a Unix timestamp.",
		func(s *State) float64 { return s.ClusterTime.Seconds() })
	add(gaugeType, "snapshot_pause_seconds", "Longest time a snapshot has blocked applying entries since the node started.",
		func(s *State) float64 { return s.SnapshotPause.Seconds() })
	add(gaugeType, "encryption_data_keys", "Number of data keys: 0 without encryption at rest, and more than 1 until old keys are retired.",
		func(s *State) float64 { return float64(s.DataKeys) })
	add(gaugeType, "encryption_key_age_seconds", "Age of the current data key, or 0 without encryption at rest.",
		func(s *State) float64 { return s.DataKeyAge.Seconds() })
	add(gaugeType, "proposer_queued_commands", "Number of commands queued for proposal.",
		func(s *State) float64 { return float64(s.ProposerQueued) })
	add(gaugeType, "proposer_queued_bytes", "Estimated size of the commands queued for proposal.",
		func(s *State) float64 { return float64(s.ProposerQueuedBytes) })
	add(gaugeType, "proposer_in_flight_entries", "Number of Raft entries proposed but not yet applied.",
		func(s *State) float64 { return float64(s.ProposerInFlight) })
	add(counterType, "proposer_entries_total", "Total number of Raft entries proposed by this node.",
		func(s *State) float64 { return float64(s.ProposerEntries) })
	add(counterType, "proposer_ticks_total", "Total number of empty entries proposed to advance cluster time or process expirations.",
		func(s *State) float64 { return float64(s.ProposerTicks) })
	add(counterType, "proposer_stalls_total", "Total number of times an entry failed to commit within the stall timeout.",
		func(s *State) float64 { return float64(s.ProposerStalls) })
	add(counterType, "proposer_rate_limited_total", "Total number of batches rejected because a proposal queue was full.",
		func(s *State) float64 { return float64(s.ProposerRateLimited) })
	add(counterType, "requests_shed_total", "Total number of requests rejected or aborted by admission control to limit memory or CPU use.",
		func(s *State) float64 { return float64(s.RequestsShed) })
	add(gaugeType, "ready", "Whether this node passes its readiness check (1 or 0).",
		func(s *State) float64 { return boolToFloat(s.Ready) })
	add(gaugeType, "commit_index", "Raft index of the last entry that this node knows to be committed.",
		func(s *State) float64 { return float64(s.CommitIndex) })
	add(gaugeType, "voters", "Number of voting members.",
		func(s *State) float64 { return float64(s.Voters) })
	add(gaugeType, "failure_tolerance", "Number of voters that this node can reach, minus the quorum.",
		func(s *State) float64 { return float64(s.FailureTolerance) })
	add(gaugeType, "memory_usage_ratio", "Live memory as a fraction of the memory limit.",
		func(s *State) float64 { return s.MemoryUsage })
	add(gaugeType, "connections", "Number of open connections on the client port.",
		func(s *State) float64 { return float64(s.Connections) })
	add(gaugeType, "max_connections", "Number of client connections that the open file limit allows.",
		func(s *State) float64 { return float64(s.MaxConnections) })
	add(counterType, "connection_attempts_total", "Total number of TCP connections to the client port.",
		func(s *State) float64 { return float64(s.ConnectionAttempts) })
	add(counterType, "connections_rejected_total", "Total number of new client connections closed for lack of file descriptors or memory.",
		func(s *State) float64 { return float64(s.ConnectionsRejected) })
	add(counterType, "connection_handshake_failures_total", "Total number of failed TLS handshakes on the client port.",
		func(s *State) float64 { return float64(s.HandshakeFailures) })
	return c
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Describe implements prometheus.Collector.
func (c *stateCollector) Describe(out chan<- *prometheus.Desc) {
	out <- clusterInfo
	out <- peerReachable
	out <- replicationLag
	out <- peerClockOffset
	out <- suspectedDeadlocks
	for _, m := range c.metrics {
		out <- m.desc
	}
}

// Collect implements prometheus.Collector.
func (c *stateCollector) Collect(out chan<- prometheus.Metric) {
	state := c.state()
	out <- prometheus.MustNewConstMetric(clusterInfo, prometheus.GaugeValue, 1, state.ClusterID)
	out <- prometheus.MustNewConstMetric(suspectedDeadlocks, prometheus.GaugeValue, float64(state.SuspectedInOneSession), "one")
	out <- prometheus.MustNewConstMetric(suspectedDeadlocks, prometheus.GaugeValue, float64(state.SuspectedBetweenSessions), "several")
	for _, p := range state.Peers {
		out <- prometheus.MustNewConstMetric(peerReachable, prometheus.GaugeValue, boolToFloat(p.Reachable), p.ID)
		if p.ClockOffset != nil {
			out <- prometheus.MustNewConstMetric(peerClockOffset, prometheus.GaugeValue, p.ClockOffset.Seconds(), p.ID)
		}
		if p.Lag != nil {
			out <- prometheus.MustNewConstMetric(replicationLag, prometheus.GaugeValue, float64(*p.Lag), p.ID)
		}
	}
	for _, m := range c.metrics {
		out <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(&state))
	}
}
