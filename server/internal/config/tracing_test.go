package config

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// HF-22.2
func TestTracingCombinesSettingsAndStandardVariables(t *testing.T) {
	const (
		endpoint = "EXPORTER_OTLP_ENDPOINT=http://collector "
		grpc     = "EXPORTER_OTLP_PROTOCOL=grpc "
		base     = "http://collector/v1/traces"
	)
	for _, c := range []struct {
		settings  Tracing
		env, want string
	}{
		{want: "off"},
		{env: "TRACES_SAMPLER=xray", want: "off"},
		{env: endpoint, want: base + " grpc=false 0 []"},
		{env: "EXPORTER_OTLP_ENDPOINT=https://collector/Base/", want: "https://collector/Base/v1/traces "},
		{env: endpoint + "EXPORTER_OTLP_TRACES_ENDPOINT=https://other/Path", want: "https://other/Path "},
		{env: endpoint + "SDK_DISABLED=TRUE", want: "off"},
		{env: endpoint + "TRACES_EXPORTER=none", want: "off"},
		{env: endpoint + "TRACES_SAMPLER=always_off", want: "off"},
		{env: endpoint + grpc + "TRACES_SAMPLER=parentbased_always_on", want: base + " grpc=true 1 []"},
		{env: endpoint + "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=0.25", want: base + " grpc=false 0.25 []"},

		// INSECURE applies only to gRPC without a scheme.
		{env: "EXPORTER_OTLP_ENDPOINT=https://collector EXPORTER_OTLP_INSECURE=true", want: "https://"},
		{env: grpc + "EXPORTER_OTLP_ENDPOINT=https://collector EXPORTER_OTLP_TRACES_INSECURE=true", want: "https://"},
		{env: endpoint + "EXPORTER_OTLP_INSECURE=false", want: "http://"},
		{env: grpc + "EXPORTER_OTLP_ENDPOINT=collector:4317", want: "https://collector:4317"},
		{env: grpc + "EXPORTER_OTLP_ENDPOINT=collector:4317 EXPORTER_OTLP_INSECURE=true", want: "http://collector:4317"},
		{env: grpc + "EXPORTER_OTLP_ENDPOINT=collector:4317 EXPORTER_OTLP_INSECURE=true EXPORTER_OTLP_TRACES_INSECURE=false", want: "https://"},

		// Invalid variables are only warnings.
		{env: endpoint + "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=NaN", want: base + " grpc=false 1 [ignoring OTEL_TRACES_SAMPLER_ARG"},
		{env: endpoint + "TRACES_SAMPLER=xray", want: base + ` grpc=false 0 [ignoring OTEL_TRACES_SAMPLER "xray"`},
		{env: endpoint + "EXPORTER_OTLP_TRACES_PROTOCOL=udp", want: base + " grpc=false 0 [ignoring OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"},
		{env: "EXPORTER_OTLP_ENDPOINT=collector:4318", want: "off [tracing is off: OTEL_EXPORTER_OTLP_ENDPOINT: must be"},
		{env: endpoint + "EXPORTER_OTLP_TRACES_ENDPOINT=https://user:password@other", want: "off [tracing is off: OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: must be"},

		{Tracing{Enabled: new(false)}, endpoint, "off"},
		{Tracing{Enabled: new(true)}, "", "--tracing-enabled requires"},
		{Tracing{Enabled: new(true)}, grpc, "--tracing-enabled requires"},
		{Tracing{Protocol: "http", SampleRatio: new(0.5)}, endpoint + grpc + "TRACES_SAMPLER=xray", base + " grpc=false 0.5 []"},
		{Tracing{Endpoint: "https://own/"}, "EXPORTER_OTLP_TRACES_ENDPOINT=http://other EXPORTER_OTLP_INSECURE=true", "https://own/v1/traces "},
		{Tracing{Endpoint: "collector:4317", Protocol: "grpc"}, "", "--tracing-endpoint: must be"},
		{Tracing{Endpoint: "http://user:password@collector"}, "", "--tracing-endpoint: must be"},
		{Tracing{SampleRatio: new(2.0)}, "", "--tracing-sample-ratio"},
		{Tracing{MaxRate: -1}, "", "--tracing-max-rate"},
	} {
		env := map[string]string{}
		for assignment := range strings.FieldsSeq(c.env) {
			name, value, _ := strings.Cut(assignment, "=")
			env["OTEL_"+name] = value
		}
		c.settings.MaxRate = cmp.Or(c.settings.MaxRate, 1)
		resolved, err := c.settings.Resolve(func(name string) string { return env[name] })
		got := fmt.Sprint("off ", resolved.Warnings)
		if err := cmp.Or(c.settings.Validate(), err); err != nil {
			got = err.Error()
		} else if resolved.URL != nil {
			got = fmt.Sprintf("%s grpc=%t %v %v", resolved.URL, resolved.GRPC, resolved.SampleRatio, resolved.Warnings)
		}
		if !strings.HasPrefix(got, c.want) || strings.Contains(got, "password") {
			t.Errorf("%+v with %q: got %q, want %q", c.settings, c.env, got, c.want)
		}
	}
}
