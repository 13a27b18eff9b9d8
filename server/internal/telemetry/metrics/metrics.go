// Package metrics exports a node's Prometheus metrics. Only the leader counts operations, so
// summing over all nodes gives the cluster total. Lock table gauges have the same value on every
// node, apart from replication lag, and must not be summed.
package metrics

import (
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
)

// State holds the values that are sampled on each scrape. The help strings in unlabeledMetrics
// describe them.
type State struct {
	Sessions, Grants, Waiting uint64
	Freezes                   int
	Epoch                     uint32
	GraceRemaining            time.Duration
	TokenLead                 time.Duration
	MemoryFull                bool
	Leader                    bool
	HasLeader                 bool
	Term, AppliedIndex        uint64
	SemanticsVersion          uint32
	ClusterTime               time.Duration
	SnapshotPause             time.Duration
	DataKeys                  int
	DataKeyAge                time.Duration

	// Suspected deadlocks by their number of sessions. Only the leader counts them.
	SuspectedInOneSession, SuspectedBetweenSessions int

	ProposerQueued      int // commands
	ProposerQueuedBytes int
	ProposerInFlight    int // entries
	ProposerEntries     uint64
	ProposerTicks       uint64
	ProposerStalls      uint64
	ProposerRateLimited uint64

	RequestsShed uint64

	ClusterID        string
	Ready            bool
	CommitIndex      uint64
	Voters           int
	FailureTolerance int // negative without a quorum
	Peers            []Peer

	MemoryUsage                 float64
	Connections, MaxConnections int64
	ConnectionAttempts          uint64
	ConnectionsRejected         uint64
	HandshakeFailures           uint64
}

// Peer is this node's view of another member.
type Peer struct {
	ID          string
	Reachable   bool
	Lag         *uint64        // entries; nil unless this node is the leader and has heard from the member
	ClockOffset *time.Duration // nil if it is unknown
}

// Metrics holds one node's collectors in a private registry. It is safe for concurrent use.
type Metrics struct {
	journal.NopConsumer

	registry        *prometheus.Registry
	operations      *prometheus.CounterVec
	commitDuration  prometheus.Histogram
	entryCommands   prometheus.Histogram
	forwarded       prometheus.Histogram
	requests        *prometheus.CounterVec
	results         *prometheus.CounterVec
	requestDuration *prometheus.HistogramVec
	parked          prometheus.Gauge
	streams         prometheus.Gauge

	operationCache labelCache[prometheus.Counter]
	requestCache   labelCache[requestMetrics]
}

type requestMetrics struct {
	count    prometheus.Counter
	duration prometheus.Observer
	result   prometheus.Counter // nil for streams
}

// labelCache caches the children of a metric vector with two labels, because WithLabelValues is
// much slower than an increment.
type labelCache[M any] struct {
	mu       sync.RWMutex
	children map[[2]string]M
}

func (b *labelCache[M]) get(first, second string, create func() M) M {
	key := [2]string{first, second}
	b.mu.RLock()
	m, ok := b.children[key]
	b.mu.RUnlock()
	if !ok {
		m = create()
		b.mu.Lock()
		b.children[key] = m
		b.mu.Unlock()
	}
	return m
}

// New creates and registers the metrics. It calls state on every scrape.
func New(nodeID, version string, state func() State) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		results:  newResults(),
		operations: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_operations_total",
			Help: "Total number of client commands applied, by kind and outcome. Counted on the leader only.",
		}, []string{"kind", "outcome"}),
		commitDuration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "holdfast_commit_duration_seconds",
			Help:    "Time on the leader from submitting a batch of commands to receiving its results.",
			Buckets: prometheus.ExponentialBuckets(0.000_25, 2, 14),
		}),
		entryCommands: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "holdfast_entry_commands",
			Help:    "Number of commands per applied Raft entry.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 13),
		}),
		forwarded: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "holdfast_forward_batch_requests",
			Help:    "Number of requests per batch forwarded to the leader.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 11),
		}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_requests_total",
			Help: "Total number of client requests completed by this node, by method and status code.",
		}, []string{"method", "code"}),
		requestDuration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "holdfast_request_duration_seconds",
			Help:    "Client request latency, including time spent waiting for locks.",
			Buckets: prometheus.ExponentialBuckets(0.000_5, 4, 10),
		}, []string{"method"}),
		parked: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "holdfast_blocked_requests",
			Help: "Number of requests blocked on this node waiting for a lock.",
		}),
		streams: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "holdfast_streams",
			Help: "Number of open event streams on this node.",
		}),
		operationCache: labelCache[prometheus.Counter]{children: make(map[[2]string]prometheus.Counter)},
		requestCache:   labelCache[requestMetrics]{children: make(map[[2]string]requestMetrics)},
	}
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "holdfast_node_info",
		Help:        "Constant 1, labeled with the node ID and server version.",
		ConstLabels: prometheus.Labels{"node": nodeID, "version": version},
	})
	info.Set(1)
	m.registry.MustRegister(info, m.operations, m.commitDuration, m.entryCommands, m.forwarded, m.requests, m.requestDuration,
		m.results, m.parked, m.streams, stateCollector(state),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Handler serves the metrics.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})
}

// Registry returns the node's registry.
func (m *Metrics) Registry() *prometheus.Registry { return m.registry }

// Operations counts n applied commands with the same kind and outcome.
func (m *Metrics) Operations(kind, outcome string, n int) {
	m.operationCache.get(kind, outcome, func() prometheus.Counter {
		return m.operations.WithLabelValues(kind, outcome)
	}).Add(float64(n))
}

// Committed records the commit latency of a batch.
func (m *Metrics) Committed(latency time.Duration) { m.commitDuration.Observe(latency.Seconds()) }

// Applied records the number of commands in an applied entry.
func (m *Metrics) Applied(e *journal.Entry) { m.entryCommands.Observe(float64(len(e.Commands))) }

// Forwarded records the size of a batch forwarded to the leader.
func (m *Metrics) Forwarded(calls int) { m.forwarded.Observe(float64(calls)) }

// Called records a completed client request.
func (m *Metrics) Called(method, code string, latency time.Duration) {
	c := m.requestCache.get(method, code, func() requestMetrics {
		return requestMetrics{m.requests.WithLabelValues(method, code), m.requestDuration.WithLabelValues(method), m.resultCounter(method, code)}
	})
	c.count.Inc()
	if c.result != nil {
		c.result.Inc()
	}
	c.duration.Observe(latency.Seconds())
}

// Parked records the start (+1) or end (-1) of a blocking request.
func (m *Metrics) Parked(delta int) { m.parked.Add(float64(delta)) }

// Streams records the start (+1) or end (-1) of an event stream.
func (m *Metrics) Streams(delta int) { m.streams.Add(float64(delta)) }
