package session

import (
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestConversionDirection(t *testing.T) {
	for _, c := range []struct {
		from, to             v1.Mode
		downgrades, upgrades bool
	}{
		{v1.Mode_MODE_EXCLUSIVE, v1.Mode_MODE_SHARED, true, false},
		{v1.Mode_MODE_SHARED, v1.Mode_MODE_EXCLUSIVE, false, true},
		{v1.Mode_MODE_SHARED, v1.Mode_MODE_SHARED, false, false},
		{v1.Mode_MODE_SHARED, v1.Mode_MODE_INTENTION_EXCLUSIVE, true, true},
	} {
		o := convertOp(&hold{}, Conversion{Name: "a", Mode: c.to}, &noOptions, 0)
		o.oldMode = c.from
		if o.downgrades() != c.downgrades || o.upgrades() != c.upgrades {
			t.Errorf("%s to %s: downgrades = %v, upgrades = %v", c.from, c.to, o.downgrades(), o.upgrades())
		}
	}
}

// A second beginDowngradeLocked must not replace the downgrade that callers are waiting for.
func TestBeginDowngradeIsIdempotent(t *testing.T) {
	withSession(t, func(t *testing.T, f *fakecluster.Cluster, s *Session) {
		h := mustAcquire(t, s.NewOwner(), "a", Options{})
		s.lock()
		defer s.unlock()
		s.beginDowngradeLocked(h.hold.id)
		waitedFor := s.downgrades[h.hold.id]
		s.beginDowngradeLocked(h.hold.id)
		undo := convertOp(h.hold, Conversion{Name: "a", Mode: v1.Mode_MODE_SHARED}, &noOptions, 0)
		s.endDowngradeLocked(undo)
		if !isClosed(waitedFor.done) {
			t.Error("the first downgrade never completed")
		}
	})
}
