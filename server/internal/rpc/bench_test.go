package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
)

// instantLeader is a leader that grants every command immediately, without a log.
type instantLeader struct {
	rpctest.Node
	results []lockcmd.Result
}

func (*instantLeader) IsLeader() bool { return true }

func (p *instantLeader) Submit(_ context.Context, b proposer.Batch) (proposer.Response, error) {
	return proposer.Response{Results: p.results[:len(b.Commands)], Index: 7, Time: 1000}, nil
}

func newInstantLeader(session lockcmd.SessionID) *instantLeader {
	p := &instantLeader{results: make([]lockcmd.Result, 1024)}
	for i := range p.results {
		p.results[i] = lockcmd.Result{
			At: lockcmd.Index{Entry: 7, Offset: uint32(i)}, Outcome: lockcmd.Granted,
			Session: session, SessionDeadline: 31_000,
			Grant: lockcmd.GrantInfo{
				ID: 42, Token: 42, Depth: 1, Deadlines: lockcmd.Deadlines{Session: 31_000},
				Claims: []lockcmd.Claim{{Name: "orders/42", Mode: lockcmd.X}},
			},
		}
	}
	return p
}

// discardWriter is a ResponseWriter that discards the response.
type discardWriter struct{ header http.Header }

func (r *discardWriter) Header() http.Header         { return r.header }
func (r *discardWriter) Write(p []byte) (int, error) { return len(p), nil }
func (r *discardWriter) WriteHeader(int)             {}
func (r *discardWriter) Flush()                      {}

// BenchmarkCall measures a request from the HTTP handler to the proposer and back, without sockets.
// An empty Connect handler serves as the baseline.
func BenchmarkCall(b *testing.B) {
	p := newInstantLeader(3)
	m := metrics.New("n1", "bench", func() metrics.State { return metrics.State{} })
	s := New(Config{
		NodeID: "n1", Node: p, Proposer: p, Peers: p, Watch: watch.New(watch.Config{}), Observer: m,
		Logger:  slog.New(slog.NewTextHandler(io.Discard, nil)),
		Cluster: func() (string, uint32) { return "0123456789abcdef", 1 },
		Ready:   func() bool { return true },
	})
	echo := http.NewServeMux()
	echoServer := connect.NewServer()
	echoServer.Register(connect.Method{Spec: connect.Spec{Procedure: "/echo"},
		Handler: func(_ context.Context, _ connect.Spec, stream connect.ServerStream) error {
			return errors.Join(stream.Receive(&v1.ReleaseRequest{}), stream.Send(&v1.ReleaseResponse{}))
		}})
	connecthttp.Mount(echo, echoServer, connecthttp.WithCompressors())
	acquire := &v1.AcquireRequest{Name: "orders/42", SessionId: 3, RequestId: 9, Acked: 8}
	batch := func(operations int) *v1.ExecuteRequest {
		r := &v1.ExecuteRequest{SessionId: 3, Acked: 8}
		for i := range operations {
			r.Operations = append(r.Operations, &v1.Operation{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: fmt.Sprintf("orders/%d", i), RequestId: uint64(9 + i), Owner: "worker"},
			}})
		}
		return r
	}
	for _, c := range []struct {
		name    string
		handler http.Handler
		path    string
		message proto.Message
	}{
		{"echo", echo, "/echo", &v1.ReleaseRequest{}},
		{"acquire", s.Handler(), holdfastv1connect.LockServiceAcquireProcedure, acquire},
		{"execute=1", s.Handler(), holdfastv1connect.LockServiceExecuteProcedure, batch(1)},
		{"execute=64", s.Handler(), holdfastv1connect.LockServiceExecuteProcedure, batch(64)},
	} {
		for _, contentType := range []string{"application/json", "application/proto", "application/grpc"} {
			b.Run(c.name+"/"+strings.TrimPrefix(contentType, "application/"), func(b *testing.B) {
				benchmarkCall(b, c.handler, c.path, contentType, c.message)
			})
		}
	}
}

func benchmarkCall(b *testing.B, handler http.Handler, path, contentType string, message proto.Message) {
	data, err := proto.Marshal(message)
	if contentType == "application/json" {
		data, err = protojson.Marshal(message)
	}
	if err != nil {
		b.Fatal(err)
	}
	if contentType == "application/grpc" {
		data = envelope(message)
	}
	body := bytes.NewReader(data)
	call := func(w http.ResponseWriter) {
		body.Reset(data)
		r, err := http.NewRequestWithContext(b.Context(), http.MethodPost, path, io.NopCloser(body))
		if err != nil {
			b.Fatal(err)
		}
		r.Proto, r.ProtoMajor, r.ProtoMinor, r.ContentLength = "HTTP/2.0", 2, 0, int64(len(data))
		r.Header.Set("Content-Type", contentType)
		r.Header.Set("Accept-Encoding", "identity") // as a Connect client would
		handler.ServeHTTP(w, r)
	}
	first := httptest.NewRecorder()
	call(first)
	if status := first.Result().Trailer.Get("Grpc-Status"); first.Code != http.StatusOK || contentType == "application/grpc" && status != "0" {
		b.Fatalf("request failed: %d %v %q", first.Code, first.Header(), first.Body)
	}
	b.ReportAllocs()
	for b.Loop() {
		call(&discardWriter{header: http.Header{}})
	}
}

// BenchmarkPages measures listing 1,000 of 100,000 items, which is an upper bound on how long a
// page blocks the state machine.
func BenchmarkPages(b *testing.B) {
	b.Run("locks", func(b *testing.B) {
		s, _ := newTableServices(100_000, acquireScattered)
		for b.Loop() {
			page, err := lockService{s}.ListLocks(b.Context(), &v1.ListLocksRequest{PageSize: 1000, Stale: true})
			if len(page.GetLocks()) != 1000 {
				b.Fatalf("%d locks, %v", len(page.GetLocks()), err)
			}
		}
	})
	b.Run("sessions", func(b *testing.B) {
		s, _ := newTableServices(100_000, func(int) lockcmd.Command { return openSessionCommand("") })
		for b.Loop() {
			page, err := sessionService{s}.ListSessions(b.Context(), &v1.ListSessionsRequest{PageSize: 1000, Stale: true})
			if len(page.GetSessions()) != 1000 {
				b.Fatalf("%d sessions, %v", len(page.GetSessions()), err)
			}
		}
	})
}
