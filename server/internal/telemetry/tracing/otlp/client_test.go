package otlp

import (
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// server/test/tracing tests both transports against the OpenTelemetry Collector.

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load returns the settings for env, a list of NAME=value pairs without envPrefix.
func load(t *testing.T, c Config, env string) settings {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, envPrefix) {
			t.Setenv(name, "")
		}
	}
	for pair := range strings.FieldsSeq(env) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(envPrefix+name, value)
	}
	c.Logger = slog.New(slog.DiscardHandler)
	s, err := c.settings()
	check(t, err)
	return s
}

func spans() *tracepb.TracesData {
	trace, id := []byte("0123456789abcdef"), []byte("\xff1234567")
	span := &tracepb.Span{TraceId: trace, SpanId: id, Kind: tracepb.Span_SPAN_KIND_SERVER, Links: []*tracepb.Span_Link{{SpanId: id}}}
	return &tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{ScopeSpans: []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{span}}}}}}
}

func upload(t *testing.T, s settings) error {
	c := newClient(s)
	return errors.Join(c.UploadTraces(t.Context(), spans().GetResourceSpans()), c.Stop(t.Context()))
}

func serve(t *testing.T, h http.Handler) string {
	server := httptest.NewUnstartedServer(h)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

func grpcHandler(export func(*connect.Request[tracepb.TracesData]) (response string, err error)) http.Handler {
	return connect.NewUnaryHandler(grpcPath, func(_ context.Context, req *connect.Request[tracepb.TracesData]) (*connect.Response[emptypb.Empty], error) {
		response, err := export(req)
		if err != nil {
			return nil, err
		}
		var message emptypb.Empty
		return connect.NewResponse(&message), proto.Unmarshal([]byte(response), &message)
	})
}

func TestSettingsResolveURL(t *testing.T) {
	for _, c := range []struct {
		config    Config
		env, want string
	}{
		{Config{}, "ENDPOINT=https://a/base/", "https://a/base/v1/traces"},
		{Config{}, "ENDPOINT=https://a TRACES_ENDPOINT=http://b/exact", "http://b/exact"},
		{Config{}, "ENDPOINT=https://a INSECURE=true", "http://a/v1/traces"},
		{Config{Endpoint: "https://c/"}, "TRACES_ENDPOINT=http://b INSECURE=true", "https://c/v1/traces"},
		{Config{GRPC: true}, "ENDPOINT=http://a:4317/ignored", "http://a:4317" + grpcPath},
	} {
		if got := load(t, c.config, c.env).url.String(); got != c.want {
			t.Errorf("%s: got %s, want %s", c.env, got, c.want)
		}
	}
}

func TestSettingsIgnoreInvalidValues(t *testing.T) {
	s := load(t, Config{}, "ENDPOINT=http://a TIMEOUT=soon CERTIFICATE=/missing HEADERS=a,b=%zz,(=1,c=2")
	if s.timeout != defaultTimeout || s.tls.RootCAs != nil || len(s.header) != 2 || s.header.Get("c") != "2" {
		t.Errorf("got %+v, want the defaults and the header c", s)
	}
}

const options = "COMPRESSION=gzip HEADERS=other=1 TRACES_HEADERS=authorization=Bearer%20a=b"

// partial is an ExportTraceServiceResponse that rejects 3 spans with the message "old".
const partial = "\x0a\x07\x08\x03\x12\x03old"

func wantRejection(t *testing.T, err error) {
	t.Helper()
	if want := "the collector rejected 3 spans: old"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestUploadOverHTTP(t *testing.T) {
	binary, err := proto.Marshal(spans())
	check(t, err)
	for protocol, c := range map[string]struct{ contentType, request, response string }{
		"http/protobuf": {protobufType, string(binary), partial},
		"http/json": {
			jsonType,
			`{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"30313233343536373839616263646566","spanId":"ff31323334353637",` +
				`"kind":2,"links":[{"spanId":"ff31323334353637"}]}]}]}]}`,
			`{"partialSuccess": {"rejectedSpans": "3", "errorMessage": "old"}}`,
		},
	} {
		endpoint := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var body []byte
			if unzipped, err := gzip.NewReader(r.Body); err == nil {
				body, _ = io.ReadAll(unzipped)
			}
			got := string(body)
			if c.contentType == jsonType { // protojson adds random spaces
				got = strings.ReplaceAll(got, " ", "")
			}
			if h := r.Header; got != c.request || h.Get("Content-Type") != c.contentType || h.Get("Content-Encoding") != "gzip" ||
				h.Get("Authorization") != "Bearer a=b" || h.Get("Other") != "" {
				t.Errorf("got %q with %v, want %q", got, h, c.request)
			}
			w.Header().Set("Content-Type", c.contentType)
			fmt.Fprint(w, c.response)
		}))
		wantRejection(t, upload(t, load(t, Config{Endpoint: endpoint}, options+" PROTOCOL="+protocol)))
	}
}

func TestUploadOverGRPC(t *testing.T) {
	endpoint := serve(t, grpcHandler(func(req *connect.Request[tracepb.TracesData]) (string, error) {
		if h := req.Header(); !proto.Equal(req.Msg, spans()) || req.Peer().Protocol != connect.ProtocolGRPC ||
			h.Get("Grpc-Encoding") != "gzip" || h.Get("Authorization") != "Bearer a=b" {
			t.Errorf("got %v with %v, want %v", req.Msg, h, spans())
		}
		return partial, nil
	}))
	wantRejection(t, upload(t, load(t, Config{Endpoint: endpoint, GRPC: true}, options)))
}

func TestUploadRetriesOnlyTemporaryFailures(t *testing.T) {
	var calls atomic.Int32
	httpFailure := func(status int) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1) == 1 {
				w.Header().Set("Retry-After", "1")
				w.WriteHeader(status)
			}
		})
	}
	grpcFailure := func(code connect.Code, retryInfo bool) http.Handler {
		failure := connect.NewError(code, nil)
		if retryInfo { // of 1 ns
			detail, err := connect.NewErrorDetail(&anypb.Any{TypeUrl: "type.googleapis.com/google.rpc.RetryInfo", Value: []byte("\x0a\x02\x10\x01")})
			check(t, err)
			failure.AddDetail(detail)
		}
		return grpcHandler(func(*connect.Request[tracepb.TracesData]) (string, error) {
			if calls.Add(1) == 1 {
				return "", failure
			}
			return "", nil
		})
	}
	for name, c := range map[string]struct {
		handler http.Handler
		retried bool
	}{
		"HTTP 503":         {httpFailure(http.StatusServiceUnavailable), true},
		"HTTP 400":         {httpFailure(http.StatusBadRequest), false},
		"gRPC unavailable": {grpcFailure(connect.CodeUnavailable, true), true},
		"gRPC throttled":   {grpcFailure(connect.CodeResourceExhausted, true), true},
		"gRPC too large":   {grpcFailure(connect.CodeResourceExhausted, false), false},
	} {
		calls.Store(0)
		err := upload(t, load(t, Config{Endpoint: serve(t, c.handler), GRPC: strings.HasPrefix(name, "gRPC")}, ""))
		if (err == nil) != c.retried || (calls.Load() > 1) != c.retried {
			t.Errorf("%s: got %v after %d calls, want retried=%v", name, err, calls.Load(), c.retried)
		}
	}
}

func TestUploadWithMutualTLS(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle(grpcPath, grpcHandler(func(*connect.Request[tracepb.TracesData]) (string, error) { return "", nil }))
	mux.HandleFunc(httpPath, func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewUnstartedServer(mux)
	server.EnableHTTP2, server.TLS = true, &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	check(t, err)
	file := filepath.Join(t.TempDir(), "all.pem")
	check(t, os.WriteFile(file, append(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	for _, grpc := range []bool{false, true} {
		s := load(t, Config{Endpoint: server.URL, GRPC: grpc}, fmt.Sprintf("CERTIFICATE=%s CLIENT_CERTIFICATE=%[1]s CLIENT_KEY=%[1]s TIMEOUT=20000", file))
		if err := upload(t, s); err != nil || s.timeout != 20*time.Second {
			t.Errorf("grpc=%v: got %v with a timeout of %v, want success with 20s", grpc, err, s.timeout)
		}
	}
}
