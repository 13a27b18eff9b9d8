//go:build tracing

// Package tracing checks the traces that a real collector receives. Run it with `make tracing-e2e`,
// which builds the collector and the four SDKs.
package tracing

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

const (
	root         = "../../../"
	binary       = root + "bin/holdfast"
	callerSpanID = "00000000000000aa"
	tracestate   = "vendor=value"
)

// job is a lock to acquire as part of a new trace.
type job struct{ traceID, name, endpoint, collectorURL string }

func (j job) traceparent() string { return "00-" + j.traceID + "-" + callerSpanID + "-01" }

func (j job) attach(ctx context.Context) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": j.traceparent(), "tracestate": tracestate})
}

type client func(context.Context, job) error

// runGoClient waits for a lock and uses every operation of its handle. It then acquires the lock
// again with lock names turned off.
func runGoClient(ctx context.Context, j job) error {
	exporter := otlptracehttp.NewUnstarted(otlptracehttp.WithEndpointURL(j.collectorURL + "/v1/traces"))
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))
	use := func(option holdfast.Option, f func(*holdfast.Lock) error) error {
		c, err := holdfast.New(holdfast.Endpoints(j.endpoint), holdfast.WithTracerProvider(provider), option)
		if err != nil {
			return err
		}
		return errors.Join(f(c.Lock(j.name)), c.Close(ctx))
	}
	return errors.Join(exporter.Start(ctx), use(holdfast.WithLeaderFollowing(false), func(l *holdfast.Lock) error {
		h, err := l.Shared().Acquire(j.attach(ctx), holdfast.WithLease(10*time.Minute))
		if err != nil {
			return err
		}
		_, work := provider.Tracer("test").Start(h.Context(), "work")
		work.End()
		return errors.Join(h.Upgrade(ctx), h.Renew(ctx), h.Release(ctx))
	}), use(holdfast.WithTraceLockNames(false), func(l *holdfast.Lock) error {
		h, err := l.Acquire(j.attach(ctx))
		if err != nil {
			return err
		}
		return h.Release(ctx)
	}), provider.Shutdown(ctx))
}

func runHTTPClient(ctx context.Context, j job) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, j.endpoint+holdfastv1connect.LockServiceAcquireProcedure,
		strings.NewReader(fmt.Sprintf(`{"name": %q, "wait": "300s", "ttl": "600s"}`, j.name)))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Traceparent": {j.traceparent()}, "Tracestate": {tracestate}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

// program runs a command line in which ENDPOINT and NAME are placeholders.
func program(line string) client {
	return func(ctx context.Context, j job) error {
		args := strings.Fields(strings.NewReplacer("ENDPOINT", j.endpoint, "NAME", j.name).Replace(line))
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "TRACEPARENT="+j.traceparent(), "TRACESTATE="+tracestate,
			"OTEL_EXPORTER_OTLP_ENDPOINT="+j.collectorURL, "PYTHONPATH="+root+".cache/tracing/python",
			"CLASSPATH="+root+".cache/tracing/java/*:"+root+"conformance/drivers/java/target/lib/*")
		cmd.Stderr = os.Stderr
		return cmd.Run()
	}
}

// fixture is a cluster that n1 leads. Clients connect to n2.
type fixture struct {
	*collector
	nodes  []*devcluster.Node
	holder *holdfast.Client
}

func start(t *testing.T) *fixture {
	f := &fixture{collector: startCollector(t)}
	exporters := [][]string{{"--tracing-endpoint", f.grpcURL, "--tracing-protocol", "grpc"}, nil, {"--tracing-endpoint", f.httpURL}}
	cluster, err := devcluster.New(devcluster.Config{
		Binary: binary, Dir: t.TempDir(), Nodes: 3,
		ServerArgs: []string{"--log-level", "debug", "--timing", "wan", "--tracing-max-rate", "100000"},
		NodeArgs:   func(i int) []string { return exporters[i] },
		// With a timeout of an hour, a node that waited for the collector would fail the test.
		Env: []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + f.httpURL, "OTEL_BSP_SCHEDULE_DELAY=50",
			"OTEL_BSP_EXPORT_TIMEOUT=3600000", "OTEL_EXPORTER_OTLP_TIMEOUT=3600000", "OTEL_BSP_MAX_QUEUE_SIZE=128"},
	})
	must(t, err)
	f.nodes = cluster.Nodes
	t.Cleanup(func() {
		for _, node := range f.nodes {
			node.Kill()
		}
	})
	must(t, cluster.Start(t.Context()))
	f.holder, err = holdfast.New(holdfast.Endpoints(f.nodes[1].ClientURL), holdfast.WithLeaderFollowing(false))
	must(t, err)
	return f
}

func (f *fixture) newJob(name string) job {
	return job{fmt.Sprintf("%032x", rand.Uint64()), name, f.nodes[1].ClientURL, f.httpURL}
}

// contend holds the job's lock until the client is queued and whileQueued has returned.
func (f *fixture) contend(t *testing.T, j job, run client, whileQueued func()) {
	h, err := f.holder.Lock(j.name).Acquire(f.newJob(j.name).attach(t.Context()))
	must(t, err)
	done := make(chan error, 1)
	go func() { done <- run(t.Context(), j) }()
	eventually(t, func() error {
		if len(done) > 0 {
			t.Fatalf("the client finished without waiting: %v", <-done)
		}
		if !slices.ContainsFunc(f.describe(j.traceID), func(line string) bool { return strings.Contains(line, "QUEUED") }) {
			return errors.New("no span shows a queued request")
		}
		return nil
	})
	whileQueued()
	must(t, h.Release(t.Context()))
	must(t, <-done)
}

func (f *fixture) transferLeadership(t *testing.T, to string) {
	cluster := holdfastv1connect.NewClusterServiceClient(rpcclient.New(http.DefaultClient, f.nodes[1].ClientURL))
	_, err := cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{NodeId: to})
	must(t, err)
}

func sdkSpans(name string) []string {
	return []string{
		"acquire [] lock=" + name + " mode=shared token=#",
		"acquire > Acquire@n2 [Execute@n2]",
		"acquire > Acquire@n2 > forward@n2 [forward batch@n2]",
		"acquire > Acquire@n2 > forward@n2 > commit@n1 [log entry@n1] outcome=QUEUED",
		"acquire > Acquire@n2 > forward@n2 > wait@n1 [commit@n1] outcome=GRANTED",
		"hold [] end=released grant=# lock=" + name,
		"hold > Convert@n2 > forward@n2 > commit@n1 [log entry@n1] outcome=GRANTED",
		"hold > Renew@n2 > forward@n2 > commit@n1 [log entry@n1] outcome=DONE",
		"hold > Release@n2 > forward@n2 > commit@n1 [log entry@n1] outcome=DONE",
		"acquire [] mode=exclusive token=#",
		"hold [] end=released grant=#",
	}
}

// TestTracing covers HF-22.1, HF-22.3, HF-22.4 and HF-22.5.
func TestTracing(t *testing.T) {
	f := start(t)
	const work = "hold > work []"
	blocking := []string{
		"Acquire@n2 > forward@n2 > commit@n1 [log entry@n1] outcome=QUEUED",
		"Acquire@n2 > forward@n2 > wait@n1 [commit@n1] outcome=GRANTED",
	}
	for _, c := range []struct {
		name string
		run  client
		want []string
	}{
		{"go", runGoClient, append(sdkSpans("go"), work)},
		{"python", program(root + "sdk-python/.venv/bin/python testdata/client.py ENDPOINT NAME"), append(sdkSpans("python"), work)},
		{"java", program("java -XX:TieredStopAtLevel=1 testdata/Client.java ENDPOINT NAME"), sdkSpans("java")},
		{"ts", program("node testdata/client.cjs ENDPOINT NAME"), append(sdkSpans("ts"), work)},
		{"http", runHTTPClient, blocking},
		{"cli-acquire", program(binary + " acquire --endpoints ENDPOINT --wait 5m --ttl 10m NAME"), blocking},
		{"cli-lock", program(binary + " lock --endpoints " + f.nodes[0].ClientURL + " NAME -- true"), []string{
			"Acquire@n1 > wait@n1 [commit@n1] outcome=GRANTED", "Release@n1 > commit@n1 [log entry@n1] outcome=DONE",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := f.newJob(c.name)
			f.contend(t, j, c.run, func() {})
			f.expect(t, j.traceID, c.want)
			eventually(t, func() error {
				log, err := os.ReadFile(f.nodes[0].LogFile)
				if want := `msg="command applied" trace_id=` + j.traceID; !strings.Contains(string(log), want) {
					return errors.Join(err, fmt.Errorf("the leader's log lacks %s", want))
				}
				return nil
			})
		})
	}

	t.Run("leader change", func(t *testing.T) {
		j := f.newJob("transfer")
		f.contend(t, j, runHTTPClient, func() {
			f.transferLeadership(t, "n3")
			eventually(t, func() error {
				if got := strings.Join(f.describe(j.traceID), "\n"); !strings.Contains(got, "outcome=QUEUED replayed") {
					return fmt.Errorf("the call was not resumed:\n%s", got)
				}
				return nil
			})
		})
		f.expect(t, j.traceID, []string{
			"Acquire@n2 > forward@n2 > wait@n1 [] outcome=GRANTED",
			"Acquire@n2 > forward@n2 > wait@n3 [commit@n3] outcome=GRANTED replayed",
		})
	})

	t.Run("unresponsive collector", func(t *testing.T) {
		must(t, f.process.Signal(syscall.SIGSTOP))
		ctx, cancel := context.WithTimeout(f.newJob("").attach(t.Context()), 2*time.Minute)
		defer cancel()
		for range 100 { // enough to overflow the export queues
			h, err := f.holder.Lock("unresponsive").Acquire(ctx)
			must(t, err)
			must(t, h.Release(ctx))
		}
		must(t, f.holder.Close(ctx))
		follower := f.nodes[1]
		follower.Stop(ctx)
		if log := follower.LogTail(); !strings.Contains(log, "dropped spans on shutdown") || !strings.Contains(log, "node stopped") {
			t.Errorf("the node did not drop its spans and stop:\n%s", log)
		}
	})
}
