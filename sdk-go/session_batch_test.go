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

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

func TestConcurrentCallsAreBatched(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		inFlight, peak := 0, 0
		f.inject(func(call fakeCall) fault {
			if call.method != "Execute" {
				return fault{}
			}
			inFlight++
			peak = max(peak, inFlight)
			return fault{responseDelay: 10 * time.Millisecond, onResponse: func() { inFlight-- }}
		})
		before := f.count("Execute")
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
		if n := f.count("Execute") - before; n > 40 {
			t.Errorf("4000 operations took %d calls", n)
		}
		if peak > transport.MaxBatchesInFlight {
			t.Errorf("%d batches in flight", peak)
		}
		f.checkWindow()
		if f.held() != 0 {
			t.Fatal("the grant was not released")
		}
	})
}

// A malformed request does not fail the other operations in its batch.
func TestBadRequestFailsAlone(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		f.inject(func(fakeCall) fault { return fault{responseDelay: 10 * time.Millisecond} })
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

// HF-11.6: a second batch is sent only if enough operations are queued or the first batch is slow.
func TestSecondBatchIsSentWhenLargeOrFirstIsSlow(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		rtt := 10 * time.Millisecond
		f.inject(func(call fakeCall) fault { return fault{responseDelay: rtt} })
		for range 40 { // let the round-trip estimate converge
			_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		}
		start, first := time.Now(), f.count("Execute")+1
		var wg sync.WaitGroup
		acquire := func(n int) time.Duration {
			wg.Go(func() {
				if _, err := c.Lock(itemName(n)).Acquire(t.Context()); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
			return time.Since(start)
		}
		acquire(0)
		time.Sleep(rtt / 2)
		for i := range minSecondBatchOps - 1 {
			acquire(1 + i)
		}
		if n := f.count("Execute"); n != first {
			t.Errorf("%d calls for less than %d operations", n-first, minSecondBatchOps)
		}
		acquire(minSecondBatchOps)
		if n := f.count("Execute"); n != first+1 {
			t.Errorf("%d calls for %d operations", n-first, minSecondBatchOps)
		}
		wg.Wait()
		if took := time.Since(start); took != rtt*3/2 {
			t.Errorf("took %v", took)
		}

		stuck := f.count("Execute") + 1
		f.inject(func(call fakeCall) fault {
			return fault{hang: call.method == "Execute" && call.n == stuck, responseDelay: rtt}
		})
		go func() { _, _ = c.Lock("stuck").Acquire(t.Context()) }()
		synctest.Wait()
		start = time.Now()
		h := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		if took := time.Since(start); took < 2*rtt || took > 4*rtt {
			t.Errorf("an acquire behind a slow batch took %v", took)
		}
		_ = h.Release(t.Context())
	})
}

// HF-7.1, HF-11.7: a request whose response is lost is retried with the same ID.
func TestLostResponseDoesNotGrantTwice(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(call fakeCall) fault { return fault{dropResponse: call.method == "Execute" && call.n <= 3} })
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		if f.held() != 1 || h.Token() != 1<<48+1 {
			t.Fatalf("%d grants, token %d", f.held(), h.Token())
		}
		f.inject(func(call fakeCall) fault { return fault{dropResponse: call.method == "Execute" && call.n%2 == 0} })
		if err := h.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if f.held() != 0 {
			t.Fatal("the grant was not released")
		}
	})
}

// An operation that escapes validation but cannot be encoded does not fail the rest of its batch.
func TestUnencodableOperationFailsAlone(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		held := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		s := held.hold.s
		acquire := func(name string) *op {
			return &op{kind: opAcquire, owner: c.NewOwner().ownerLocked(s), claims: []Claim{{Name: name}}, cfg: &noOptions, hold: &hold{}}
		}
		bad, good := acquire("caf\xe9"), acquire("b")
		s.lock()
		err := errors.Join(s.submitLocked(bad, time.Minute), s.submitLocked(good, time.Minute))
		s.unlock()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range []*op{bad, good} {
			if err := s.wait(t.Context(), nil, o); err != nil {
				t.Fatal(err)
			}
		}
		wantErr(t, bad.err, ErrInvalidArgument)
		if good.err != nil {
			t.Error(good.err)
		}
	})
}

// A release is retried even after non-retryable errors, such as a proxy's missing route.
func TestReleaseIsRetriedAfterProxyRejection(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" {
				return fault{err: connect.NewError(connect.CodeNotFound, errors.New("no route"))}
			}
			return fault{}
		})
		time.AfterFunc(time.Minute, func() { f.inject(func(fakeCall) fault { return fault{} }) })
		wantErr(t, h.Release(t.Context()), context.DeadlineExceeded)
		time.Sleep(2 * time.Minute)
		if f.held() != 0 {
			t.Error("the grant was leaked")
		}
	})
}

// The first attempt may have been granted, so a rejected retry must be followed by a cancel.
func TestRejectionAfterLostResponseCancelsAcquire(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		first := f.count("Execute") + 1
		f.inject(func(call fakeCall) fault {
			switch {
			case call.method != "Execute":
				return fault{}
			case call.n == first:
				return fault{dropResponse: true}
			}
			return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("rejected by proxy"))}
		})
		time.AfterFunc(time.Minute, func() { f.inject(func(fakeCall) fault { return fault{} }) })
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrPermissionDenied)
		if f.held() != 1 {
			t.Fatal("setup: the server must have granted the lock")
		}
		time.Sleep(5 * time.Minute)
		if f.held() != 0 {
			t.Error("the grant was leaked")
		}
	})
}

func TestRejectedResendCancelsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		a := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(two.Lock("b").Acquire(t.Context()))
		rejected := make(chan error)
		go func() {
			_, err := two.Lock("a").Acquire(t.Context())
			rejected <- err
		}()
		time.Sleep(time.Second)
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" {
				return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("rejected by proxy"))}
			}
			return fault{}
		})
		time.AfterFunc(time.Minute, func() { f.inject(func(fakeCall) fault { return fault{} }) })
		s := b.hold.s
		s.pollWaits()
		wantErr(t, <-rejected, ErrPermissionDenied)
		time.Sleep(5 * time.Minute)
		_ = a.Release(t.Context())
		time.Sleep(time.Minute)
		if f.held() != 1 {
			t.Errorf("%d grants, want 1", f.held())
		}
	})
}

// HF-7.2: request IDs stay within 512 of the oldest one without a response.
func TestRequestIDWindow(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		stuck := f.count("Execute") + 1
		f.inject(func(call fakeCall) fault { return fault{hang: call.method == "Execute" && call.n == stuck} })
		var wg sync.WaitGroup
		for i := range 2000 {
			wg.Go(func() { _, _ = c.Lock(itemName(i)).Acquire(t.Context()) })
			if i == 0 {
				synctest.Wait() // the hanging batch contains only this operation
			}
		}
		time.Sleep(time.Second) // less than the attempt timeout
		s := c.current.s
		s.mu.Lock()
		oldest := s.awaitingResponse.first.id
		s.mu.Unlock()
		if maxID := f.maxRequestID(); maxID != oldest+requestIDWindow-1 {
			t.Errorf("highest ID = %d while %d had no response", maxID, oldest)
		}
		wg.Wait()
		f.checkWindow()
		if f.held() != 2000 {
			t.Errorf("%d held", f.held())
		}
	})
}

// Batches reuse at most two HTTP/1.1 connections. Session RPCs and events share one HTTP/2
// connection, and reads use another.
func TestBatchesUseDedicatedConnections(t *testing.T) {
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
	c, err := New(Endpoints(srv.URL))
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
