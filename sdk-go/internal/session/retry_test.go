package session

import (
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestRejectedResendCancelsWait(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		other, closeOther := openSession(t, f)
		defer closeOther()
		a := mustAcquire(t, other.NewOwner(), "a", Options{})
		mustAcquire(t, s.NewOwner(), "b", Options{})
		rejected := make(chan error)
		go func() {
			_, err := acquire(t.Context(), s.NewOwner(), "a", Options{})
			rejected <- err
		}()
		time.Sleep(time.Second)
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" {
				return fakecluster.Fault{Err: connect.NewError(connect.CodePermissionDenied, "rejected by proxy")}
			}
			return fakecluster.Fault{}
		})
		time.AfterFunc(time.Minute, func() { f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{} }) })
		s.pollWaits()
		wantReason(t, <-rejected, apierror.PermissionDenied)
		time.Sleep(5 * time.Minute)
		_ = a.Release(t.Context(), nil, func() {})
		time.Sleep(time.Minute)
		if f.Held() != 1 {
			t.Errorf("%d grants, want 1", f.Held())
		}
	})
}
