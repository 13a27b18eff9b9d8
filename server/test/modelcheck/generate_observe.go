package modelcheck

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// observe updates the known sessions and grants from the effects of a batch.
func (g *generator) observe(b lockcmd.Batch, fx lockcmd.Effects) {
	for i, r := range fx.Results {
		g.revision = max(g.revision, r.Revision)
		g.moves.observe(b.Commands[i], r.Outcome)
		if r.Session == 0 || r.Outcome == lockcmd.Rejected && r.SessionDeadline == 0 {
			continue
		}
		switch c := b.Commands[i].(type) { //nolint:gochecksumtype // only these commands open sessions
		case *lockcmd.OpenSession:
			g.addClient(&client{id: r.Session, principal: c.Principal, namespace: c.Namespace})
		case *lockcmd.Acquire:
			if c.Session == 0 {
				g.addClient(&client{id: r.Session, principal: c.Principal, namespace: c.Namespace, implicit: true, next: 1})
			}
		}
	}
	for _, e := range fx.Events {
		switch {
		case e.Kind == lockcmd.EventSessionEnded:
			if c := g.client(e.Session); c != nil {
				c.ended = true
			}
		case e.Grant.ID != 0 && (e.Kind == lockcmd.EventGranted || e.Kind == lockcmd.EventOutcome):
			if c := g.client(e.Session); c != nil {
				h := knownGrant{id: e.Grant.ID, client: c}
				for _, n := range e.Grant.Claims {
					h.names = append(h.names, n.Name)
				}
				g.grants = append(g.grants, h)
			}
		case e.Kind == lockcmd.EventGrantEnded && !g.chance(20):
			g.grants = slices.DeleteFunc(g.grants, func(h knownGrant) bool { return h.id == e.Grant.ID })
		case e.Kind == lockcmd.EventGrantEnded:
			for i := range g.grants {
				g.grants[i].ended = g.grants[i].ended || g.grants[i].id == e.Grant.ID
			}
		}
	}
	if excess := len(g.grants) - 24; excess > 0 {
		g.grants = g.grants[excess:]
	}
}

func (g *generator) addClient(c *client) {
	if g.client(c.id) == nil {
		g.sessions = append(g.sessions, c)
	}
	if len(g.sessions) > 14 {
		dead := slices.IndexFunc(g.sessions, func(c *client) bool { return c.ended })
		if dead < 0 {
			dead = 0
		}
		g.sessions = slices.Delete(g.sessions, dead, dead+1)
	}
}

func (g *generator) client(id lockcmd.SessionID) *client {
	for _, c := range g.sessions {
		if c.id == id {
			return c
		}
	}
	return nil
}
