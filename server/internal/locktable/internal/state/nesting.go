package state

import (
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Nesting has the parents of a request or grant, which may have ended. The slices are in ascending
// order and are never modified.
type Nesting struct {
	Parents []lockcmd.GrantID
	Entered []lockcmd.GrantID // a subset of parents
}

func (n *Nesting) Enters(id lockcmd.GrantID) bool {
	_, found := slices.BinarySearch(n.Entered, id)
	return found
}

// Union returns the IDs that are in either of two ascending lists. It may return one of them.
func Union(a, b []lockcmd.GrantID) []lockcmd.GrantID {
	switch {
	case len(b) == 0:
		return a
	case len(a) == 0:
		return b
	}
	ids := slices.Concat(a, b)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// HasNesting reports whether hard edges depend on individual grants. If so, two waiters with the
// same claim can have different edges, and the shortcuts that assume otherwise do not apply.
func (ns *Namespace) HasNesting() bool { return len(ns.Children) > 0 || ns.overlaps > 0 }

// ChildLink is a waiter's place among the children of one of its parents.
type ChildLink struct {
	request *Request
	links   list.Links[*ChildLink]
}

func linksOfChild(c *ChildLink) *list.Links[*ChildLink] { return &c.links }

// addChild indexes a waiter under each of its parents.
func (ns *Namespace) addChild(r *Request) {
	if r.Parents == nil {
		return
	}
	if ns.Children == nil {
		ns.Children = map[lockcmd.GrantID]*list.List[*ChildLink]{}
	}
	ns.State.Meter.Add(LookupSteps * len(r.Parents))
	r.childLinks = make([]ChildLink, len(r.Parents))
	for i, id := range r.Parents {
		children := ns.Children[id]
		if children == nil {
			children = &list.List[*ChildLink]{LinksOf: linksOfChild}
			ns.Children[id] = children
		}
		r.childLinks[i].request = r
		children.PushBack(&r.childLinks[i])
	}
}

// removeChild undoes addChild.
func (ns *Namespace) removeChild(r *Request) {
	ns.State.Meter.Add(LookupSteps * len(r.Parents))
	for i, id := range r.Parents {
		children := ns.Children[id]
		children.Remove(&r.childLinks[i])
		if children.Len == 0 {
			delete(ns.Children, id)
		}
	}
	r.childLinks = nil
}

// ChildrenOf yields the waiters that have a grant as a parent, in order of arrival.
func (ns *Namespace) ChildrenOf(id lockcmd.GrantID) iter.Seq[*Request] {
	return func(yield func(*Request) bool) {
		children := ns.Children[id]
		if children == nil {
			return
		}
		for c := children.First; c != nil; c = c.links.Next {
			ns.State.Meter.Visit(1)
			if !yield(c.request) {
				return
			}
		}
	}
}

// updateOverlap recomputes l.overlapped after l.owners has changed.
func (l *Lock) updateOverlap() {
	n := &l.Owners
	overlapped := n[lockcmd.X] > 0 && n.Conflicting(lockcmd.X) > 1 || n[lockcmd.SIX] > 0 && n.Conflicting(lockcmd.SIX) > 1 || n[lockcmd.S] > 0 && n[lockcmd.IX] > 0
	switch {
	case overlapped && !l.Overlapped:
		l.NS.overlaps++
	case !overlapped && l.Overlapped:
		l.NS.overlaps--
	}
	l.Overlapped = overlapped
}
