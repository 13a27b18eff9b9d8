package modelcheck

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// declare makes an acquire part of one of a few jobs. It occasionally contradicts the declaration (HF-29.5).
func (g *generator) declare(a *lockcmd.Acquire) {
	i := g.IntN(len(g.declarations))
	if g.declarations[i] == nil || g.chance(2) {
		g.declarations[i] = &lockcmd.Declaration{ID: fmt.Sprint("d", i), Claims: g.pickClaims(6)}
	}
	a.Declaration = g.declarations[i]
	if g.chance(80) {
		a.Owner = a.Declaration.ID
	}
	if g.chance(10) {
		return
	}
	first := g.IntN(len(a.Declaration.Claims))
	a.Claims = nil
	for i, c := range a.Declaration.Claims {
		if c.Take > 0 {
			c.Take = 1 + uint32(g.IntN(int(c.Take)))
		} else if weaker := pick(g, modes); c.Mode.Covers(weaker) {
			c.Mode = weaker
		}
		if i == first || g.chance(10) {
			a.Claims = append(a.Claims, c)
		}
	}
}
