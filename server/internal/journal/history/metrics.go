package history

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	written, dropped prometheus.Counter
	gaps             *prometheus.CounterVec
	size             prometheus.Gauge
	oldest           prometheus.GaugeFunc
}

var causeLabels = map[Cause]string{Snapshot: "snapshot", Corruption: "corruption", Dropped: "dropped"}

func newMetrics(l *Log) *metrics {
	m := &metrics{
		written: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holdfast_history_records_total",
			Help: "Total number of history records written. A hold or wait has two.",
		}),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holdfast_history_dropped_records_total",
			Help: "Total number of history records dropped because the disk was full, failing or too slow.",
		}),
		gaps: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_history_gaps_total",
			Help: "Total number of gaps that arose or were found in the history, by reason.",
		}, []string{"reason"}),
		size: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "holdfast_history_size_bytes",
			Help: "Size of the history files.",
		}),
		oldest: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "holdfast_history_oldest_timestamp_seconds",
			Help: "Unix time of the oldest log entry in the history.",
		}, func() float64 {
			l.mu.Lock()
			defer l.mu.Unlock()
			first := &l.firstBuffer().header
			for _, b := range l.blocks {
				if !b.corrupt.Load() {
					first = &b.header
					break
				}
			}
			return float64(min(first.MinWall, first.To.Wall)) / 1e6
		}),
	}
	for _, label := range causeLabels {
		m.gaps.WithLabelValues(label)
	}
	return m
}

func (m *metrics) countGap(cause Cause) { m.gaps.WithLabelValues(causeLabels[cause]).Inc() }

// Collectors returns the history's Prometheus metrics.
func (l *Log) Collectors() []prometheus.Collector {
	m := l.metrics
	return []prometheus.Collector{m.written, m.dropped, m.gaps, m.size, m.oldest}
}
