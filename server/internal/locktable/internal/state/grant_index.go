package state

import (
	"cmp"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// OperatorDeadline is what operators have decided about the end of a grant.
type OperatorDeadline struct {
	Limit  lockcmd.Millis         // the end that a max_hold policy sets; 0 means none
	Notice *lockcmd.ReleaseNotice // nil unless a release was requested
}

// Due returns the earlier of the two deadlines, or 0.
func (d OperatorDeadline) Due() lockcmd.Millis {
	if d.Notice == nil {
		return d.Limit
	}
	return lockcmd.EarlierDeadline(d.Limit, d.Notice.Deadline)
}

// OrEarlier returns other if it is due before d, and otherwise d.
func (d OperatorDeadline) OrEarlier(other OperatorDeadline) OperatorDeadline {
	if lockcmd.EarlierDeadline(d.Due(), other.Due()) == d.Due() {
		return d
	}
	return other
}

// DeadlineKey is the hold of a live grant that has an operator's deadline. The keys of one owner and lock are
// adjacent, so finding their first deadline does not depend on how many grants the owner has.
type DeadlineKey struct {
	Owner   OwnerRef
	Lock    LockRef
	Subtree bool // the mode is S, SIX or X
	Due     lockcmd.Millis
	Grant   lockcmd.GrantID
}

func newDeadlineIndex() *btree.BTreeG[DeadlineKey] {
	return newSortedSet(func(a, b DeadlineKey) bool {
		switch {
		case a.Owner != b.Owner:
			return a.Owner < b.Owner
		case a.Lock != b.Lock:
			return a.Lock < b.Lock
		case a.Subtree != b.Subtree:
			return b.Subtree
		}
		return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Grant, b.Grant)) < 0
	})
}

// DeadlineKeys yields the keys under which a grant is indexed.
func (g *Grant) DeadlineKeys(yield func(DeadlineKey) bool) {
	if g.Due() == 0 || g.Ending != lockcmd.NotEnded {
		return
	}
	for h := range g.EachHold() {
		if !yield(DeadlineKey{g.Owner.Self, g.State().LockOf(h).Self, h.Mode.Covers(lockcmd.S), g.Due(), g.ID}) {
			return
		}
	}
}

// IndexGrant adds a grant to the indexes of listeners, marked holds and deadlines. Call it after a change to the
// grant's holds, notice, mark or end, and UnindexGrant before.
func (st *State) IndexGrant(g *Grant) {
	st.addListener(g)
	if g.Cache == Marked {
		st.countMarked(g, +1)
	}
	for key := range g.DeadlineKeys {
		st.Meter.Add(HoldSteps)
		st.DeadlineIndex.Set(key)
	}
}

func (st *State) UnindexGrant(g *Grant) {
	st.removeListener(g)
	if g.Cache == Marked {
		st.countMarked(g, -1)
	}
	for key := range g.DeadlineKeys {
		st.Meter.Add(HoldSteps)
		st.DeadlineIndex.Delete(key)
	}
}

// ListenerKey identifies the listeners that hold a lock in one mode. The mode None stands for permits.
type ListenerKey struct {
	Lock LockRef
	Mode lockcmd.Mode
}

// ListenerIndex is derived state.
type ListenerIndex struct {
	Grants  map[ListenerKey]*btree.Map[lockcmd.GrantID, *Grant]
	Changed map[ListenerKey]bool // keys with a new listener or waiter in this batch
}

func (g *Grant) IsListener() bool {
	return (g.NotifyContention || g.Cache == Marked) && g.Notice == nil
}

// ListenerKeys yields the keys under which a listener is indexed.
func (g *Grant) ListenerKeys(yield func(ListenerKey) bool) {
	for h := range g.EachHold() {
		l := g.State().LockOf(h)
		if !yield(ListenerKey{l.Self, h.Mode}) || l.ClaimOf(g, h.Mode).TakesPermits() && !yield(ListenerKey{l.Self, lockcmd.None}) {
			return
		}
	}
}

// addListener indexes a grant if it is a listener. Call it after the grant's holds have changed.
func (st *State) addListener(g *Grant) {
	if !g.IsListener() {
		return
	}
	x := &st.Listeners
	for key := range g.ListenerKeys {
		if x.Grants[key] == nil {
			x.Grants[key] = new(btree.Map[lockcmd.GrantID, *Grant])
		}
		st.Meter.Add(2 * HoldSteps)
		x.Grants[key].Set(g.ID, g)
		x.Changed[key] = true
	}
}

// removeListener undoes addListener. Call it before the grant's holds change.
func (st *State) removeListener(g *Grant) {
	if !g.IsListener() {
		return
	}
	x := &st.Listeners
	for key := range g.ListenerKeys {
		st.Meter.Add(EntrySteps)
		x.Grants[key].Delete(g.ID)
		if x.Grants[key].Len() == 0 {
			delete(x.Grants, key)
			delete(x.Changed, key)
		}
	}
}

// NoteWaiter marks the listeners and jobs for which a request may have started to wait.
func (st *State) NoteWaiter(r *Request) {
	r.NS.markChanged(false)
	switch x := &st.Listeners; {
	case len(x.Grants) == 0:
	case r.IsDeferred():
		for _, n := range r.Session.Job(r.Declaration).Needs {
			if l := r.NS.Find(n.Name); l != nil {
				x.markChanged(l)
			}
		}
	default:
		for i := range r.Entries {
			x.markChanged(r.Entries[i].Lock)
		}
	}
}

func (x *ListenerIndex) markChanged(l *Lock) {
	l.NS.State.Meter.Add(HoldSteps)
	for m := range lockcmd.ModeCount {
		if key := (ListenerKey{l.Self, m}); x.Grants[key] != nil {
			x.Changed[key] = true
		}
	}
}
