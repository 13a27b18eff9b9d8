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
type stateCollector func() State

func gauge(name, help string, value float64) prometheus.Metric {
	return prometheus.MustNewConstMetric(prometheus.NewDesc("holdfast_"+name, help, nil, nil), prometheus.GaugeValue, value)
}

func counter(name, help string, value float64) prometheus.Metric {
	return prometheus.MustNewConstMetric(prometheus.NewDesc("holdfast_"+name, help, nil, nil), prometheus.CounterValue, value)
}

// unlabeledMetrics returns the metrics that every State has exactly once.
func unlabeledMetrics(s State) []prometheus.Metric {
	return []prometheus.Metric{
		gauge("sessions", "Number of open sessions.", float64(s.Sessions)),
		gauge("grants", "Number of grants currently held.", float64(s.Grants)),
		gauge("waiters", "Number of requests waiting for a lock.", float64(s.Waiting)),
		gauge("freezes", "Number of frozen prefixes in all namespaces.", float64(s.Freezes)),
		gauge("memory_full", "Whether new sessions, grants and waiters are rejected due to memory pressure (1 or 0).", boolToFloat(s.MemoryFull)),
		gauge("epoch", "Epoch of the node's cluster, which every recovery raises.", float64(s.Epoch)),
		gauge("recovery_grace_seconds", "Time until the grace period ends and grants resume.", s.GraceRemaining.Seconds()),
		gauge("token_lead_seconds", "Time until this node's wall clock reaches the fencing token counter.", s.TokenLead.Seconds()),
		gauge("leader", "Whether this node is the leader (1 or 0).", boolToFloat(s.Leader)),
		gauge("has_leader", "Whether this node knows the current leader (1 or 0).", boolToFloat(s.HasLeader)),
		gauge("term", "Current Raft term.", float64(s.Term)),
		gauge("applied_index", "Raft index of the last entry applied by this node.", float64(s.AppliedIndex)),
		gauge("semantics_version", "Active lock semantics version.", float64(s.SemanticsVersion)),
		gauge("cluster_time_seconds", "Current cluster time. This is a duration, not a Unix timestamp.", s.ClusterTime.Seconds()),
		gauge("snapshot_pause_seconds", "Longest time a snapshot has blocked applying entries since the node started.", s.SnapshotPause.Seconds()),
		gauge("encryption_data_keys", "Number of data keys: 0 without encryption at rest, and more than 1 until old keys are retired.", float64(s.DataKeys)),
		gauge("encryption_key_age_seconds", "Age of the current data key, or 0 without encryption at rest.", s.DataKeyAge.Seconds()),
		gauge("proposer_queued_commands", "Number of commands queued for proposal.", float64(s.ProposerQueued)),
		gauge("proposer_queued_bytes", "Estimated size of the commands queued for proposal.", float64(s.ProposerQueuedBytes)),
		gauge("proposer_in_flight_entries", "Number of Raft entries proposed but not yet applied.", float64(s.ProposerInFlight)),
		counter("proposer_entries_total", "Total number of Raft entries proposed by this node.", float64(s.ProposerEntries)),
		counter("proposer_ticks_total", "Total number of empty entries proposed to advance cluster time or process expirations.", float64(s.ProposerTicks)),
		counter("proposer_stalls_total", "Total number of times an entry failed to commit within the stall timeout.", float64(s.ProposerStalls)),
		counter("proposer_rate_limited_total", "Total number of batches rejected because a proposal queue was full.", float64(s.ProposerRateLimited)),
		counter("requests_shed_total", "Total number of requests rejected or aborted by admission control to limit memory or CPU use.", float64(s.RequestsShed)),
		gauge("ready", "Whether this node passes its readiness check (1 or 0).", boolToFloat(s.Ready)),
		gauge("commit_index", "Raft index of the last entry that this node knows to be committed.", float64(s.CommitIndex)),
		gauge("voters", "Number of voting members.", float64(s.Voters)),
		gauge("failure_tolerance", "Number of voters that this node can reach, minus the quorum.", float64(s.FailureTolerance)),
		gauge("memory_usage_ratio", "Live memory as a fraction of the memory limit.", s.MemoryUsage),
		gauge("connections", "Number of open connections on the client port.", float64(s.Connections)),
		gauge("max_connections", "Number of client connections that the open file limit allows.", float64(s.MaxConnections)),
		counter("connection_attempts_total", "Total number of TCP connections to the client port.", float64(s.ConnectionAttempts)),
		counter("connections_rejected_total", "Total number of new client connections closed for lack of file descriptors or memory.", float64(s.ConnectionsRejected)),
		counter("connection_handshake_failures_total", "Total number of failed TLS handshakes on the client port.", float64(s.HandshakeFailures)),
	}
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Describe implements prometheus.Collector.
func (c stateCollector) Describe(out chan<- *prometheus.Desc) {
	out <- clusterInfo
	out <- peerReachable
	out <- replicationLag
	out <- peerClockOffset
	out <- suspectedDeadlocks
	for _, m := range unlabeledMetrics(State{}) {
		out <- m.Desc()
	}
}

// Collect implements prometheus.Collector.
func (c stateCollector) Collect(out chan<- prometheus.Metric) {
	state := c()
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
	for _, m := range unlabeledMetrics(state) {
		out <- m
	}
}
