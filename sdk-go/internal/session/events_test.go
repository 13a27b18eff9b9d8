package session

import (
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestVerificationIsRetriedAfterProxyRejection(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		h := mustAcquire(t, s.NewOwner(), "a", Options{})
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" {
				return fakecluster.Fault{Err: connect.NewError(connect.CodePermissionDenied, "rejected by proxy")}
			}
			return fakecluster.Fault{}
		})
		f.Mu.Lock()
		delete(f.Grants, h.GrantID()) // without an event
		f.Mu.Unlock()
		s.lock()
		s.verifyHoldLocked(h.hold)
		s.flushLocked()
		s.unlock()
		time.Sleep(10 * time.Second)
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{} })
		time.Sleep(time.Minute)
		if h.Check() == nil {
			t.Error("the handle is still valid although its grant has ended")
		}
	})
}
