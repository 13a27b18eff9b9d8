package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1" // registers the method descriptors
)

// newResults returns the counter from which availability is computed. Unlike those of
// holdfast_requests_total, its series exist from the start, so rate() sees the first burst of errors.
func newResults() *prometheus.CounterVec {
	results := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holdfast_request_results_total",
		Help: "Total number of unary client requests completed by this node, by result.",
	}, []string{"result"})
	for _, result := range []string{"ok", "client_error", "server_error"} {
		results.WithLabelValues(result)
	}
	return results
}

// resultCounter returns the counter for a status code. It returns nil for a stream, which ends with
// an error even in a graceful shutdown.
func (m *Metrics) resultCounter(method, code string) prometheus.Counter {
	name := protoreflect.FullName("holdfast.v1." + strings.ReplaceAll(method, "/", "."))
	descriptor, _ := protoregistry.GlobalFiles.FindDescriptorByName(name) // nil for an unknown method
	if d, ok := descriptor.(protoreflect.MethodDescriptor); ok && d.IsStreamingServer() {
		return nil
	}
	switch code {
	case "ok":
		return m.results.WithLabelValues("ok")
	case "unavailable", "internal", "unknown", "data_loss":
		return m.results.WithLabelValues("server_error")
	}
	return m.results.WithLabelValues("client_error")
}
