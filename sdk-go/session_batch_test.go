package holdfast

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

func TestConcurrentCallsAreBatched(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		inFlight, peak := 0, 0
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method != "Execute" {
				return fakecluster.Fault{}
			}
			inFlight++
			peak = max(peak, inFlight)
			return fakecluster.Fault{ResponseDelay: 10 * time.Millisecond, OnResponse: func() { inFlight-- }}
		})
		before := f.Count("Execute")
		var wg sync.WaitGroup
		for i := range 2000 {
			wg.Go(func() {
				h, err := c.Lock(itemName(i)).Acquire(t.Context())
				if err != nil {
					t.Error(err)
					return
				}
				_ = h.Release(t.Context())
			})
		}
		wg.Wait()
		if n := f.Count("Execute") - before; n > 40 {
			t.Errorf("4000 operations took %d calls", n)
		}
		if peak > transport.MaxBatchesInFlight {
			t.Errorf("%d batches in flight", peak)
		}
		f.CheckWindow(1024)
		if f.Held() != 0 {
			t.Fatal("the grant was not released")
		}
	})
}

// A malformed request does not fail the other operations in its batch.
func TestBadRequestFailsAlone(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		f.Inject(func(fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{ResponseDelay: 10 * time.Millisecond}
		})
		var wg sync.WaitGroup
		errs := make([]error, 20)
		for i := range errs {
			wg.Go(func() {
				n := itemName(i)
				if i == 13 {
					n = ""
				}
				_, errs[i] = c.Lock(n).Acquire(t.Context())
			})
		}
		wg.Wait()
		for i, err := range errs {
			if i != 13 && err != nil {
				t.Errorf("%d: %v", i, err)
			}
		}
		wantErr(t, errs[13], ErrInvalidName)
		var e *Error
		errors.As(errs[13], &e)
		if e.Field != "name" {
			t.Errorf("field %q", e.Field)
		}
	})
}

// replaceFirstResponse executes the first batch, but responds with body, as a faulty proxy may.
func replaceFirstResponse(f *fakeCluster, body []byte) {
	f.Inject(func(call fakecluster.Call) fakecluster.Fault {
		if call.Method == "Execute" && call.N == 1 {
			return fakecluster.Fault{Body: body}
		}
		return fakecluster.Fault{}
	})
}

func TestMalformedResponseIsRetried(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		replaceFirstResponse(f, []byte{0x0a, 0x7f})
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		if err := h.Release(t.Context()); err != nil || f.Held() != 0 {
			t.Fatalf("Release returned %v and left %d grants, want none", err, f.Held())
		}
	})
}

func TestResponseWithoutResultsLeavesNoGrant(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		replaceFirstResponse(f, []byte{})
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrInternal)
		time.Sleep(time.Second)
		if f.Held() != 0 {
			t.Fatalf("%d grants are left, want none", f.Held())
		}
	})
}

// HF-7.1, HF-11.7: a request whose response is lost is retried with the same ID.
func TestLostResponseDoesNotGrantTwice(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{DropResponse: call.Method == "Execute" && call.N <= 3}
		})
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		if f.Held() != 1 || h.Token() != 1<<48+1 {
			t.Fatalf("%d grants, token %d", f.Held(), h.Token())
		}
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{DropResponse: call.Method == "Execute" && call.N%2 == 0}
		})
		if err := h.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if f.Held() != 0 {
			t.Fatal("the grant was not released")
		}
	})
}

// A release is retried even after non-retryable errors, such as a proxy's missing route.
func TestReleaseIsRetriedAfterProxyRejection(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" {
				return fakecluster.Fault{Err: connect.NewError(connect.CodeNotFound, "no route")}
			}
			return fakecluster.Fault{}
		})
		time.AfterFunc(time.Minute, func() { f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{} }) })
		wantErr(t, h.Release(t.Context()), context.DeadlineExceeded)
		time.Sleep(2 * time.Minute)
		if f.Held() != 0 {
			t.Error("the grant was leaked")
		}
	})
}

// The first attempt may have been granted, so a rejected retry must be followed by a cancel.
func TestRejectionAfterLostResponseCancelsAcquire(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		first := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			switch {
			case call.Method != "Execute":
				return fakecluster.Fault{}
			case call.N == first:
				return fakecluster.Fault{DropResponse: true}
			}
			return fakecluster.Fault{Err: connect.NewError(connect.CodePermissionDenied, "rejected by proxy")}
		})
		time.AfterFunc(time.Minute, func() { f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{} }) })
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrPermissionDenied)
		if f.Held() != 1 {
			t.Fatal("setup: the server must have granted the lock")
		}
		time.Sleep(5 * time.Minute)
		if f.Held() != 0 {
			t.Error("the grant was leaked")
		}
	})
}

// Batches reuse at most two HTTP/1.1 connections. Session RPCs and events share one HTTP/2
// connection, and reads use another.
func TestBatchesUseDedicatedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		mux := http.NewServeMux()
		services := connect.NewServer()
		holdfastv1connect.RegisterLockServiceHandler(services, f)
		holdfastv1connect.RegisterSessionServiceHandler(services, f)
		connecthttp.Mount(mux, services)
		var mu sync.Mutex
		versions, from := map[string]int{}, map[string]string{}
		batches, open := map[string]int{}, map[string]bool{} // by address
		srv := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			method := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
			mu.Lock()
			versions[method], from[method] = r.ProtoMajor, r.RemoteAddr
			if method == "Execute" {
				batches[r.RemoteAddr]++
			}
			mu.Unlock()
			mux.ServeHTTP(w, r)
		}))
		srv.Config.ConnState = func(conn net.Conn, s http.ConnState) {
			mu.Lock()
			defer mu.Unlock()
			open[conn.RemoteAddr().String()] = s != http.StateClosed
		}
		srv.Config.Protocols = new(http.Protocols)
		srv.Config.Protocols.SetHTTP1(true)
		srv.Config.Protocols.SetUnencryptedHTTP2(true)
		c, err := New(Endpoints("127.0.0.1:1"), dialing(srv))
		if err != nil {
			t.Fatal(err)
		}
		defer f.stop(c)
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				for range 5 {
					h, err := c.Lock(itemName(i)).Acquire(t.Context())
					if err != nil {
						t.Error(err)
						return
					}
					_ = h.Release(t.Context())
				}
			})
		}
		wg.Wait()
		if _, err := c.GetLock(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		// net/http may dial a surplus connection before the previous one is idle, and closes it later.
		left := func() (n int) {
			mu.Lock()
			defer mu.Unlock()
			for address := range batches {
				if open[address] {
					n++
				}
			}
			return n
		}
		synctest.Wait()
		if left() > transport.MaxBatchesInFlight {
			t.Fatalf("batches keep %d connections", left())
		}
		mu.Lock()
		defer mu.Unlock()
		want := map[string]int{"Execute": 1, "OpenSession": 2, "Events": 2, "GetLock": 2}
		if !maps.Equal(versions, want) {
			t.Errorf("%v", versions)
		}
		all := 0
		for _, n := range batches {
			all += n
		}
		if all < 3*len(batches) {
			t.Errorf("%d batches made %d connections", all, len(batches))
		}
		if from["Events"] != from["OpenSession"] || from["GetLock"] == from["Events"] {
			t.Errorf("calls came from %v", from)
		}
	})
}
