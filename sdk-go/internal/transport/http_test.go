package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// echoHandler responds to each release with its grant ID as the depth. It requires a deadline.
var echoHandler = func() http.Handler {
	services, mux := connect.NewServer(), http.NewServeMux()
	holdfastv1connect.RegisterLockServiceHandler(services, echoService{})
	connecthttp.Mount(mux, services, connecthttp.WithRequireConnectProtocolHeader())
	return mux
}()

type echoService struct {
	holdfastv1connect.UnimplementedLockServiceHandler
}

func (echoService) Execute(ctx context.Context, req *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	if _, ok := ctx.Deadline(); !ok {
		return nil, connect.NewError(connect.CodeUnknown, "request has no deadline")
	}
	var resp v1.ExecuteResponse
	for _, o := range req.GetOperations() {
		resp.Results = append(resp.Results, &v1.OperationResult{Result: &v1.OperationResult_Release{
			Release: &v1.ReleaseResponse{Depth: uint32(o.GetRelease().GetGrantId())}}})
	}
	return &resp, nil
}

// rawHandler writes response to the connection verbatim and closes it.
func rawHandler(response string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(conn, response)
			_ = conn.Close()
		}
	}
}

// serve starts a server in memory that uses one handler per request, and the last for all further requests.
func serve(t *testing.T, handlers ...http.Handler) *httptest.Server {
	var requests atomic.Int32
	return httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handlers[min(int(requests.Add(1)), len(handlers))-1].ServeHTTP(w, r)
	}))
}

// dialerOf returns a function that connects to a server in memory, whatever the address.
func dialerOf(server *httptest.Server) dialFunc {
	return server.Client().Transport.(*http.Transport).DialContext
}

// sendBatch sends n releases and verifies that the response belongs to this batch.
func sendBatch(ctx context.Context, svc *Services, n int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	release := &v1.Operation{Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{GrantId: int64(n)}}}
	resp, err := svc.Lock().Execute(ctx, &v1.ExecuteRequest{Operations: slices.Repeat([]*v1.Operation{release}, n)})
	if results := resp.GetResults(); err == nil && (len(results) != n || results[n-1].GetRelease().GetDepth() != uint32(n)) {
		return fmt.Errorf("wrong response to %d releases: %v", n, resp)
	}
	return err
}

// batchServices returns the batch pool of an endpoint whose connections all lead to server.
func batchServices(t *testing.T, server *httptest.Server) *Services {
	tr := newTransportTo(t, dialerOf(server), "127.0.0.1:1")
	return tr.Endpoints()[0].services(BatchPool)
}

// connStats counts the activity on the connections of the batch pools that it instruments.
type connStats struct{ dials, writes, closes atomic.Int32 }

func (s *connStats) instrument(svc *Services) {
	rt := svc.client.Transport.(bufferedBodyTransport)
	next := rt.DialContext
	rt.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		s.dials.Add(1)
		conn, err := next(ctx, network, address)
		return countingConn{conn, s}, err
	}
}

type countingConn struct {
	net.Conn
	stats *connStats
}

func (c countingConn) Write(p []byte) (int, error) {
	c.stats.writes.Add(1)
	return c.Conn.Write(p)
}

func (c countingConn) Close() error {
	c.stats.closes.Add(1)
	return c.Conn.Close()
}

func TestBatchesUseOneWriteEachOnOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := http.NewServeMux()
		mux.Handle("/behind/a/proxy/", http.StripPrefix("/behind/a/proxy", echoHandler))
		tr := newTransportTo(t, dialerOf(serve(t, mux)), "127.0.0.1:1/behind/a/proxy/")
		svc := tr.Endpoints()[0].services(BatchPool)
		var stats connStats
		stats.instrument(svc)
		for _, size := range []int{1, 1024, 2} { // the large response is chunked
			if err := sendBatch(t.Context(), svc, size); err != nil {
				t.Fatal(err)
			}
		}
		svc.closeIdle()
		synctest.Wait()
		if stats.dials.Load() != 1 || stats.writes.Load() != 3 || stats.closes.Load() != 1 {
			t.Errorf("%d dials, %d writes, %d closes; want 1, 3, 1", stats.dials.Load(), stats.writes.Load(), stats.closes.Load())
		}
	})
}

func TestOnlyBatchesUseHTTP1OverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var version atomic.Int32
		server := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			version.Store(int32(r.ProtoMajor))
			if got := r.Header.Get("Accept-Encoding"); strings.Contains(got, "gzip") {
				t.Errorf("Accept-Encoding = %q, want no compression", got)
			}
			echoHandler.ServeHTTP(w, r)
		}))
		server.EnableHTTP2 = true
		dialTLS := server.Client().Transport.(*http.Transport).DialTLSContext
		tr := newTransportTo(t, func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialTLS(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return conn.(*tls.Conn).NetConn(), nil // before the handshake, which the pool makes itself
		}, "https://127.0.0.1:1")
		tr.cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2", "http/1.1"}}
		tr.cfg.TLS.RootCAs.AddCert(server.Certificate())
		for kind, want := range map[PoolKind]int32{BatchPool: 1, ControlPool: 2, DataPool: 2} {
			if err := sendBatch(t.Context(), tr.Endpoints()[0].services(kind), 1); err != nil || version.Load() != want {
				t.Errorf("pool %d: got HTTP/%d, %v; want HTTP/%d", kind, version.Load(), err, want)
			}
		}
	})
}

func TestBatchConnectionsToOtherEndpointsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTransportTo(t, dialerOf(serve(t, echoHandler)), "127.0.0.1:1", "127.0.0.1:2")
		var stats connStats
		for _, ep := range tr.Endpoints() {
			stats.instrument(ep.services(BatchPool))
		}
		notLeader := &apierror.Error{Reason: apierror.NotLeader}
		for _, step := range []struct {
			name          string
			endpoint      int
			err           error
			dials, closes int32
		}{
			{"first succeeds", 0, nil, 1, 0},
			{"second succeeds", 1, nil, 2, 1},
			{"second succeeds again", 1, nil, 2, 1},
			{"second has no leader", 1, notLeader, 2, 1},
			{"first has no leader", 0, notLeader, 3, 1},
			{"second recovers", 1, nil, 3, 2},
			{"first becomes leader", 0, nil, 4, 3},
			{"first reuses its connection", 0, nil, 4, 3},
		} {
			_, _, err := Attempt(t.Context(), tr, tr.Endpoints()[step.endpoint], CallOptions{Pool: BatchPool},
				func(ctx context.Context, svc *Services) (struct{}, error) {
					return struct{}{}, errors.Join(sendBatch(ctx, svc, 1), step.err)
				})
			synctest.Wait()
			if !errors.Is(err, step.err) || stats.dials.Load() != step.dials || stats.closes.Load() != step.closes {
				t.Fatalf("%+v: got %d dials, %d closes, %v", step, stats.dials.Load(), stats.closes.Load(), err)
			}
		}
	})
}

// Proxies close idle connections after a few seconds. That must not fail the next batch.
func TestBatchRedialsAfterIdleConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t, echoHandler)
		svc := batchServices(t, server)
		var stats connStats
		stats.instrument(svc)
		first := sendBatch(t.Context(), svc, 1)
		server.CloseClientConnections()
		synctest.Wait()
		if stats.closes.Load() == 0 {
			t.Fatal("the client did not notice that the connection was closed")
		}
		if err := errors.Join(first, sendBatch(t.Context(), svc, 2)); err != nil {
			t.Error(err)
		}
	})
}

// HF-7.3: if net/http resent a batch whose response was lost, a rejection of the second request would
// hide that the first may have been executed.
func TestLostResponseIsNotRetriedByHTTPClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := batchServices(t, serve(t, echoHandler, rawHandler(""), rawHandler("HTTP/1.1 403 No\r\n\r\n")))
		if err := sendBatch(t.Context(), svc, 1); err != nil {
			t.Fatal(err)
		}
		if err := sendBatch(t.Context(), svc, 2); err == nil || apierror.From(err).Reason != apierror.Unavailable {
			t.Errorf("got %v, want UNAVAILABLE", err)
		}
	})
}

// HF-11.14
func TestBatchIgnoresHTTPRedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		redirect := http.RedirectHandler(holdfastv1connect.LockServiceExecuteProcedure, http.StatusTemporaryRedirect)
		if err := sendBatch(t.Context(), batchServices(t, serve(t, redirect, echoHandler)), 1); err == nil {
			t.Error("the redirect was followed")
		}
	})
}

func TestMalformedResponsesAreClassified(t *testing.T) {
	const okHeader = "HTTP/1.1 200 OK\r\nContent-Type: application/proto\r\n"
	const errorHeader = "HTTP/1.1 403 No\r\nContent-Type: application/json\r\n"
	for name, test := range map[string]struct {
		response  string
		reason    apierror.Reason
		retryable bool
	}{
		"empty":            {"", apierror.Unavailable, true},
		"not HTTP":         {"SSH-2.0\r\n", apierror.Unavailable, true},
		"bad gateway":      {"HTTP/1.1 502 Bad Gateway\r\n\r\n<html>", apierror.Unavailable, true},
		"idle timeout":     {"HTTP/1.1 408 Request Timeout\r\n\r\n", apierror.Internal, true},
		"HTML":             {"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n", apierror.Internal, true},
		"not found":        {"HTTP/1.1 404 Not Found\r\n\r\n", apierror.Internal, false},
		"Connect error":    {errorHeader + "\r\n" + `{"code":"permission_denied"}`, apierror.PermissionDenied, false},
		"early hints":      {"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 429 Slow\r\n\r\n", apierror.Unavailable, true},
		"invalid protobuf": {okHeader + "\r\n\xff", apierror.Internal, true},
		"truncated body":   {okHeader + "Content-Length: 9\r\n\r\n", apierror.Unavailable, true},
		"oversized body":   {okHeader + "\r\n" + strings.Repeat("x", maxResponseBytes+1), apierror.RateLimited, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				err := sendBatch(t.Context(), batchServices(t, serve(t, rawHandler(test.response))), 1)
				if err == nil {
					t.Fatal("batch succeeded")
				}
				if e := apierror.From(err); e.Reason != test.reason || e.Retryable() != test.retryable {
					t.Errorf("got %v (retryable: %t), want %s (retryable: %t)", e, e.Retryable(), test.reason, test.retryable)
				}
			})
		})
	}
}

func TestUnencodableRequestDoesNotCountAgainstEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := batchServices(t, serve(t, echoHandler)).Lock().GetLock(t.Context(), &v1.GetLockRequest{Name: "caf\xe9"})
		if got := Classify(err, false); got != VerdictExcluded {
			t.Errorf("Classify(%v) = %d, want VerdictExcluded", err, got)
		}
	})
}
