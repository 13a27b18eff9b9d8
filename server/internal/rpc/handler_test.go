package rpc

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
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

// HF-10.6: a stalled request body must not hold its connection and memory indefinitely.
func TestStalledBodyTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestServices(panickingNode{})
		for _, version := range []int{1, 2} {
			url, client := startServer(t, NewHTTPServer(s.Handler()), version)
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
				start := time.Now()
				resp, err := client.Do(r)
				if err != nil {
					t.Fatalf("HTTP/%d %s: %v", version, call, err)
				}
				got, _ := io.ReadAll(resp.Body)
				closeBody.Reset(0)
				_ = resp.Body.Close()
				if elapsed := time.Since(start); !strings.Contains(string(got), "deadline_exceeded") || elapsed != 30*time.Second {
					t.Errorf("HTTP/%d %s: got %s after %v, want deadline_exceeded after 30s", version, call, got, elapsed)
				}
			}
		}
	})
}

func TestReadTimeoutDoesNotLimitResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowHandler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			select {
			case <-r.Context().Done():
				w.WriteHeader(http.StatusGone)
			case <-time.After(NewHTTPServer(nil).ReadTimeout + time.Second):
			}
		})
		for _, version := range []int{1, 2} {
			url, client := startServer(t, NewHTTPServer(slowHandler), version)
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
	})
}

func TestStalledHeadersTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, _ := startServer(t, NewHTTPServer(http.NotFoundHandler()), 1)
		conn, start := dial(t, url), time.Now()
		if _, err := io.WriteString(conn, "POST "+acquirePath+" HTTP/1.1\r\nHost: a\r\nX-Slow: "); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(conn); err != nil || time.Since(start) != 5*time.Second {
			t.Errorf("the connection ended after %v with %v, want it closed after 5s", time.Since(start), err)
		}
	})
}

// A panic becomes an INTERNAL error that does not reveal the panic value.
func TestHandlerRecoversFromPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, httpClient := startValidationServer(t)
		client := holdfastv1connect.NewLockServiceClient(rpcclient.New(httpClient, url))
		_, err := client.Release(t.Context(), &v1.ReleaseRequest{GrantId: 1, SessionId: 1})
		if got := errorDetail(t, err); connect.CodeOf(err) != connect.CodeInternal ||
			got.GetReason() != apierror.Internal || strings.Contains(err.Error(), "unexpected") {
			t.Errorf("got %v, want INTERNAL without the panic value", err)
		}
	})
}

func TestHealthAndReflection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := true
		s := New(Config{Node: panickingNode{}, Ready: func() bool { return ready }, Observer: rpctest.NopObserver{}, Logger: slog.New(slog.DiscardHandler)})
		url, client := startServer(t, NewHTTPServer(s.Handler()), 2)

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
	})
}
