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

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

func TestNobodyWantsASession(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.setDown("n1", true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		before := f.dialCount("n1")
		time.Sleep(time.Minute)
		if n := f.dialCount("n1"); n != before {
			t.Fatalf("dialled %d times after the last caller left", n-before)
		}
	})
}

func TestAnotherEndpointIsTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2", "n3"})
		defer f.stop(c)
		f.setDown("n3", true)
		f.setDown("n2", true)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.setDown("n2", false)
		f.setDown("n1", true)
		f.breakStreams()
		time.Sleep(time.Minute)
		if h.Check() != nil {
			t.Fatal(h.Check())
		}
	})
}

// HF-11.7
func TestFallingEpochIsRefused(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.epoch = 5
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.mu.Lock()
		f.epoch = 4
		f.mu.Unlock()
		_, ok, err := c.Lock("b").TryAcquire(t.Context())
		if ok {
			t.Fatal("accepted a response from an older epoch")
		}
		wantErr(t, err, ErrUnavailable)
		wantErr(t, err, ErrForked)
		f.mu.Lock()
		f.epoch = 5
		f.mu.Unlock()
		if h.Check() != nil {
			t.Fatal(h.Check())
		}
	})
}

func TestForeignClusterIsRefused(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.mu.Lock()
		f.clusterID = "c2"
		f.mu.Unlock()
		_, _, err := c.Lock("b").TryAcquire(t.Context())
		wantErr(t, err, ErrForked)
		f.mu.Lock()
		f.clusterID = "c1"
		f.mu.Unlock()
	})
}

// HF-11.1
func TestRenewalsPassHangingCalls(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Execute"} })
		acquireAsync(c, "b")
		time.Sleep(2 * time.Minute)
		if h.Check() != nil || isClosed(h.AtRisk()) {
			t.Fatal(h.Check())
		}
		f.inject(nil)
	})
}

func TestBreakerSkipsASickNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1"})
		defer f.stop(c)
		f.inject(func(k fakeCall) fault {
			if k.method == "OpenSession" {
				return fault{err: wireError(connect.CodeUnavailable, &v1.Error{
					Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM, Message: "no quorum"})}
			}
			return fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		wantErr(t, err, ErrUnavailable)
		// Five failures open the breaker, which then admits one trial about every 2s.
		if n := f.count("OpenSession"); n < 20 || n > 36 {
			t.Fatalf("%d attempts in a minute", n)
		}
	})
}

func TestEndpoints(t *testing.T) {
	for _, bad := range []string{"", "ftp://n1", "http://", "http://n1?x=1", "http://u:p@n1", "http://%zz"} {
		_, err := New(t.Context(), Endpoints(bad))
		if !errors.Is(err, ErrInvalidArgument) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	_, err := New(context.Background())
	wantErr(t, err, ErrInvalidArgument)
	_, err = New(context.Background(), Endpoints("n1"), WithTTL(10*time.Second),
		WithSafetyMargin(6*time.Second))
	wantErr(t, err, ErrInvalidArgument)
}

func TestErrorsReadWell(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("orders/42").Acquire(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("orders/42").Acquire(ctx)
		const want = "orders/42 is held by session 7 (exclusive): context deadline exceeded"
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatal(err)
		}
	})
}

// The error names the earlier failure, not the attempt that the deadline interrupted.
func TestWhatWentWrongBeforeTheEndIsTold(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		calls := 0
		f.inject(func(k fakeCall) fault {
			if k.method != "GetLock" {
				return fault{}
			}
			if calls++; calls == 1 {
				return fault{err: wireError(connect.CodeUnavailable, &v1.Error{
					Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM, Message: "there is no quorum"})}
			}
			return fault{hang: true}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.GetLock(ctx, "a")
		if calls != 2 || err == nil || !strings.Contains(err.Error(), "there is no quorum") {
			t.Fatal(calls, err)
		}
		f.inject(nil)
	})
}

// Batches reuse at most two HTTP/1.1 connections. Session RPCs and events share one HTTP/2
// connection, and reads use another.
func TestBatchesHaveConnectionsOfTheirOwn(t *testing.T) {
	f := newFakeCluster(t)
	mux := http.NewServeMux()
	mux.Handle(holdfastv1connect.NewLockServiceHandler(f))
	mux.Handle(holdfastv1connect.NewSessionServiceHandler(f))
	var mu sync.Mutex
	versions, from := map[string]int{}, map[string]string{}
	batches, open := map[string]int{}, map[string]bool{} // by address
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	srv.Start()
	defer srv.Close()
	c, err := New(t.Context(), Endpoints(srv.URL))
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
	for until := time.Now().Add(10 * time.Second); left() > transport.MaxBatchesInFlight; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(until) {
			t.Fatalf("batches keep %d connections", left())
		}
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
}
