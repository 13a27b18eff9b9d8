package rpc

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// These tests cover admission control as the HTTP handler applies it.

// budgetForTransfers returns a budget whose in-flight share of 10% fits exactly n small transfers.
func budgetForTransfers(n int64) *admission.Budget {
	return admission.NewBudget((n*admission.CallBytes + admission.CallBytes/2) * 10)
}

// wantInFlight checks that want transfers are in flight once the server is idle. For 0, their bytes must be returned too.
func wantInFlight(t *testing.T, budget *admission.Budget, want int) {
	t.Helper()
	synctest.Wait()
	if stats := budget.Stats(); stats.InFlight != want || want == 0 && stats.InFlightBytes != 0 {
		t.Fatalf("got %+v, want %d transfers in flight", stats, want)
	}
}

// newTestFilter returns a requestFilter that serves method at "/".
func newTestFilter(budget *admission.Budget, method http.HandlerFunc) *requestFilter {
	return &requestFilter{
		checkPermission: guard.New(guard.Config{}).Authenticate,
		node:            panickingNode{}, budget: budget, methods: map[string]http.Handler{"/": method},
	}
}

// HF-10.6: stalled uploads must neither exhaust memory nor lock out newer requests.
func TestOldestRequestIsEvicted(t *testing.T) {
	t.Parallel()
	for _, call := range []struct {
		path, contentType string
		body              []byte // fails validation once it has arrived
	}{
		{acquirePath, "application/json", []byte("{}")},
		{acquirePath, "application/grpc", envelope(&v1.AcquireRequest{Owner: "o"})},
		{holdfastv1connect.LockServiceExecuteProcedure, "application/proto", []byte{2 << 3, 1}},
		{holdfastv1connect.SessionServiceEventsProcedure, connectStreamType, envelope(&v1.EventsRequest{})},
	} {
		for _, version := range []int{1, 2} {
			runInBubble(t, fmt.Sprintf("%s over HTTP %d", call.contentType, version), func(t *testing.T) {
				budget := budgetForTransfers(2)
				s := New(Config{Node: panickingNode{}, Observer: rpctest.NopObserver{}, Logger: slog.New(slog.DiscardHandler), Budget: budget})
				url, client := startServer(t, NewHTTPServer(s.Handler()), version)
				startRequest := func() (bodyWriter *io.PipeWriter, result chan string) {
					body, bodyWriter := io.Pipe()
					t.Cleanup(func() { _ = bodyWriter.Close() })
					r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url+call.path, body)
					r.ContentLength = int64(len(call.body))
					r.Header.Set("Content-Type", call.contentType)
					result = make(chan string, 1)
					go func() { result <- roundTripText(client, r) }()
					return bodyWriter, result
				}
				_, oldest := startRequest()
				wantInFlight(t, budget, 1)
				bodyWriter, second := startRequest()
				wantInFlight(t, budget, 2)
				thirdWriter, third := startRequest()
				if got := <-oldest; !strings.Contains(got, "oldest request dropped") || budget.Stats().Shed != 1 {
					t.Errorf("shed %d calls, want 1; the oldest request got %s", budget.Stats().Shed, got)
				}
				for bodyWriter, result := range map[*io.PipeWriter]chan string{bodyWriter: second, thirdWriter: third} {
					_, _ = bodyWriter.Write(call.body)
					_ = bodyWriter.Close()
					if got := <-result; !strings.Contains(got, "missing") {
						t.Errorf("newer request: got %s, want a validation error", got)
					}
				}
				wantInFlight(t, budget, 0)
			})
		}
	}
}

// HF-10.6: a response that its client does not read must not stay in memory indefinitely.
func TestOldestResponseIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		payload := bytes.Repeat([]byte("x"), 32<<20) // exceeds the buffers of the connection
		for _, version := range []int{1, 2} {
			budget, written := budgetForTransfers(2), make(chan error, 1)
			filter := newTestFilter(budget, func(w http.ResponseWriter, _ *http.Request) {
				_, err := w.Write(payload)
				written <- err
			})
			url, client := startServer(t, NewHTTPServer(filter), version)
			var bodies [2]io.Reader
			for i := range bodies {
				resp, err := client.Post(url, "application/proto", nil)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = resp.Body.Close() })
				bodies[i] = resp.Body
			}
			if <-written == nil {
				t.Errorf("HTTP/%d: writing the unread response succeeded, want eviction", version)
			}
			for i, complete := range []bool{false, true} {
				if n, err := io.Copy(io.Discard, bodies[i]); (err == nil) != complete || (int(n) == len(payload)) != complete {
					t.Errorf("HTTP/%d: response %d: read %d bytes, error %v; want complete = %t", version, i, n, err, complete)
				}
			}
			wantInFlight(t, budget, 0)
		}
	})
}

// HF-10.6: large headers reduce the capacity for streams while their request lasts, but the request
// itself is still served.
func TestLargeHeadersCountAgainstBudget(t *testing.T) {
	large := strings.Repeat("a", 16<<10)
	for name, enlarge := range map[string]func(*http.Request){
		"a value": func(r *http.Request) { r.Header.Set("Cookie", large) },
		"a name":  func(r *http.Request) { r.Header.Set(large, "") },
		"fields":  func(r *http.Request) { r.Header["X"] = make([]string, 400) },
		"a query": func(r *http.Request) { r.RequestURI += "?" + large },
		"a host":  func(r *http.Request) { r.Host = large },
	} {
		budget := admission.NewBudget((admission.CallBytes + 1<<10) * 2) // The 50% share fits one stream.
		var admitted []bool
		filter := newTestFilter(budget, func(http.ResponseWriter, *http.Request) {
			release, rejection := budget.Reserve(t.Context(), admission.Tenant{})
			admitted = append(admitted, rejection == nil)
			if rejection == nil {
				release()
			}
		})
		for _, change := range []func(*http.Request){enlarge, func(*http.Request) {}} {
			r := httptest.NewRequest(http.MethodPost, "/", nil)
			r.Header.Set("Content-Type", "application/proto")
			change(r)
			filter.ServeHTTP(httptest.NewRecorder(), r)
		}
		if !slices.Equal(admitted, []bool{false, true}) {
			t.Errorf("%s: stream admitted with large and normal headers = %v, want [false true]", name, admitted)
		}
	}
}

// HF-10.6: large bodies, which are expensive to decode, need a permit. Small ones do not.
func TestLargeRequestsNeedDecodePermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := envelope(&v1.ExecuteRequest{Operations: []*v1.Operation{
			{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Metadata: filler(largeProtoBytes)}}},
		}})
		for _, c := range []struct {
			contentType  string
			small, large []byte
		}{
			{"application/json", []byte("{}"), []byte("{" + strings.Repeat(" ", largeJSONBytes) + "}")},
			{"application/grpc", envelope(&v1.ExecuteRequest{}), large},
			{"application/proto", nil, large[envelopeHeaderBytes:]},
		} {
			budget := admission.NewBudget(100) // so small that each queued request evicts the previous one
			s := New(Config{Node: panickingNode{}, Observer: rpctest.NopObserver{}, Logger: slog.New(slog.DiscardHandler), Budget: budget})
			exhaust(t, s.decodeLimiter)
			url, client := startServer(t, NewHTTPServer(s.Handler()), 2)
			results := make(chan string, 2)
			call := func(body []byte) {
				r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost,
					url+holdfastv1connect.LockServiceExecuteProcedure, bytes.NewReader(body))
				r.Header.Set("Content-Type", c.contentType)
				results <- roundTripText(client, r)
			}
			call(c.small)
			if got := <-results; !strings.Contains(got, "session_id") {
				t.Errorf("%s: small request: got %s, want a validation error", c.contentType, got)
			}
			go call(c.large)
			go call(c.large)
			if got := <-results; !strings.Contains(got, "server overloaded") {
				t.Errorf("%s: large request: got %s, want RATE_LIMITED", c.contentType, got)
			}
			s.decodeLimiter.Release()
			<-results
			call(c.large)
			if got := <-results; !strings.Contains(got, "session_id") {
				t.Errorf("%s: large request with a free permit: got %s, want a validation error", c.contentType, got)
			}
		}
	})
}

// HF-10.6: listings have bounded concurrency and do not delay GetLock. A client that does not read
// its response holds no permit.
func TestReadConcurrencyIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := newTableServices(1, acquireScattered)
		handler, permits := s.Handler(), s.decodeLimiter.Capacity()
		viewing, resume := make(chan struct{}, permits+2), make(chan struct{})
		node.onView = func() { viewing <- struct{}{}; <-resume }
		call := func(path, body string) {
			r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			handler.ServeHTTP(stalledWriter{httptest.NewRecorder(), t.Context()}, r)
		}
		expect := func(views int) {
			t.Helper()
			synctest.Wait()
			if len(viewing) != views {
				t.Errorf("%d calls have read the table, want %d", len(viewing), views)
			}
		}
		for range permits + 1 {
			go call(holdfastv1connect.LockServiceListLocksProcedure, `{"stale":true}`)
		}
		expect(permits)
		go call(holdfastv1connect.LockServiceGetLockProcedure, `{"name":"0","stale":true}`)
		expect(permits + 1)
		close(resume)
		expect(permits + 2)
	})
}

// stallableConn blocks reads, once stop is set, until ctx is done.
type stallableConn struct {
	net.Conn
	stop *atomic.Bool
	ctx  context.Context
}

func (c stallableConn) Read(p []byte) (int, error) {
	if c.stop.Load() {
		<-c.ctx.Done()
	}
	return c.Conn.Read(p)
}

// On HTTP/2, an evicted write stays blocked while the socket is full, so the connection must be
// closed.
func TestEvictionClosesStalledHTTP2Connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		payload, stop := bytes.Repeat([]byte("x"), 32<<20), new(atomic.Bool)
		budget, written := budgetForTransfers(2), make(chan error, 2)
		url, client := startServer(t, NewHTTPServer(newTestFilter(budget, func(w http.ResponseWriter, _ *http.Request) {
			stop.Store(true)
			_, err := w.Write(payload)
			written <- err
		})), 2)
		client.Timeout = 0 // The server, not the client, must close the connection.
		transport := client.Transport.(*http.Transport)
		transport.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: len(payload)}
		transport.DialContext = func(ctx context.Context, kind, address string) (net.Conn, error) {
			c, err := network.DialContext(ctx, kind, address)
			return stallableConn{c, stop, t.Context()}, err
		}
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, nil)
		r.Header.Set("Content-Type", "application/proto")
		go roundTripText(client, r)
		wantInFlight(t, budget, 1)
		_, _ = budget.Meter(httptest.NewRecorder(), r).Writer().Write(make([]byte, 1<<20)) // evicts the resp
		select {
		case err := <-written:
			if err == nil {
				t.Error("the write succeeded, want an error")
			}
		case <-time.After(sendTimeout / 3):
			t.Error("the write is still blocked")
		}
	})
}
