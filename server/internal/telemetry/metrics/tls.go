package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

// RegisterInsecure exports whether the node runs in insecure mode (HF-13.2).
func (m *Metrics) RegisterInsecure(insecure bool) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holdfast_insecure",
		Help: "1 if the node was started with --insecure and lacks TLS or authentication.",
	}, func() float64 { return boolToFloat(insecure) }))
}

// RegisterTLS exports the state of a port's certificate and CAs.
func (m *Metrics) RegisterTLS(port string, status func() certstore.Status) {
	registry := prometheus.WrapRegistererWith(prometheus.Labels{"port": port}, m.registry)
	registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "holdfast_tls_certificate_expiry_timestamp_seconds",
			Help: "Unix time at which the certificate in use, or one of its intermediate CAs, expires.",
		}, func() float64 { return float64(status().Expiry.Unix()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "holdfast_tls_reload_failed",
			Help: "1 while the TLS files on disk are invalid and the node uses earlier ones.",
		}, func() float64 { return boolToFloat(status().ReloadFailed) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "holdfast_tls_reload_failures_total",
			Help: "Total number of changes to the TLS files that were rejected.",
		}, func() float64 { return float64(status().ReloadFailures) }))
	if !status().CAExpiry.IsZero() {
		registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "holdfast_tls_ca_expiry_timestamp_seconds",
			Help: "Unix time at which the first of the trusted CAs expires.",
		}, func() float64 { return float64(status().CAExpiry.Unix()) }))
	}
}
