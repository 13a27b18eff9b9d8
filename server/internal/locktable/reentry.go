package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// acquireCovered handles an acquire that its owner's grant g already covers. It re-enters g, or
// returns Held if re-entry is disabled (HF-5.1).
func (t *engine) acquireCovered(s *state.Session, c *lockcmd.Acquire, g *state.Grant, digest uint64) {
	if c.NoReentry {
		held := heldByOwnGrant(g, lockcmd.SortClaims(c.Claims))
		t.result.Outcome, t.result.Blockers, t.result.BlockersTotal = lockcmd.Held, held.Blockers, held.BlockersTotal
	} else if c.Lease <= g.Lease || t.require(admit.Durations(t.state, g, c.Lease, 0)) {
		t.reenter(g, c.Lease)
		t.setGranted(g)
		t.emitImmediate(lockcmd.EventGranted, g, c.Request, lockcmd.CloneClaims(lockcmd.SortClaims(c.Claims)), t.result.Grant)
	}
	t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
}

// reenter increments a grant's depth. It can extend an existing lease but never shortens it
// (HF-5.1).
func (t *engine) reenter(g *state.Grant, lease lockcmd.Millis) {
	t.state.Store.Touch(g.Header())
	g.Depth++
	if g.RenewedIn != 0 { // the new holder relies on the present deadline
		g.RenewedIn = 0
	}
	if g.Lease > 0 && lease > 0 { // a grant with a lease has its own extras
		g.Lease = max(g.Lease, lease)
		g.LeaseEnd = max(g.LeaseEnd, t.state.Globals.Time+lease)
		t.state.SetTimers(g)
	}
}

// heldByOwnGrant returns the result of a non-reentrant acquire that g covers.
func heldByOwnGrant(g *state.Grant, named []lockcmd.Claim) lockcmd.Result {
	r := lockcmd.Result{Outcome: lockcmd.Held, BlockersTotal: len(named)}
	for _, c := range named[:min(len(named), conflict.MaxBlockers)] {
		r.Blockers = append(r.Blockers, lockcmd.Blocker{
			Kind: lockcmd.Holder, Name: c.Name, Mode: g.ModeOn(c.Name),
			Session: g.Session().ID, Owner: g.Owner.Key, Grant: g.ID,
		})
	}
	return r
}
