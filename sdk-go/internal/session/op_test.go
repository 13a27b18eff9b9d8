package session

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// An event can finish an operation that a batch or the retry queue still references.
func TestOpIsReusableOnlyWhenUnreferenced(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		mustAcquire(t, s.NewOwner(), "a", Options{})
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
			{"stale", op{waiting: true}, &apierror.Error{Reason: apierror.StaleRequest}, false},
		} {
			s.finishLocked(&x.op, x.err)
			if x.op.reusable != x.free {
				t.Errorf("%s: reusable = %v", x.name, x.op.reusable)
			}
		}
		clear(s.staleOps)
	})
}

// A resent wait can be in two batches. Its op must not be reused until both have returned.
func TestOpInTwoBatchesIsNotReused(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		other, closeOther := openSession(t, f)
		defer closeOther()
		a := mustAcquire(t, other.NewOwner(), "a", Options{})
		mustAcquire(t, other.NewOwner(), "c", Options{})
		mustAcquire(t, s.NewOwner(), "b", Options{})
		waited := make(chan *Reference)
		go func() { waited <- mustAcquire(t, s.NewOwner(), "a", Options{}) }()
		time.Sleep(time.Second)
		slow := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && call.N == slow {
				return fakecluster.Fault{RequestDelay: 2 * time.Second}
			}
			return fakecluster.Fault{}
		})
		for range 2 { // as when two streams fail
			s.pollWaits()
			time.Sleep(100 * time.Millisecond)
		}
		_ = a.Release(t.Context(), nil, func() {})
		<-waited
		for range 4 { // one of these would reuse the pooled op
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			_, err := acquire(ctx, s.NewOwner(), "c", Options{})
			cancel()
			wantInterrupted(t, err)
		}
	})
}
