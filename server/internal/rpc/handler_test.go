package rpc

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	connectv1 "connectrpc.com/connect"
	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

const shortReadTimeout = 100 * time.Millisecond

// startWithShortReadTimeout starts a production server whose read timeout is shortReadTimeout.
func startWithShortReadTimeout(t *testing.T, handler http.Handler, version int) (url string, client *http.Client) {
	t.Helper()
	config := NewHTTPServer(handler)
	config.ReadTimeout = min(config.ReadTimeout, shortReadTimeout)
	return startServer(t, config, version)
}

// HF-10.6: a stalled request body must not hold its connection and memory indefinitely.
func TestStalledBodyTimesOut(t *testing.T) {
	t.Parallel()
	s := newTestServices(panickingNode{})
	for _, version := range []int{1, 2} {
		url, client := startWithShortReadTimeout(t, s.Handler(), version)
		for _, call := range [][2]string{
			{acquirePath, "application/json"},
			{holdfastv1connect.LockServiceExecuteProcedure, "application/proto"},
			{holdfastv1connect.SessionServiceEventsProcedure, connectStreamType},
		} {
			body, bodyWriter := io.Pipe()
			closeBody := time.AfterFunc(client.Timeout, func() { _ = bodyWriter.Close() })
			r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url+call[0], body)
			r.ContentLength = 100
			r.Header.Set("Content-Type", call[1])
			resp, err := client.Do(r)
			if err != nil {
				t.Fatalf("HTTP/%d %s: %v", version, call, err)
			}
			got, _ := io.ReadAll(resp.Body)
			closeBody.Reset(0)
			_ = resp.Body.Close()
			if !strings.Contains(string(got), "deadline_exceeded") {
				t.Errorf("HTTP/%d %s: got %s, want deadline_exceeded", version, call, got)
			}
		}
	}
}

func TestReadTimeoutDoesNotLimitResponse(t *testing.T) {
	t.Parallel()
	slowHandler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-r.Context().Done():
			w.WriteHeader(http.StatusGone)
		case <-time.After(3 * shortReadTimeout):
		}
	})
	for _, version := range []int{1, 2} {
		url, client := startWithShortReadTimeout(t, slowHandler, version)
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("{}"))
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("HTTP/%d: got %s, want 200", version, resp.Status)
		}
	}
}

func TestStalledHeadersTimeOut(t *testing.T) {
	t.Parallel()
	server := NewHTTPServer(http.NotFoundHandler())
	server.ReadHeaderTimeout = 50 * time.Millisecond
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serveErr := make(chan error, 1)
	go func() { serveErr <- server.Serve(listener) }()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "POST "+acquirePath+" HTTP/1.1\r\nHost: a\r\nX-Slow: "); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(conn); err != nil {
		t.Errorf("the server did not close the connection: %v", err)
	}
	if err := server.Close(); err != nil {
		t.Error(err)
	}
	if err := <-serveErr; !errors.Is(err, http.ErrServerClosed) {
		t.Error(err)
	}
}

// A panic becomes an INTERNAL error that does not reveal the panic value.
func TestHandlerRecoversFromPanic(t *testing.T) {
	server := newValidationServer(t)
	client := holdfastv1connect.NewLockServiceClient(rpcclient.New(server.Client(), server.URL))
	_, err := client.Release(t.Context(), &v1.ReleaseRequest{GrantId: 1, SessionId: 1})
	if got := errorDetail(t, err); connect.CodeOf(err) != connect.CodeInternal ||
		got.GetReason() != apierror.Internal || strings.Contains(err.Error(), "unexpected") {
		t.Errorf("got %v, want INTERNAL without the panic value", err)
	}
}

func TestHealthAndReflection(t *testing.T) {
	ready := true
	s := New(Config{Node: panickingNode{}, Ready: func() bool { return ready }, Observer: rpctest.NopObserver{}, Logger: slog.New(slog.DiscardHandler)})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := NewHTTPServer(s.Handler())
	serveErr := make(chan error, 1)
	go func() { serveErr <- server.Serve(listener) }()
	defer func() {
		_ = server.Close()
		if err := <-serveErr; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	}()
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: protocols}
	defer transport.CloseIdleConnections()
	client, url := &http.Client{Transport: transport}, "http://"+listener.Addr().String()

	health := grpchealth.NewClient(client, url, connectv1.WithGRPC())
	for _, want := range []grpchealth.Status{grpchealth.StatusServing, grpchealth.StatusNotServing} {
		ready = want == grpchealth.StatusServing
		got, err := health.Check(t.Context(), &grpchealth.CheckRequest{Service: holdfastv1connect.LockServiceName})
		if err != nil || got.Status != want {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
	if _, err := health.Check(t.Context(), &grpchealth.CheckRequest{Service: "nothing"}); connectv1.CodeOf(err) != connectv1.CodeNotFound {
		t.Errorf("unknown service: got %v, want not_found", err)
	}
	stream := grpcreflect.NewClient(rpcclient.New(client, url, connecthttp.WithGRPC())).NewStream(t.Context())
	services, err := stream.ListServices()
	if err != nil || len(services) != len(serviceNames)+1 {
		t.Errorf("got %v, %v", services, err)
	}
	if err := stream.Close(); err != nil {
		t.Error(err)
	}
}
