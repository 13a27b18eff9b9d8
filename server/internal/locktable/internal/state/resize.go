package state

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Resizing a semaphore (HF-27.11). A semaphore has no record of its own. Its size is stored in the claims of its
// holders, tombstones and waiters, so all of them change.

// Resize sets the size of the lock's semaphore. It returns the waiters that take more permits than that, which the
// caller must abort before it serves the namespace.
func (l *Lock) Resize(size uint32) (tooLarge []*Request) {
	st, s := l.NS.State, l.Semaphore
	shrinks := size < s.Permits
	s.Holders.Scan(func(id lockcmd.GrantID, _ uint32) bool {
		g := st.Grant(id)
		st.Meter.Add(EntitySteps)
		st.Store.Touch(g.Header())
		if shrinks {
			l.NS.markKeepers(g)
		}
		return true
	})
	for _, id := range s.Tombstones.Keys() {
		l.resizeTombstone(st.Tombstones[id], size)
	}
	for qe := l.First; qe != nil; qe = qe.Next {
		r := qe.Request
		if qe.WantedTake == 0 {
			continue
		}
		st.Meter.Add(EntitySteps + len(r.Named))
		st.Store.Touch(r.Header())
		r.Named = slices.Clone(r.Named) // events share it
		at, _ := lockcmd.FindClaim(r.Named, l.Name)
		r.Named[at].Permits = size
		if qe.WantedTake > size {
			tooLarge = append(tooLarge, r)
		} else if shrinks && len(r.Owner.Requests) > 1 { // it would keep the permits while it waits for more
			l.NS.MarkPermitSuspect(r.Owner)
		}
	}
	s.Permits = size
	s.wakeFirst()
	return tooLarge
}

// markKeepers schedules a deadlock search from the waiting owners that keep a grant's permits (HF-27.6).
func (ns *Namespace) markKeepers(g *Grant) {
	if len(g.Owner.Requests) > 0 {
		ns.MarkPermitSuspect(g.Owner)
	}
	for child := range ns.ChildrenOf(g.ID) {
		ns.MarkPermitSuspect(child.Owner)
	}
}

func (l *Lock) resizeTombstone(ts *Tombstone, size uint32) {
	st, s := l.NS.State, l.Semaphore
	st.Meter.Add(EntitySteps)
	st.Store.Touch(ts.Header())
	at, _ := lockcmd.FindClaim(ts.Claims, l.Name)
	before, after := ts.Claims[at], ResizedTombstoneClaim(ts.Claims[at], size)
	ts.Claims[at] = after
	l.countTombstone(ts, before, -1)
	s.removeTombstone(ts.Grant, before)
	s.addTombstone(ts.Grant, after)
	l.countTombstone(ts, after, +1)
}

// ResizedTombstoneClaim returns a tombstone's claim for permits with another size. If its slots are unknown, it
// goes on taking all permits.
func ResizedTombstoneClaim(c lockcmd.Claim, size uint32) lockcmd.Claim {
	c.Permits = size
	if c.HasUnknownSlots() {
		c.Take = size
	}
	return c
}

// resizeResources applies a new policy to the semaphores that active declarations name.
func (st *State) resizeResources() {
	for _, ns := range st.NamespacesByName() {
		for name, res := range ns.Declarations.Resources {
			if size := st.Admission.Policy.Resize(ns.Name, name); size != res.Resize {
				res.Resize, ns.Declarations.Summary.Valid = size, false
				ns.markChanged(true)
			}
		}
	}
}

// Size returns the size of the semaphore in the job's safety test (HF-29.6). A job that declares more permits than
// an operator has left needs all of them. It would otherwise be deferred for good, along with the jobs behind it.
func (n *Need) Size() uint32 {
	if n.Resource.Resize == 0 {
		return n.Permits
	}
	return max(n.Resource.Resize, n.Take)
}
