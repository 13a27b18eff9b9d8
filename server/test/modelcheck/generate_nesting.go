package modelcheck

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// nest gives an acquire parents or enclosing grants, not all of them valid, or makes it a sibling of the previous
// nested acquire (HF-5.4, HF-5.5).
func (g *generator) nest(a *lockcmd.Acquire) {
	if g.chance(60) {
		a.Owner = fmt.Sprint("t", g.IntN(50))
	}
	if g.lastNested != nil && g.chance(30) {
		a.Claims, a.Parents, a.Enclosing = g.lastNested.Claims, g.lastNested.Parents, g.lastNested.Enclosing
		return
	}
	g.lastNested = a
	switch g.IntN(4) {
	case 0:
		a.Enclosing = g.parents()
	case 1:
		a.Parents, a.Enclosing = g.parents(), g.parents()
	default:
		a.Parents = g.parents()
	}
}

func (g *generator) parents() (refs []lockcmd.GrantRef) {
	share, withEnded := pick(g, []int{15, 50, 90}), g.chance(20) // an ended parent usually fails the request (HF-5.6)
	for _, h := range g.grants {
		if g.chance(share) && (withEnded || !h.ended) {
			ref := lockcmd.GrantRef{Grant: h.id, Session: h.client.id}
			if g.chance(10) {
				ref.Session = 0
			}
			refs = append(refs, ref)
		}
	}
	return refs
}
