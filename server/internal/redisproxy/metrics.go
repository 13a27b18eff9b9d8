package redisproxy

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

// Values of the result label. A lock that is taken is not a failure.
const (
	resultOK          = "ok"
	resultRefused     = "refused"
	resultDenied      = "denied"
	resultUnavailable = "unavailable"
)

type metrics struct {
	registry    *prometheus.Registry
	commands    *prometheus.CounterVec
	duration    *prometheus.HistogramVec
	connections prometheus.Gauge
	evictions   prometheus.Counter
}

func newMetrics() *metrics {
	const prefix = "holdfast_redis_proxy_"
	m := &metrics{
		registry: prometheus.NewRegistry(),
		commands: prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + "commands_total",
			Help: "Commands by name and result: ok, refused, denied or unavailable."}, []string{"command", "result"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: prefix + "command_duration_seconds",
			Help: "Time to execute a command.", Buckets: prometheus.ExponentialBuckets(0.001, 2.5, 11)}, []string{"command"}),
		connections: prometheus.NewGauge(prometheus.GaugeOpts{Name: prefix + "connections", Help: "Open client connections."}),
		evictions: prometheus.NewCounter(prometheus.CounterOpts{Name: prefix + "evicted_connections_total",
			Help: "Connections that were closed to stay within --max-connections."}),
	}
	m.registry.MustRegister(m.commands, m.duration, m.connections, m.evictions,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	// An alert misses the first increment of a series that did not exist before.
	for _, command := range []string{"set", "eval", "evalsha", "auth", "hello"} {
		m.commands.WithLabelValues(command, resultUnavailable)
	}
	return m
}

func (m *metrics) observe(command, result string, duration time.Duration) {
	if connCommands[command].run == nil && keyCommands[command].run == nil {
		command = "other"
	}
	command = strings.ToLower(command)
	m.commands.WithLabelValues(command, result).Inc()
	m.duration.WithLabelValues(command).Observe(duration.Seconds())
}

func resultOf(err error) string {
	if err == nil {
		return resultOK
	}
	if reply, ok := errors.AsType[wire.Error](err); ok {
		if reply == errNoAuth || strings.HasPrefix(string(reply), "WRONGPASS") {
			return resultDenied
		}
		return resultRefused
	}
	switch connect.CodeOf(err) {
	case connect.CodeUnauthenticated, connect.CodePermissionDenied:
		return resultDenied
	case connect.CodeInvalidArgument, connect.CodeFailedPrecondition, connect.CodeResourceExhausted:
		return resultRefused
	}
	return resultUnavailable
}

// AdminHandler serves /healthz and /metrics. They do not depend on the cluster, and name no lock or principal.
func (s *Server) AdminHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.metrics.registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	return mux
}
