package audit

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

type metrics struct {
	records, gaps     *prometheus.CounterVec
	blocked           prometheus.Counter
	buffered, failing prometheus.GaugeFunc
}

func newMetrics(l *Log) *metrics {
	m := &metrics{
		records: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_audit_records_total",
			Help: "Total number of audit records written and synced, by category.",
		}, []string{"category"}),
		gaps: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_audit_gaps_total",
			Help: "Total number of times that a snapshot replaced entries missing from the audit log, by category.",
		}, []string{"category"}),
		blocked: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holdfast_audit_blocked_seconds_total",
			Help: "Total time for which a full audit buffer delayed applying entries.",
		}),
		buffered: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "holdfast_audit_buffered_bytes",
			Help: "Size of the audit records that wait to be written.",
		}, func() float64 {
			l.mu.Lock()
			defer l.mu.Unlock()
			return float64(l.buffered)
		}),
		failing: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "holdfast_audit_write_failing",
			Help: "Whether the last attempt to write the audit log failed (1) or not (0).",
		}, func() float64 {
			if l.Err() != nil {
				return 1
			}
			return 0
		}),
	}
	for _, c := range activity.Categories {
		m.records.WithLabelValues(c.String())
		m.gaps.WithLabelValues(c.String())
	}
	return m
}

// Collectors returns the log's Prometheus metrics.
func (l *Log) Collectors() []prometheus.Collector {
	m := l.metrics
	return []prometheus.Collector{m.records, m.gaps, m.blocked, m.buffered, m.failing}
}
