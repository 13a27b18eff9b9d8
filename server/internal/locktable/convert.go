package locktable

import (
	"strings"
)

// convert changes one claim of a grant in place (HF-5.2).
func (t *Table) convert(c *Convert) {
	s := t.namedIn(c.Namespace, &c.Caller)
	if s == nil {
		return
	}
	digest := t.digest(c)
	if t.seen(s, &c.Caller, digest, waitAnswer) {
		return
	}
	g := t.heldGrant(s, c.Grant)
	if g == nil {
		t.keep(s, &c.Caller, digest, waitAnswer)
		return
	}
	if g.convert != nil && g.convert.inOrder() {
		t.refuse(ConversionWaiting)
		t.keep(s, &c.Caller, digest, waitAnswer)
		return
	}
	claim, refusal := g.claimToConvert(c.Name)
	if refusal == NoRejection && c.Mode == None && len(g.named(nil)) == 1 {
		refusal = LastClaim
	}
	if refusal != NoRejection {
		t.refuse(refusal)
		t.keep(s, &c.Caller, digest, waitAnswer)
		return
	}
	if claim.Mode.Covers(c.Mode) {
		t.lower(s, c, g, Claim{claim.Name, c.Mode}, claim.Mode == c.Mode, digest)
		return
	}
	t.arriveConversion(s, c, g, Claim{claim.Name, c.Mode}, digest)
}

// claimToConvert finds the named claim that a conversion is about.
func (g *grant) claimToConvert(name string) (Claim, Rejection) {
	named := g.named(nil)
	if name == "" && len(named) == 1 {
		return named[0], NoRejection
	}
	for _, c := range named {
		if c.Name == name {
			return c, NoRejection
		}
	}
	return Claim{}, NoSuchClaim
}

// lower weakens a claim at once, with the same token.
func (t *Table) lower(s *session, c *Convert, g *grant, to Claim, same bool, digest uint64) {
	if !same {
		t.setClaim(g, to)
		t.emit(Event{
			Kind: EventConverted, Namespace: s.namespace, Session: s.id, Owner: g.owner.key, Request: c.Request,
			Claims: []Claim{to}, Grant: t.info(g),
		})
	}
	t.granted(g)
	t.keep(s, &c.Caller, digest, waitAnswer)
	if !same {
		t.settleCommand(s.space)
	}
}

// arriveConversion judges a conversion that raises a claim.
func (t *Table) arriveConversion(s *session, c *Convert, g *grant, to Claim, digest uint64) {
	o := g.owner
	r := &request{
		arrival: t.at, arrivedAt: t.g.time, session: s, id: c.Request, digest: digest,
		ownerKey: o.key, named: []Claim{to}, converts: g.id, until: t.g.time + c.WaitLimit,
		priority: c.Priority, conversion: true, onDeadlock: c.OnDeadlock,
		parents: t.conversionParents(g, c.Parents), space: s.space, owner: o, grant: g,
	}
	changed := g.raised(to)
	r.setPlaces(changed, s.space.findAll(changed))
	t.request(r, c.WaitLimit, func() {
		t.raiseMode(g, to)
		t.granted(g)
		t.keep(s, &c.Caller, digest, waitAnswer)
		t.emit(Event{
			Kind: EventConverted, Namespace: s.namespace, Session: s.id, Owner: g.owner.key, Request: c.Request,
			Claims: []Claim{to}, Grant: t.info(g),
		})
	})
}

// raised gives the claims that a conversion waits for: the names whose mode in the grant changes,
// with the mode it would have there.
func (g *grant) raised(to Claim) []Claim {
	var changed []Claim
	path := g.pathWith(to)
	for h := range g.eachHold() {
		if len(path) > 0 && g.table().lockOf(h).name == path[0].Name {
			if h.mode != path[0].Mode {
				changed = append(changed, path[0])
			}
			path = path[1:]
		}
	}
	return changed
}

// pathWith gives the modes that a grant would have on a name and its ancestors with its claim there changed, or dropped; None
// where nothing would be left. No other name changes.
func (g *grant) pathWith(to Claim) []Claim {
	path := expand(nil, []Claim{to})
	for _, c := range g.named(nil) {
		if c.Name == to.Name {
			continue
		}
		for i, on := range path {
			switch rest, within := strings.CutPrefix(c.Name, on.Name); {
			case rest == "":
				path[i].Mode = on.Mode.Join(c.Mode)
			case within && rest[0] == '/':
				path[i].Mode = on.Mode.Join(c.Mode.Implied())
			}
		}
	}
	return path
}

// raiseMode carries out a raising conversion; it brings a new token (HF-6.1).
func (t *Table) raiseMode(g *grant, to Claim) {
	t.setClaim(g, to)
	g.own().newToken = t.nextToken()
}

// setClaim changes one claim of a grant, and what it implies.
func (t *Table) setClaim(g *grant, to Claim) {
	t.es.touch(g.node())
	path := g.pathWith(to)
	for end := &g.holds; len(path) > 0; {
		n := *end
		h := t.holds.at(n)
		if t.lockOf(h).name != path[0].Name {
			end = &h.next
			continue
		}
		mode := path[0].Mode
		if path = path[1:]; len(path) == 0 {
			h.named = to.Mode
		}
		switch mode {
		case h.mode:
		case None:
			*end = h.next
			t.dropHold(n, h, g.owner)
		default:
			t.setHold(h, mode, h.ending)
		}
	}
}
