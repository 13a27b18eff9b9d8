package config

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

// Tracing configures OpenTelemetry tracing (HF-22).
type Tracing struct {
	Enabled     *bool    `key:"enabled" help:"export traces (default: true if an endpoint is set, unless OTEL_SDK_DISABLED or OTEL_TRACES_EXPORTER turns tracing off)"`
	Endpoint    string   `key:"endpoint" help:"base URL of an OTLP collector, such as http://localhost:4318 (default: OTEL_EXPORTER_OTLP_ENDPOINT)"`
	Protocol    string   `key:"protocol" help:"OTLP transport: http or grpc (default: from OTEL_EXPORTER_OTLP_PROTOCOL, or http)"`
	SampleRatio *float64 `key:"sample_ratio" help:"fraction of requests without a trace context that start a trace (default: from OTEL_TRACES_SAMPLER, or 0)"`
	MaxRate     int      `key:"max_rate" default:"100" help:"maximum number of operations from this node's clients that are traced per second"`
	LockNames   bool     `key:"lock_names" default:"true" help:"include lock names and owner keys in spans"`
}

const maxTracingRate = 100_000

// Validate checks the tracing settings.
func (t Tracing) Validate() error {
	switch {
	case t.Protocol != "" && t.Protocol != "http" && t.Protocol != "grpc":
		return Errorf("", "--tracing-protocol %q: must be http or grpc", t.Protocol)
	case t.SampleRatio != nil && !isRatio(*t.SampleRatio):
		return Errorf("", "--tracing-sample-ratio %v: must be between 0 and 1", *t.SampleRatio)
	case t.MaxRate < 1 || t.MaxRate > maxTracingRate:
		return Errorf("", "--tracing-max-rate %d: must be between 1 and %d", t.MaxRate, maxTracingRate)
	case t.Endpoint != "":
		if _, err := parse.URL(t.Endpoint); err != nil { // the error does not quote the URL, which may contain a password
			return Errorf("for example http://localhost:4318; put credentials in OTEL_EXPORTER_OTLP_HEADERS", "--tracing-endpoint: %v", err)
		}
	}
	return nil
}

// TraceExport says where a node sends its spans, and how many.
type TraceExport struct {
	URL         *url.URL // with the path for traces; nil if tracing is off
	GRPC        bool
	SampleRatio float64
	// Warnings lists the OTEL_* variables that are ignored. They are often set for all workloads at once, so
	// the OpenTelemetry specification forbids failing on them.
	Warnings []string
}

func (e *TraceExport) warnf(format string, args ...any) {
	e.Warnings = append(e.Warnings, fmt.Sprintf(format, args...))
}

// otelEnv looks up the standard OpenTelemetry variables.
type otelEnv func(string) string

func (env otelEnv) keyword(name string) string { return strings.ToLower(strings.TrimSpace(env(name))) }

// exporterVariable returns the name of the variable that applies to traces.
func (env otelEnv) exporterVariable(suffix string) string {
	if specific := "OTEL_EXPORTER_OTLP_TRACES_" + suffix; env.keyword(specific) != "" {
		return specific
	}
	return "OTEL_EXPORTER_OTLP_" + suffix
}

// Resolve combines valid settings with the standard OpenTelemetry variables, which rank below them.
func (t Tracing) Resolve(getenv func(string) string) (TraceExport, error) {
	var export TraceExport
	env := otelEnv(getenv)
	enabled := cmp.Or(t.Endpoint, env.keyword(env.exporterVariable("ENDPOINT"))) != "" &&
		env.keyword("OTEL_SDK_DISABLED") != "true" && env.keyword("OTEL_TRACES_SAMPLER") != "always_off" &&
		strings.Contains(cmp.Or(env.keyword("OTEL_TRACES_EXPORTER"), "otlp"), "otlp")
	if !*cmp.Or(t.Enabled, &enabled) {
		return export, nil
	}
	switch protocol := cmp.Or(t.Protocol, env.keyword(env.exporterVariable("PROTOCOL"))); protocol {
	case "", "http", "http/protobuf", "http/json":
	case "grpc":
		export.GRPC = true
	default:
		export.warnf("ignoring %s %q: must be http/protobuf, http/json or grpc", env.exporterVariable("PROTOCOL"), protocol)
	}
	var err error
	export.URL, err = t.collectorURL(env, export.GRPC)
	switch {
	case err != nil && t.Enabled != nil:
		return export, Errorf("set --tracing-endpoint or OTEL_EXPORTER_OTLP_ENDPOINT", "--tracing-enabled requires an endpoint: %v", err)
	case err != nil: // no default applies, because the headers are meant for that collector
		export.warnf("tracing is off: %v", err)
	case t.SampleRatio != nil:
		export.SampleRatio = *t.SampleRatio
	default:
		export.useSampler(env.keyword("OTEL_TRACES_SAMPLER"), env.keyword("OTEL_TRACES_SAMPLER_ARG"))
	}
	return export, nil
}

// collectorURL follows "Endpoint" and "Insecure" in the OTLP exporter specification: a scheme always decides about TLS.
func (t Tracing) collectorURL(env otelEnv, grpc bool) (*url.URL, error) {
	variable := env.exporterVariable("ENDPOINT")
	endpoint := cmp.Or(t.Endpoint, strings.TrimSpace(env(variable)))
	if grpc && !strings.Contains(endpoint, "://") {
		scheme := "https://"
		if env.keyword(env.exporterVariable("INSECURE")) == "true" {
			scheme = "http://"
		}
		endpoint = scheme + endpoint
	}
	u, err := parse.URL(endpoint)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", variable, err)
	}
	if t.Endpoint != "" || variable == "OTEL_EXPORTER_OTLP_ENDPOINT" { // a base URL
		u.Path = strings.TrimRight(u.Path, "/") + "/v1/traces"
	}
	return u, nil
}

// useSampler treats every sampler as parent-based, since anything else would break callers' traces.
func (e *TraceExport) useSampler(sampler, argument string) {
	switch strings.TrimPrefix(sampler, "parentbased_") {
	case "", "always_off":
	case "always_on":
		e.SampleRatio = 1
	case "traceidratio":
		ratio, err := strconv.ParseFloat(cmp.Or(argument, "1"), 64)
		if err != nil || !isRatio(ratio) {
			e.warnf("ignoring OTEL_TRACES_SAMPLER_ARG %q: must be between 0 and 1", argument)
			ratio = 1
		}
		e.SampleRatio = ratio
	default:
		e.warnf("ignoring OTEL_TRACES_SAMPLER %q: must be always_on, always_off or traceidratio, with or without parentbased_", sampler)
	}
}

func isRatio(x float64) bool { return x >= 0 && x <= 1 }
