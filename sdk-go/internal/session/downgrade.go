package session

import (
	"context"
	"math"
	"time"
)

// downgrade tracks a conversion that weakens a grant, whether requested by the caller or to roll
// back a cancelled upgrade. It guards against this race:
//
//  1. An owner holds X and sends a downgrade to S.
//  2. The same owner acquires X again, and that request reaches the server first.
//  3. The server re-enters the grant, and then applies the downgrade.
//
// The second caller would believe that it holds X. So if an acquire with an ID up to lastID
// re-enters the grant, the session releases that re-entry and fails the operation with the
// *downgrade as its error. Owner.Acquire then waits for the downgrade and tries again.
type downgrade struct {
	lastID uint64        // last request ID that may have raced; MaxUint64 until done
	done   chan struct{} // closed when the outcome is known
}

// downgrades reports whether the conversion drops a claim or gives up part of its mode. A
// conversion between S and IX both downgrades and upgrades.
func (o *op) downgrades() bool {
	return o.convert.GetDrop() || !covers(o.convert.GetMode(), o.oldMode)
}

// upgrades reports whether the conversion requests a mode that the old mode does not cover.
func (o *op) upgrades() bool {
	return !o.convert.GetDrop() && !covers(o.oldMode, o.convert.GetMode())
}

// skipDowngradeLocked records the claim's current mode in o.oldMode. It reports whether o is a pure
// downgrade that must be skipped because other handles rely on that mode.
func (o *op) skipDowngradeLocked() bool {
	for _, c := range o.hold.claims {
		if c.Name == o.convert.GetName() {
			o.oldMode = c.Mode
			return o.hold.refs > 1 && o.downgrades() && !o.upgrades()
		}
	}
	return false
}

// beginDowngradeLocked records that a downgrade of the grant is in progress, unless one already is.
func (s *Session) beginDowngradeLocked(grant int64) {
	if d := s.downgrades[grant]; d != nil && d.lastID == math.MaxUint64 {
		return
	}
	s.downgrades[grant] = &downgrade{lastID: math.MaxUint64, done: make(chan struct{})}
}

// endDowngradeLocked is called when any conversion finishes. It completes the grant's downgrade, if
// any, and prunes those that no unfinished request can have raced with.
func (s *Session) endDowngradeLocked(o *op) {
	if o.downgrades() {
		s.beginDowngradeLocked(o.hold.id)
	}
	if d := s.downgrades[o.hold.id]; d != nil && d.lastID == math.MaxUint64 {
		d.lastID = s.lastID
		close(d.done)
	}
	if len(s.downgrades) < s.pruneDowngradesAt { // amortizes the scan: a long wait can pin many entries
		return
	}
	for id, d := range s.downgrades {
		if d.lastID <= s.ackedLocked() {
			delete(s.downgrades, id)
		}
	}
	s.pruneDowngradesAt = 2*len(s.downgrades) + 1
}

// outdatedLocked returns the *downgrade that the acquire o may have raced with, or nil.
func (s *Session) outdatedLocked(o *op, grant int64) error {
	if d := s.downgrades[grant]; d != nil && o.id <= d.lastID {
		return d
	}
	return nil
}

// wait blocks until the downgrade finishes, ctx is done, or a non-zero timeout expires.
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

func (d *downgrade) Error() string { return "the grant was downgraded concurrently" }
