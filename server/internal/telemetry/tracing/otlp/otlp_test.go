package otlp

import (
	"bytes"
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
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/emptypb"
)

// server/test/tracing tests both transports against the OpenTelemetry Collector.

const secret = "s3cr3t+api-key"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// setEnv replaces the OTEL_* variables. The NAME=value pairs lack envPrefix, unless they start with OTEL_.
func setEnv(t *testing.T, pairs ...string) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
		}
	}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(name, "OTEL_") {
			name = envPrefix + name
		}
		t.Setenv(name, value)
	}
}

// export sends one span, and returns the log.
func export(t *testing.T, endpoint string, grpc bool) string {
	t.Helper()
	u, err := url.Parse(endpoint)
	check(t, err)
	u.Path += "/v1/traces"
	var log bytes.Buffer
	exporter, err := New(Config{URL: u, GRPC: grpc, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	check(t, err)
	provider, err := exporter.Open("n1")
	check(t, err)
	_, span := provider.Tracer("test").Start(t.Context(), "span")
	span.End()
	check(t, provider.Shutdown(t.Context()))
	return log.String()
}

// collector accepts exports over HTTP and gRPC.
type collector struct {
	*httptest.Server
	requests atomic.Int32
	header   atomic.Pointer[http.Header] // of the last request
}

// newCollector returns a collector that has not started. If first is not nil, it handles the first request.
func newCollector(t *testing.T, first http.HandlerFunc) *collector {
	const grpcPath = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/traces", func(http.ResponseWriter, *http.Request) {})
	services := connect.NewServer()
	services.Register(connect.Method{Spec: connect.Spec{Procedure: grpcPath},
		Handler: func(_ context.Context, _ connect.Spec, stream connect.ServerStream) error {
			return errors.Join(stream.Receive(&emptypb.Empty{}), stream.Send(&emptypb.Empty{}))
		}})
	connecthttp.Mount(mux, services)
	c := &collector{}
	c.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.header.Store(&r.Header)
		if c.requests.Add(1) == 1 && first != nil {
			first(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	c.EnableHTTP2, c.Config.Protocols = true, new(http.Protocols)
	c.Config.Protocols.SetHTTP1(true)
	c.Config.Protocols.SetHTTP2(true)
	c.Config.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(c.Close)
	return c
}

func startCollector(t *testing.T, first http.HandlerFunc) *collector {
	c := newCollector(t, first)
	c.Start()
	return c
}

// pemFile returns a file with the certificate and the key of a collector.
func (c *collector) pemFile(t *testing.T) string {
	key, err := x509.MarshalPKCS8PrivateKey(c.TLS.Certificates[0].PrivateKey)
	check(t, err)
	file := filepath.Join(t.TempDir(), "all.pem")
	check(t, os.WriteFile(file, append(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate().Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	return file
}

func (c *collector) wantRequests(t *testing.T, want int32, log string) {
	t.Helper()
	if got := c.requests.Load(); got != want {
		t.Fatalf("got %d requests, want %d; log: %s", got, want, log)
	}
}

func forBothTransports(t *testing.T, test func(t *testing.T, grpc bool)) {
	t.Run("http", func(t *testing.T) { test(t, false) })
	t.Run("grpc", func(t *testing.T) { test(t, true) })
}

func TestExportSendsTheQueryWithoutLoggingIt(t *testing.T) {
	setEnv(t)
	c := startCollector(t, func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, r.URL.RawQuery+" has "+r.URL.Query().Get("key"), http.StatusForbidden)
	})
	log := export(t, c.URL+"?tenant=a&key="+url.QueryEscape(secret), false)
	if want := "tenant=a&key=[redacted] has [redacted]"; !strings.Contains(log, want) || strings.Contains(log, "s3cr3t") {
		t.Errorf("got the log %s, want %q and no secret", log, want)
	}
}

func TestExportFollowsTheVariables(t *testing.T) {
	forBothTransports(t, func(t *testing.T, grpc bool) {
		c := startCollector(t, nil)
		setEnv(t, "COMPRESSION=gzip", "HEADERS=other=1", "TRACES_HEADERS=authorization=Bearer%20a=b", "PROTOCOL=http/json",
			"ENDPOINT=https://127.0.0.1:1", "INSECURE=false", "OTEL_TRACES_SAMPLER=xray")
		log := export(t, c.URL, grpc)
		c.wantRequests(t, 1, log)
		h := *c.header.Load()
		if log != "" || h.Get("Authorization") != "Bearer a=b" || h.Get("Other") != "" ||
			h.Get("Content-Encoding")+h.Get("Grpc-Encoding") != "gzip" || !grpc && h.Get("Content-Type") != "application/json" {
			t.Errorf("got the headers %v and the log %q", h, log)
		}
	})
}

func TestInsecureVariableDoesNotOverrideTheScheme(t *testing.T) {
	forBothTransports(t, func(t *testing.T, grpc bool) {
		plain := startCollector(t, nil)
		endpoint := strings.Replace(plain.URL, "http:", "https:", 1)
		setEnv(t, "ENDPOINT="+endpoint, "INSECURE=true", "TRACES_INSECURE=true", "OTEL_BSP_EXPORT_TIMEOUT=1000")
		log := export(t, endpoint, grpc)
		plain.wantRequests(t, 0, log)
		if !strings.Contains(log, "failed to export spans") {
			t.Errorf("got the log %q, want a failed export", log)
		}
	})
}

func TestExportWithMutualTLS(t *testing.T) {
	forBothTransports(t, func(t *testing.T, grpc bool) {
		c := newCollector(t, nil)
		c.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
		c.StartTLS()
		file := c.pemFile(t)
		setEnv(t, "CERTIFICATE="+file, "TRACES_CLIENT_CERTIFICATE="+file, "CLIENT_KEY="+file, "INSECURE=true")
		c.wantRequests(t, 1, export(t, c.URL, grpc))
	})
}

func TestUnusableCertificatesAreRefused(t *testing.T) {
	c := newCollector(t, nil)
	c.StartTLS()
	file := c.pemFile(t)
	for _, test := range []struct {
		scheme string
		grpc   bool
		env    []string
	}{
		{"https", false, []string{"CERTIFICATE=" + file + ".missing"}},
		{"http", true, []string{"TRACES_CERTIFICATE=" + os.DevNull}},
		{"https", true, []string{"CLIENT_CERTIFICATE=" + file, "CLIENT_KEY=" + secret}},
		{"http", false, []string{"CERTIFICATE=" + file}},
	} {
		setEnv(t, test.env...)
		_, err := New(Config{URL: &url.URL{Scheme: test.scheme, Host: c.Listener.Addr().String()}, GRPC: test.grpc})
		if err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%+v: got %v, want an error without the key", test, err)
		}
	}
}

func TestRedirectIsNotFollowed(t *testing.T) {
	other := startCollector(t, nil)
	c := startCollector(t, http.RedirectHandler(other.URL+"/v1/traces", http.StatusTemporaryRedirect).ServeHTTP)
	setEnv(t, "HEADERS=x-api-key="+secret)
	log := export(t, c.URL, false)
	other.wantRequests(t, 0, log)
	if !strings.Contains(log, "307 Temporary Redirect") {
		t.Errorf("got the log %q, want the status", log)
	}
}

func TestLogOmitsHeaders(t *testing.T) {
	c := startCollector(t, func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, fmt.Sprint("unknown key ", r.Header["Authorization"], strings.Repeat(".", 10_000)), http.StatusUnauthorized)
	})
	setEnv(t, fmt.Sprintf("HEADERS=authorization=Bearer%%20%s,x-key: %[1]s,x-key: %[1]s==,x-key=%[1]s%%", secret))
	log := export(t, c.URL, false)
	if strings.Contains(log, secret) || len(log) > 2000 ||
		strings.Count(log, invalidVariable) != 3 || !strings.Contains(log, "unknown key [Bearer [redacted]]") {
		t.Errorf("got the log %q, want three invalid headers and a short error, without the key", log)
	}
}

func TestExportIsRetried(t *testing.T) {
	for name, test := range map[string]struct {
		first http.HandlerFunc
		env   []string
	}{
		"closed connection": {first: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
		"timeout": {env: []string{"TIMEOUT=1000"}, first: func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // the server notices a disconnection only after the body
			<-r.Context().Done()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := startCollector(t, test.first)
			setEnv(t, test.env...)
			if log := export(t, c.URL, false); c.requests.Load() < 2 || log != "" {
				t.Errorf("got %d requests and the log %q, want a successful retry", c.requests.Load(), log)
			}
		})
	}
}

func TestInvalidBatchVariablesAreIgnored(t *testing.T) {
	for _, name := range []string{"OTEL_BSP_MAX_QUEUE_SIZE", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "OTEL_BSP_SCHEDULE_DELAY"} {
		c := startCollector(t, nil)
		setEnv(t, name+"=-1")
		log := export(t, c.URL, false)
		c.wantRequests(t, 1, log)
		if !strings.Contains(log, name) {
			t.Errorf("got the log %q, want a warning about %s", log, name)
		}
	}
}
