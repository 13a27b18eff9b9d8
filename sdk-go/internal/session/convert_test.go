package session

import (
	"testing"
	"testing/synctest"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestReentryCancelsDowngradeWaitingForPermit(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		outer := mustAcquire(t, s.NewOwner(), "a", Options{})
		s.lock()
		permit := outer.hold.convertPermitLocked()
		s.unlock()
		<-permit
		done := make(chan error)
		go func() {
			done <- outer.Convert(t.Context(), Conversion{Name: "a", Mode: v1.Mode_MODE_SHARED}, &noOptions, nil)
		}()
		synctest.Wait()
		var inner Reference
		if !outer.Owner().Reenter(&inner, exclusive("a"), &noOptions) {
			t.Fatal("setup: the grant must be re-entered")
		}
		permit <- struct{}{}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if inner.State().Claims[0].Mode != v1.Mode_MODE_EXCLUSIVE || f.Mode(inner.GrantID()) != v1.Mode_MODE_EXCLUSIVE {
			t.Error("the re-entered grant was downgraded")
		}
		if len(permit) != 1 {
			t.Error("the conversion permit was leaked")
		}
	})
}
