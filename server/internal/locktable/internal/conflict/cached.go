package conflict

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// MaxRecalls is the number of cached grants that one try-acquire recalls (HF-32.4).
const MaxRecalls = 64

// markedBlockers counts the holds among BlockingHolds that may be idle: those of marked grants that the request
// does not list. The request's own owner has no marked grant (HF-32.3).
func markedBlockers(qe *state.QueueEntry) int32 {
	st := qe.Lock.NS.State
	counts := st.MarkedHolds[qe.Lock.Self]
	n := counts.Conflicting(qe.Mode)
	if n == 0 {
		return 0
	}
	for g := range st.LiveGrants(qe.Request.Parents) {
		if g.Cache == state.Marked && !qe.Mode.Compatible(g.ModeOn(qe.Lock.Name)) {
			n--
		}
	}
	return n
}

// FindRecalls adds the first MaxRecalls grants without a notice that block a request, by name, mode and ID. All
// blocking grants must be marked. The search can be interrupted, and pays for the notices in advance.
func FindRecalls(r *state.Request, found map[lockcmd.GrantID]*state.Grant) {
	st := r.NS.State
	for i := range r.Entries {
		qe := &r.Entries[i]
		st.Meter.Visit(state.HoldSteps)
		for mode := range lockcmd.ModeCount {
			listeners := st.Listeners.Grants[state.ListenerKey{Lock: qe.Lock.Self, Mode: mode}]
			if listeners == nil || qe.Wanted.Compatible(mode) {
				continue
			}
			for _, g := range listeners.Scan {
				st.Meter.Visit(state.LookupSteps)
				if found[g.ID] != nil || g.IsEnding() || Ignores(r, g) {
					continue
				}
				found[g.ID] = g
				if len(found) == MaxRecalls {
					return
				}
				for range g.EachHold() {
					st.Meter.Visit(2 * state.HoldSteps)
				}
			}
		}
	}
}
