//go:build tracing

package tracing

import (
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

const collectorConfig = `
receivers:
  otlp: {protocols: {http: {endpoint: "127.0.0.1:%d"}, grpc: {endpoint: "127.0.0.1:%d"}}}
exporters:
  otlp_http: {endpoint: %q, compression: none}
service:
  pipelines:
    traces: {receivers: [otlp], exporters: [otlp_http]}
`

// collector is an OpenTelemetry Collector process that passes its spans on to the test.
type collector struct {
	httpURL, grpcURL string
	process          *os.Process

	mu    sync.Mutex
	spans map[string]span // by span ID in binary
}

type span struct {
	*tracepb.Span
	node string // the node's name, or empty for a client
}

func startCollector(t *testing.T) *collector {
	port, err := devcluster.FreePorts(1)
	must(t, err)
	c := &collector{
		httpURL: fmt.Sprint("http://127.0.0.1:", port), grpcURL: fmt.Sprint("http://127.0.0.1:", port+1), spans: map[string]span{},
	}
	sink := httptest.NewServer(c)
	t.Cleanup(sink.Close)
	config := filepath.Join(t.TempDir(), "collector.yaml")
	must(t, os.WriteFile(config, fmt.Appendf(nil, collectorConfig, port, port+1, sink.URL), 0o600))
	cmd := exec.CommandContext(t.Context(), root+".bin/otelcol", "--config", config)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{}
	devcluster.DieWithParent(cmd.SysProcAttr)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	c.process = cmd.Process
	eventually(t, func() error {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return c
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var data tracepb.TracesData // has the same encoding as an export request
	if body, err := io.ReadAll(r.Body); err != nil || proto.Unmarshal(body, &data) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range data.GetResourceSpans() {
		attributes, node := map[string]string{}, ""
		for _, kv := range resource.GetResource().GetAttributes() {
			attributes[kv.GetKey()] = kv.GetValue().GetStringValue()
		}
		if attributes["service.name"] == "holdfast" {
			node, _, _ = strings.Cut(attributes["service.instance.id"], "-")
		}
		for _, scope := range resource.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				c.spans[string(s.GetSpanId())] = span{s, node}
			}
		}
	}
}

// describe returns a sorted line for each span of a trace, with its ancestors, links and attributes:
//
//	acquire > Acquire@n2 > forward@n2 > commit@n1 [log entry@n1] outcome=QUEUED
//
// A question mark stands for a span that is missing or has lost the tracestate.
func (c *collector) describe(traceID string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lines []string
	for _, s := range c.spans {
		if hex.EncodeToString(s.GetTraceId()) != traceID {
			continue
		}
		var links []string
		for _, link := range s.GetLinks() {
			links = append(links, c.spans[string(link.GetSpanId())].label())
		}
		lines = append(lines, strings.Join(append([]string{c.path(s), fmt.Sprint(links)}, s.attributes()...), " "))
	}
	slices.Sort(lines)
	return lines
}

func (c *collector) path(s span) string {
	switch {
	case s.GetTraceState() != tracestate:
		return "?"
	case hex.EncodeToString(s.GetParentSpanId()) == callerSpanID:
		return s.label()
	}
	return c.path(c.spans[string(s.GetParentSpanId())]) + " > " + s.label()
}

func (s span) label() string {
	if s.Span == nil {
		return "?"
	}
	name := strings.NewReplacer("holdfast ", "", "holdfast.v1.LockService/", "").Replace(s.GetName())
	return strings.TrimSuffix(name+"@"+s.node, "@")
}

// attributes returns all attributes of a client's span, and the outcome of a node's. Integers appear as #.
func (s span) attributes() []string {
	var out []string
	for _, kv := range s.GetAttributes() {
		key, value := strings.TrimPrefix(kv.GetKey(), "holdfast."), kv.GetValue().GetStringValue()
		if kv.GetValue().GetIntValue() != 0 {
			value = "#"
		}
		if s.node == "" || key == "outcome" || key == "replayed" {
			out = append(out, strings.TrimSuffix(key+"="+value, "="))
		}
	}
	slices.Sort(out)
	return out
}

// expect waits until a trace is connected and includes the given lines of describe.
func (c *collector) expect(t *testing.T, traceID string, want []string) {
	t.Helper()
	eventually(t, func() error {
		got := c.describe(traceID)
		missing := slices.DeleteFunc(slices.Clone(want), func(line string) bool { return slices.Contains(got, line) })
		if text := strings.Join(got, "\n"); len(missing) > 0 || strings.Contains(text, "?") {
			return fmt.Errorf("incomplete trace:\n%s\nmissing:\n%s", text, strings.Join(missing, "\n"))
		}
		return nil
	})
}

var eventually = poll.Poller{Interval: 50 * time.Millisecond, Timeout: time.Minute}.Succeeds

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
