package state

// CacheState says whether a grant's client may keep it between uses (HF-32). Its values are stored on disk.
type CacheState uint8

const (
	NeverCached CacheState = iota
	Marked                 // it may be idle. It is its owner's only grant, and the owner has no waiting request
	Confirmed              // it was marked, until its client showed that it is in use (HF-32.3)
)

// WasCached reports whether the grant is or was marked.
func (g *Grant) WasCached() bool { return g.Cache != NeverCached }

// countMarked adds the holds of a marked grant to State.MarkedHolds if n is +1, and removes them if n is -1. The
// counts are not in Contention, because most cached locks are not inflated and most inflated locks are not cached.
func (st *State) countMarked(g *Grant, n int32) {
	for h := range g.EachHold() {
		st.Meter.Add(LookupSteps)
		lock := st.lockRefOf(h)
		counts := st.MarkedHolds[lock]
		counts[h.Mode] += n
		if counts == (ModeCounts{}) {
			delete(st.MarkedHolds, lock)
		} else {
			st.MarkedHolds[lock] = counts
		}
	}
}
