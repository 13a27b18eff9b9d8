package config

import (
	"cmp"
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
		return checkCollectorURL("--tracing-endpoint", t.Endpoint)
	}
	return nil
}

// Resolve returns nil if tracing is off. Otherwise it returns the settings with Protocol and
// SampleRatio filled in from the standard OpenTelemetry variables, which rank below the settings.
func (t Tracing) Resolve(getenv func(string) string) (*Tracing, error) {
	keyword := func(name string) string { return strings.ToLower(strings.TrimSpace(getenv(name))) }
	variable := func(suffix string) string {
		if specific := "OTEL_EXPORTER_OTLP_TRACES_" + suffix; getenv(specific) != "" {
			return specific
		}
		return "OTEL_EXPORTER_OTLP_" + suffix
	}
	endpoint, sampler := cmp.Or(t.Endpoint, keyword(variable("ENDPOINT"))), keyword("OTEL_TRACES_SAMPLER")
	enabled := endpoint != "" && keyword("OTEL_SDK_DISABLED") != "true" && sampler != "always_off" &&
		strings.Contains(cmp.Or(keyword("OTEL_TRACES_EXPORTER"), "otlp"), "otlp")
	switch {
	case !*cmp.Or(t.Enabled, &enabled):
		return nil, nil
	case endpoint == "":
		return nil, Errorf("set --tracing-endpoint or OTEL_EXPORTER_OTLP_ENDPOINT", "--tracing-enabled requires an endpoint")
	}
	switch protocol := cmp.Or(t.Protocol, keyword(variable("PROTOCOL"))); protocol {
	case "", "http", "http/protobuf", "http/json":
		t.Protocol = "http"
	case "grpc":
		t.Protocol = protocol
	default:
		return nil, Errorf("", "%s %q: must be http/protobuf, http/json or grpc", variable("PROTOCOL"), protocol)
	}
	var err error
	if t.SampleRatio == nil {
		t.SampleRatio, err = samplerRatio(sampler, keyword("OTEL_TRACES_SAMPLER_ARG"))
	}
	return &t, cmp.Or(err, checkCollectorURL(variable("ENDPOINT"), endpoint))
}

// samplerRatio treats every sampler as parent-based, since anything else would break callers' traces.
func samplerRatio(sampler, argument string) (*float64, error) {
	switch strings.TrimPrefix(sampler, "parentbased_") {
	case "", "always_off":
		return new(0.0), nil
	case "always_on":
		return new(1.0), nil
	case "traceidratio":
		if ratio, err := strconv.ParseFloat(cmp.Or(argument, "1"), 64); err == nil && isRatio(ratio) {
			return &ratio, nil
		}
		return nil, Errorf("", "OTEL_TRACES_SAMPLER_ARG %q: must be between 0 and 1", argument)
	}
	return nil, Errorf("set --tracing-sample-ratio to override it",
		"OTEL_TRACES_SAMPLER %q: must be always_on, always_off or traceidratio, with or without parentbased_", sampler)
}

func isRatio(x float64) bool { return x >= 0 && x <= 1 }

// checkCollectorURL does not quote the URL, which may contain a password.
func checkCollectorURL(source, text string) error {
	if _, err := parse.URL(text); err != nil {
		return Errorf("for example http://localhost:4318; put credentials in OTEL_EXPORTER_OTLP_HEADERS", "%s: %v", source, err)
	}
	return nil
}
