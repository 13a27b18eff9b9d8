package holdfast

import (
	"context"
	"math"
	"time"
)

// downgrade is a conversion that takes a mode from a grant, by its caller's wish or to undo an upgrade whose caller
// has gone. The service may have let an acquire of the same owner re-enter the grant as it was before. So one whose
// request may be older is given back and asked anew.
type downgrade struct {
	lastID uint64        // the latest request that may be older than its outcome
	done   chan struct{} // closed when its outcome is known
}

// downgrades says whether a conversion takes something from a claim, or drops it. One between modes of which neither
// covers the other lowers and raises.
func (o *op) downgrades() bool {
	return o.convert.GetDrop() || !modeFromProto(o.convert.GetMode()).covers(o.oldMode)
}

// upgrades says whether a conversion gives more than was held.
func (o *op) upgrades() bool {
	return !o.convert.GetDrop() && !o.oldMode.covers(modeFromProto(o.convert.GetMode()))
}

// skipDowngradeLocked notes the mode that a conversion begins with, and says whether it is left at that: while other handles
// share the hold they rely on it, and nothing is taken from it.
func (o *op) skipDowngradeLocked() bool {
	for _, c := range o.hold.claims {
		if c.Name == o.convert.GetName() {
			o.oldMode = c.Mode
			return o.hold.refs > 1 && o.downgrades() && !o.upgrades()
		}
	}
	return false
}

// beginDowngradeLocked notes that a grant is about to be lowered; it may be already, by what is now undone.
func (s *session) beginDowngradeLocked(grant int64) {
	if d := s.downgrades[grant]; d != nil && d.lastID == math.MaxUint64 {
		return
	}
	s.downgrades[grant] = &downgrade{lastID: math.MaxUint64, done: make(chan struct{})}
}

// endDowngradeLocked notes that the outcome of a conversion is known.
func (s *session) endDowngradeLocked(o *op) {
	if o.downgrades() {
		s.beginDowngradeLocked(o.hold.id)
	}
	if d := s.downgrades[o.hold.id]; d != nil && d.lastID == math.MaxUint64 {
		d.lastID = s.lastID
		close(d.done)
	}
	if len(s.downgrades) < s.pruneDowngradesAt { // a long wait may keep many from being forgotten
		return
	}
	for id, d := range s.downgrades {
		if d.lastID <= s.ackedLocked() {
			delete(s.downgrades, id)
		}
	}
	s.pruneDowngradesAt = 2*len(s.downgrades) + 1
}

// outdatedLocked gives the lowering of a grant by which the answer to an acquire is outdated; nil if there is none.
func (s *session) outdatedLocked(o *op, grant int64) error {
	if d := s.downgrades[grant]; d != nil && o.id <= d.lastID {
		return d
	}
	return nil
}

// wait waits until the outcome is known, at most so long unless that is 0.
func (d *downgrade) wait(ctx context.Context, timeout time.Duration) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	select {
	case <-d.done:
	case <-ctx.Done():
	}
}

func (d *downgrade) Error() string { return "the grant has changed since" }
