package authn

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

// methodNone labels requests without credentials.
const methodNone auth.Method = "none"

type metrics struct {
	attempts    *prometheus.CounterVec
	successes   map[auth.Method]prometheus.Counter // children of attempts, for the hot path
	keys        *prometheus.GaugeVec
	refreshes   *prometheus.CounterVec
	refreshedAt *prometheus.GaugeVec
}

func newMetrics() *metrics {
	m := &metrics{
		attempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_authentications_total",
			Help: "Total number of authentication attempts, by method and result.",
		}, []string{"method", "result"}),
		successes: make(map[auth.Method]prometheus.Counter),
		keys: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "holdfast_oidc_keys",
			Help: "Number of trusted signing keys of an OIDC provider.",
		}, []string{"provider"}),
		refreshes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_oidc_key_refreshes_total",
			Help: "Total number of attempts to fetch the signing keys of an OIDC provider, by result.",
		}, []string{"provider", "result"}),
		refreshedAt: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "holdfast_oidc_key_refresh_timestamp_seconds",
			Help: "Unix time at which this process last fetched the signing keys of an OIDC provider, or 0.",
		}, []string{"provider"}),
	}
	for _, method := range []auth.Method{auth.MethodToken, auth.MethodCertificate, auth.MethodOIDC} {
		m.successes[method] = m.attempts.WithLabelValues(string(method), "ok")
	}
	return m
}

// Collectors returns the Authenticator's metrics, for the caller to register.
func (a *Authenticator) Collectors() []prometheus.Collector {
	return []prometheus.Collector{a.metrics.attempts, a.metrics.keys, a.metrics.refreshes, a.metrics.refreshedAt}
}

func (m *metrics) observe(method auth.Method, err error) {
	result := "invalid"
	switch {
	case err == nil:
		m.successes[method].Inc()
		return
	case errors.Is(err, ErrNoCredentials):
		result = "missing"
	case errors.Is(err, ErrUnavailable):
		result = "unavailable"
	case errors.Is(err, errExpired):
		result = "expired"
	}
	m.attempts.WithLabelValues(string(method), result).Inc()
}

func (m *metrics) observeKeyRefresh(provider string, err error) {
	refreshedAt := m.refreshedAt.WithLabelValues(provider) // exported as 0 until the first success
	if err != nil {
		m.refreshes.WithLabelValues(provider, "error").Inc()
		return
	}
	m.refreshes.WithLabelValues(provider, "ok").Inc()
	refreshedAt.SetToCurrentTime()
}
