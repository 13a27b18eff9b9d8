package stats

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// durationBuckets are in seconds. Cluster time has a resolution of one millisecond.
var durationBuckets = []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600}

// Metrics exports lock activity to Prometheus, with a fixed set of series. It is safe for concurrent use.
type Metrics struct {
	journal.NopConsumer

	requests, contended, timeouts prometheus.Counter
	cached                        prometheus.Counter
	warned, rejected              prometheus.Counter
	aborted, reordered            prometheus.Counter
	outcomes                      [lockcmd.Suspended + 1]prometheus.Counter // of acquires
	ends                          [lockcmd.Moved + 1]prometheus.Counter     // nil if not counted
	wait, hold, queue             prometheus.Histogram
}

// NewMetrics creates and registers the metrics.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	const prefix, note = "holdfast_lock_", " Counted on the leader only."
	factory := promauto.With(registry)
	counter := func(name, help string, labels ...string) func(...string) prometheus.Counter {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help + note}, labels).WithLabelValues
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return factory.NewHistogram(prometheus.HistogramOpts{Name: prefix + name, Help: help + note, Buckets: buckets})
	}
	outcome := counter("acquisitions_total", "Total number of finished acquires, by outcome.", "outcome")
	expired := counter("expirations_total", "Total number of grants that expired, by reason.", "reason")
	deadlock := counter("deadlocks_total", "Total number of deadlocks, by resolution.", "resolution")
	violation := counter("order_violations_total", "Total number of requests that violated the order of ranks, by action.", "action")
	return &Metrics{
		requests:  counter("requests_total", "Total number of acquires and conversions, excluding retries and errors.")(),
		contended: counter("contended_total", "Total number of requests that were queued or refused because a lock was held.")(),
		timeouts:  counter("timeouts_total", "Total number of requests that reached their wait limit.")(),
		cached:    counter("cached_grants_total", "Total number of cached grants that ended.")(),
		aborted:   deadlock("aborted"),
		reordered: deadlock("reordered"),
		warned:    violation("allowed"),
		rejected:  violation("rejected"),
		outcomes: [...]prometheus.Counter{
			lockcmd.Granted:          outcome("granted"),
			lockcmd.Held:             outcome("held"),
			lockcmd.WaitLimitReached: outcome("timeout"),
			lockcmd.Suspended:        outcome("suspended"),
			lockcmd.DeadlockVictim:   outcome("deadlock"),
			lockcmd.Cancelled:        outcome("cancelled"),
			lockcmd.SessionEnded:     outcome("cancelled"),
			lockcmd.Revoked:          outcome("cancelled"),
		},
		ends: [lockcmd.Moved + 1]prometheus.Counter{
			lockcmd.SessionTTLExpired: expired("session"),
			lockcmd.LeaseExpired:      expired("lease"),
			lockcmd.MaxHoldExpired:    expired("max_hold"),
			lockcmd.RevokedByOperator: counter("revocations_total", "Total number of grants that an operator revoked.")(),
		},
		wait:  histogram("wait_duration_seconds", "Time that queued requests waited, with any outcome.", durationBuckets),
		hold:  histogram("hold_duration_seconds", "Time from a grant to its end, except for cached grants.", durationBuckets),
		queue: histogram("queue_length", "Length of the queue that a request joined.", prometheus.ExponentialBuckets(1, 2, 15)),
	}
}

// Applied counts an entry if this process proposed it, so that a sum over the nodes counts it once.
func (m *Metrics) Applied(e *journal.Entry) {
	if !e.ProposedLocally {
		return
	}
	effects := &e.Effects
	for i := range effects.Events {
		m.event(&effects.Events[i])
	}
	for i := range effects.Orders {
		if o := &effects.Orders[i]; o.Rejected {
			m.rejected.Inc()
		} else if o.HeldRank != 0 {
			m.warned.Inc()
		}
	}
	for i, c := range e.Commands {
		if refusedClaims(c, &effects.Results[i], effects.Events) != nil {
			m.requests.Inc()
			m.contended.Inc()
			if _, ok := c.(*lockcmd.Acquire); ok {
				m.outcomes[effects.Results[i].Outcome].Inc()
			}
		}
	}
}

func (m *Metrics) event(e *lockcmd.Event) {
	//exhaustive:enforce
	switch e.Kind {
	case lockcmd.EventGranted:
		m.requests.Inc()
		m.outcomes[lockcmd.Granted].Inc()
	case lockcmd.EventConverted:
		m.requests.Inc()
	case lockcmd.EventQueued:
		m.requests.Inc()
		m.contended.Inc()
		m.queue.Observe(float64(e.QueueLength))
	case lockcmd.EventOutcome:
		m.wait.Observe(float64(e.Waited) / 1000)
		if e.Converts == 0 {
			increment(m.outcomes[:], int(e.Outcome))
		}
		if e.Outcome == lockcmd.WaitLimitReached || e.Outcome == lockcmd.Suspended {
			m.timeouts.Inc()
		}
	case lockcmd.EventGrantEnded:
		if e.Grant.WasCached {
			m.cached.Inc()
		} else {
			m.hold.Observe(float64(e.Held) / 1000)
		}
		increment(m.ends[:], int(e.Ended))
	case lockcmd.EventDeadlock:
		if e.Victim == (lockcmd.Index{}) {
			m.reordered.Inc()
		} else {
			m.aborted.Inc()
		}
	case lockcmd.EventSessionEnded, lockcmd.EventReleaseRequested, lockcmd.EventMetadataChanged:
	}
}

func increment(counters []prometheus.Counter, i int) {
	if i < len(counters) && counters[i] != nil {
		counters[i].Inc()
	}
}
