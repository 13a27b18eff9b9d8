package holdfast

import (
	"context"
	"math"
	"time"
)

// lowering is a conversion that takes a mode from a grant, by its caller's wish or to undo an upgrade whose caller
// has gone. The service may have let an acquire of the same owner re-enter the grant as it was before. So one whose
// request may be older is given back and asked anew.
type lowering struct {
	last uint64        // the latest request that may be older than its outcome
	over chan struct{} // closed when its outcome is known
}

// lowers says whether a conversion takes something from a claim, or drops it. One between modes of which neither
// covers the other lowers and raises.
func (o *op) lowers() bool {
	return o.convert.GetDrop() || !modeIn(o.convert.GetMode()).covers(o.before)
}

// raises says whether a conversion gives more than was held.
func (o *op) raises() bool {
	return !o.convert.GetDrop() && !o.before.covers(modeIn(o.convert.GetMode()))
}

// keptLocked notes the mode that a conversion begins with, and says whether it is left at that: while other handles
// share the hold they rely on it, and nothing is taken from it.
func (o *op) keptLocked() bool {
	for _, c := range o.hold.claims {
		if c.Name == o.convert.GetName() {
			o.before = c.Mode
			return o.hold.uses > 1 && o.lowers() && !o.raises()
		}
	}
	return false
}

// lowerLocked notes that a grant is about to be lowered; it may be already, by what is now undone.
func (s *session) lowerLocked(grant int64) {
	if l := s.lowered[grant]; l != nil && l.last == math.MaxUint64 {
		return
	}
	s.lowered[grant] = &lowering{last: math.MaxUint64, over: make(chan struct{})}
}

// loweredLocked notes that the outcome of a conversion is known.
func (s *session) loweredLocked(o *op) {
	if o.lowers() {
		s.lowerLocked(o.hold.id)
	}
	if l := s.lowered[o.hold.id]; l != nil && l.last == math.MaxUint64 {
		l.last = s.lastID
		close(l.over)
	}
	if len(s.lowered) < s.loweredMost { // a long wait may keep many from being forgotten
		return
	}
	for id, l := range s.lowered {
		if l.last <= s.ackedLocked() {
			delete(s.lowered, id)
		}
	}
	s.loweredMost = 2*len(s.lowered) + 1
}

// outdatedLocked gives the lowering of a grant by which the answer to an acquire is outdated; nil if there is none.
func (s *session) outdatedLocked(o *op, grant int64) error {
	if l := s.lowered[grant]; l != nil && o.id <= l.last {
		return l
	}
	return nil
}

// wait waits until the outcome is known, at most so long unless that is 0.
func (l *lowering) wait(ctx context.Context, patience time.Duration) {
	if patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	select {
	case <-l.over:
	case <-ctx.Done():
	}
}

func (l *lowering) Error() string { return "the grant has changed since" }
