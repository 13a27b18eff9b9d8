package raftnode

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

// metrics records the events that only this package sees. It is safe for concurrent use.
type metrics struct {
	leaderChanges, snapshotFailures, hashMismatches prometheus.Counter
	elections, diskWrites, snapshots                prometheus.Histogram

	mu         sync.Mutex
	leaderTerm uint64    // term of the last known leader, or 0 before the first
	lostAt     time.Time // when that leader was lost; zero while it is known

	writes       int                // number of disk writes
	recentWrites [128]time.Duration // ring of their durations
}

func newMetrics() *metrics {
	return &metrics{
		leaderChanges: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holdfast_leader_changes_total",
			Help: "Total number of newly elected leaders that this node has seen, excluding the first since it started.",
		}),
		snapshotFailures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holdfast_snapshot_failures_total",
			Help: "Total number of snapshots that this node failed to write.",
		}),
		hashMismatches: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holdfast_state_hash_mismatches_total",
			Help: "Total number of comparisons in which another member's state differed from this node's.",
		}),
		elections: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "holdfast_election_duration_seconds",
			Help:    "Time from noticing the loss of a leader to learning of a newly elected one.",
			Buckets: prometheus.ExponentialBuckets(0.005, 2, 14),
		}),
		diskWrites: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "holdfast_disk_write_duration_seconds",
			Help:    "Duration of writes to the Raft log, term and vote, including fsync.",
			Buckets: prometheus.ExponentialBuckets(0.000_125, 2, 16),
		}),
		snapshots: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "holdfast_snapshot_duration_seconds",
			Help:    "Time to write a snapshot and compact the log.",
			Buckets: prometheus.ExponentialBuckets(0.01, 4, 8),
		}),
	}
}

// observeLeader records that the node lost its leader, or learned of the leader of term.
// Reconnecting to the leader of the same term is not an election.
func (m *metrics) observeLeader(known bool, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !known {
		m.lostAt = time.Now()
		return
	}
	if m.leaderTerm != 0 && term != m.leaderTerm {
		m.leaderChanges.Inc()
		if !m.lostAt.IsZero() {
			m.elections.Observe(time.Since(m.lostAt).Seconds())
		}
	}
	m.leaderTerm, m.lostAt = term, time.Time{}
}

func (m *metrics) observeWrite(d time.Duration) {
	m.diskWrites.Observe(d.Seconds())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recentWrites[m.writes%len(m.recentWrites)] = d
	m.writes++
}

// WriteLatency returns the median duration of the last 128 writes to the log, or 0 before the first.
func (n *Node) WriteLatency() time.Duration {
	n.metrics.mu.Lock()
	recent, count := n.metrics.recentWrites, min(n.metrics.writes, len(n.metrics.recentWrites))
	n.metrics.mu.Unlock()
	slices.Sort(recent[:count])
	return recent[count/2]
}

// Collectors returns the node's Prometheus metrics, for the caller to register.
func (n *Node) Collectors() []prometheus.Collector {
	m := n.metrics
	findings := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holdfast_rollback_findings",
		Help: "Number of rollbacks that this node has found and no operator has cleared.",
	}, func() float64 { return float64(len(n.guard.Findings())) })
	return []prometheus.Collector{findings, m.leaderChanges, m.snapshotFailures, m.hashMismatches, m.elections, m.diskWrites, m.snapshots}
}

// LogIndexes returns the last index that this node knows to be committed, and the last in its log.
func (n *Node) LogIndexes() (committed, last uint64) { return n.raft.CommitIndex(), n.raft.LastIndex() }

// MatchIndex returns the last index that a member acknowledged to this node in the current term. It
// returns 0 if there is none, or if the last append failed.
func (n *Node) MatchIndex(id string) uint64 {
	return n.transport.Progress(raft.ServerID(id)).Match(n.Term())
}
