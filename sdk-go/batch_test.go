package holdfast

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

func TestConcurrentCallsTravelTogether(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		inFlight, peak := 0, 0
		f.inject(func(k fakeCall) fault {
			if k.method != "Execute" {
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
			t.Fatal("still held")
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
		if errors.As(errs[13], &e); e.Field != "name" {
			t.Errorf("field %q", e.Field)
		}
	})
}

// HF-11.6: a second batch is sent only if enough operations are queued or the first batch is slow.
func TestSecondBatch(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		rtt := 10 * time.Millisecond
		f.inject(func(k fakeCall) fault { return fault{responseDelay: rtt} })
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
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Execute" && k.n == stuck, responseDelay: rtt} })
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

// An event can finish an operation that a batch or the retry queue still references.
func TestOperationsAreUsedAgainOnceNobodyElseHasThem(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		s := must[*Handle](t)(c.Lock("a").Acquire(t.Context())).hold.s
		s.lock()
		defer s.unlock()
		for _, x := range []struct {
			name string
			op   op
			err  error
			free bool
		}{
			{"finished by a response", op{}, nil, true},
			{"granted after a wait", op{waiting: true}, nil, true},
			{"in a batch", op{inFlight: 1}, nil, false},
			{"queued for retry", op{waiting: true, enqueued: true}, nil, false},
			{"abandoned", op{abandoned: true}, nil, false},
			{"stale", op{waiting: true}, &Error{Reason: ReasonStaleRequest}, false},
		} {
			if s.finishLocked(&x.op, x.err); x.op.reusable != x.free {
				t.Errorf("%s: reusable = %v", x.name, x.op.reusable)
			}
		}
		clear(s.staleOps)
	})
}
