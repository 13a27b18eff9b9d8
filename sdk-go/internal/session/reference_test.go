package session

import (
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestReleaseUnsubscribesFromOuterHolds(t *testing.T) {
	withSession(t, func(t *testing.T, _ *fakecluster.Cluster, s *Session) {
		outer := mustAcquire(t, s.NewOwner(), "outer", Options{})
		subscribers := func() int {
			s.lock()
			defer s.unlock()
			return len(outer.hold.subscribers)
		}
		var inner Reference
		inner.Nest(outer)
		check(t, s.NewOwner().Acquire(t.Context(), &inner, exclusive("inner"), &noOptions, nil))
		inner.EnterBlock(func(error) {})
		before := subscribers()
		check(t, inner.Release(t.Context(), nil, func() {}))
		if after := subscribers(); before != 1 || after != 0 {
			t.Errorf("%d subscribers before the release and %d after it, want 1 and 0", before, after)
		}
	})
}

// Whoever keeps a reference can hand out others without an RPC, and alone ends the grant.
func TestGrantIsReleasedWithItsLastReference(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		synctest.Wait() // for the event stream
		kept := mustAcquire(t, s.NewOwner(), "a", Options{})
		var lent Reference
		if !kept.Owner().Reenter(&lent, exclusive("a"), &noOptions) {
			t.Fatal("the grant was not re-entered")
		}
		check(t, lent.Release(t.Context(), nil, func() {}))
		wantReason(t, lent.Check(), apierror.Released)
		check(t, kept.Check())
		check(t, kept.Release(t.Context(), nil, func() {}))
		if calls := f.Count("Execute"); calls != 2 || f.Held() != 0 {
			t.Errorf("%d calls and %d grants, want 2 and 0", calls, f.Held())
		}
	})
}
