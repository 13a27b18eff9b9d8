package config

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// HF-22.2
func TestTracingCombinesSettingsAndStandardVariables(t *testing.T) {
	const endpoint = "EXPORTER_OTLP_ENDPOINT=http://collector "
	for _, c := range []struct {
		settings  Tracing
		env, want string
	}{
		{want: "off"},
		{env: "TRACES_SAMPLER=xray", want: "off"},
		{env: endpoint, want: "http 0"},
		{env: "EXPORTER_OTLP_TRACES_ENDPOINT=https://collector/path", want: "http 0"},
		{env: endpoint + "SDK_DISABLED=TRUE", want: "off"},
		{env: endpoint + "TRACES_EXPORTER=none", want: "off"},
		{env: endpoint + "TRACES_SAMPLER=always_off", want: "off"},
		{env: endpoint + "TRACES_SAMPLER=parentbased_always_on EXPORTER_OTLP_PROTOCOL=grpc", want: "grpc 1"},
		{env: endpoint + "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=0.25", want: "http 0.25"},
		{env: endpoint + "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=NaN", want: "OTEL_TRACES_SAMPLER_ARG"},
		{env: endpoint + "TRACES_SAMPLER=xray", want: `OTEL_TRACES_SAMPLER "xray"`},
		{env: endpoint + "EXPORTER_OTLP_TRACES_PROTOCOL=udp", want: "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"},
		{env: "EXPORTER_OTLP_ENDPOINT=collector:4317", want: "OTEL_EXPORTER_OTLP_ENDPOINT: must be"},
		{Tracing{Enabled: new(false)}, endpoint, "off"},
		{Tracing{Enabled: new(true)}, "", "--tracing-enabled requires"},
		{Tracing{Protocol: "http", SampleRatio: new(0.5)}, endpoint + "TRACES_SAMPLER=xray EXPORTER_OTLP_PROTOCOL=grpc", "http 0.5"},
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
		got := "off"
		if err := cmp.Or(c.settings.Validate(), err); err != nil {
			got = err.Error()
		} else if resolved != nil {
			got = fmt.Sprint(resolved.Protocol, " ", *resolved.SampleRatio)
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v with %q: got %q, want %q", c.settings, c.env, got, c.want)
		}
	}
}
