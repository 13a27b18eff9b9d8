package session

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// An operation that escapes validation but cannot be encoded does not fail the rest of its batch.
func TestUnencodableOperationFailsAlone(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		mustAcquire(t, s.NewOwner(), "a", Options{})
		newOp := func(name string) *op {
			return &op{kind: opAcquire, owner: s.NewOwner(), claims: exclusive(name), cfg: &noOptions}
		}
		bad, good := newOp("caf\xe9"), newOp("b")
		s.lock()
		err := errors.Join(s.submitLocked(bad, time.Minute), s.submitLocked(good, time.Minute))
		s.unlock()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range []*op{bad, good} {
			if err := s.wait(nil, o); err != nil {
				t.Fatal(err)
			}
		}
		wantReason(t, bad.err, apierror.InvalidArgument)
		if good.err != nil {
			t.Error(good.err)
		}
	})
}

// HF-7.2: request IDs stay within 512 of the oldest one without a response.
func TestRequestIDWindow(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		_ = mustAcquire(t, s.NewOwner(), "b", Options{}).Release(t.Context(), nil, func() {})
		stuck := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Execute" && call.N == stuck}
		})
		var wg sync.WaitGroup
		for i := range 2000 {
			wg.Go(func() { _, _ = acquire(t.Context(), s.NewOwner(), itemName(i), Options{}) })
			if i == 0 {
				synctest.Wait() // the hanging batch contains only this operation
			}
		}
		time.Sleep(time.Second) // less than the attempt timeout
		s.mu.Lock()
		oldest := s.awaitingResponse.first.id
		s.mu.Unlock()
		if maxID := f.MaxRequestID(); maxID != oldest+requestIDWindow-1 {
			t.Errorf("highest ID = %d while %d had no response", maxID, oldest)
		}
		wg.Wait()
		f.CheckWindow(maxBatchOps)
		if f.Held() != 2000 {
			t.Errorf("%d held", f.Held())
		}
	})
}

// HF-11.6: a second batch is sent only if enough operations are queued or the first batch is slow.
func TestSecondBatchIsSentWhenLargeOrFirstIsSlow(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		rtt := 10 * time.Millisecond
		f.Inject(func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{ResponseDelay: rtt} })
		for range 40 { // let the round-trip estimate converge
			_ = mustAcquire(t, s.NewOwner(), "a", Options{}).Release(t.Context(), nil, func() {})
		}
		start, first := time.Now(), f.Count("Execute")+1
		var wg sync.WaitGroup
		acquire := func(n int) time.Duration {
			wg.Go(func() {
				if err := s.NewOwner().Acquire(t.Context(), new(Reference), exclusive(itemName(n)), &noOptions, nil); err != nil {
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
		if n := f.Count("Execute"); n != first {
			t.Errorf("%d calls for less than %d operations", n-first, minSecondBatchOps)
		}
		acquire(minSecondBatchOps)
		if n := f.Count("Execute"); n != first+1 {
			t.Errorf("%d calls for %d operations", n-first, minSecondBatchOps)
		}
		wg.Wait()
		if took := time.Since(start); took != rtt*3/2 {
			t.Errorf("took %v", took)
		}

		stuck := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Execute" && call.N == stuck, ResponseDelay: rtt}
		})
		go func() { _ = s.NewOwner().Acquire(t.Context(), new(Reference), exclusive("stuck"), &noOptions, nil) }()
		synctest.Wait()
		start = time.Now()
		h := mustAcquire(t, s.NewOwner(), "b", Options{})
		if took := time.Since(start); took < 2*rtt || took > 4*rtt {
			t.Errorf("an acquire behind a slow batch took %v", took)
		}
		_ = h.Release(t.Context(), nil, func() {})
	})
}
