package locktable

import (
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// convert changes the mode of one claim (HF-5.2). A downgrade takes effect immediately, while an
// upgrade is queued like an acquire.
func (t *Table) convert(c *lockcmd.Convert) {
	s := t.authorizeIn(c.Namespace, &c.Caller)
	if s == nil {
		return
	}
	digest := t.digest(c)
	if t.deduplicate(s, &c.Caller, digest, dedupWaitable) {
		return
	}
	g := t.heldGrant(s, c.Grant)
	if g == nil {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	if g.pendingConvert != nil && g.pendingConvert.isQueued() {
		t.reject(lockcmd.ConversionWaiting)
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	claim, rejection := g.claimToConvert(c.Name)
	if rejection == lockcmd.NoRejection && c.Mode == lockcmd.None && len(g.namedClaims(nil)) == 1 {
		rejection = lockcmd.LastClaim
	}
	if claim.TakesPermits() && c.Mode != lockcmd.None && c.Mode != claim.Mode {
		rejection = lockcmd.ConvertsPermits
	}
	if rejection != lockcmd.NoRejection {
		t.reject(rejection)
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	if claim.Mode.Covers(c.Mode) {
		t.downgrade(s, c, g, lockcmd.Claim{Name: claim.Name, Mode: c.Mode}, claim.Mode == c.Mode, digest)
		return
	}
	// The first upgrade allocates the grant's extras.
	if !t.requireLock(&c.Caller, s.namespace, []lockcmd.Claim{claim}) || g.newToken == 0 && !t.checkShare(&s.tenant, grantSize) {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	to := lockcmd.Claim{Name: claim.Name, Mode: c.Mode}
	if t.rejectViolation(t.upgradeViolation(s.namespace, claim, to)) {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	t.requestUpgrade(s, c, g, to, digest)
}

// claimToConvert returns the grant's explicit claim on name. The name may be empty if the grant has
// only one explicit claim.
func (g *grant) claimToConvert(name string) (lockcmd.Claim, lockcmd.Rejection) {
	named := g.namedClaims(nil)
	if name == "" && len(named) == 1 {
		return named[0], lockcmd.NoRejection
	}
	for _, c := range named {
		if c.Name == name {
			return c, lockcmd.NoRejection
		}
	}
	return lockcmd.Claim{}, lockcmd.NoSuchClaim
}

// downgrade weakens or drops a claim. The fencing token does not change.
func (t *Table) downgrade(s *session, c *lockcmd.Convert, g *grant, to lockcmd.Claim, unchanged bool, digest uint64) {
	if !unchanged {
		t.setClaim(g, to)
		t.emit(lockcmd.Event{
			Kind: lockcmd.EventConverted, Namespace: s.namespace, Principal: s.principal, Session: s.id, Owner: g.owner.key,
			Request: c.Request, Claims: []lockcmd.Claim{to}, Grant: t.grantInfo(g),
			SessionMetadata: s.metadata, Metadata: g.Metadata,
		})
	}
	t.setGranted(g)
	t.recordResult(s, &c.Caller, digest, dedupWaitable)
	if !unchanged {
		t.grantWaitersOrDefer(s.ns)
	}
}

// requestUpgrade grants or queues a conversion to a mode that the claim does not cover.
func (t *Table) requestUpgrade(s *session, c *lockcmd.Convert, g *grant, to lockcmd.Claim, digest uint64) {
	o := g.owner
	r := &request{
		arrival: t.at, arrivedAt: t.globals.time, session: s, id: c.Request, digest: digest,
		ownerKey: o.key, named: []lockcmd.Claim{to}, converts: g.id, deadline: t.globals.time + c.WaitLimit,
		priority: c.Priority, pureConversion: true, onDeadlock: c.OnDeadlock, groups: t.cloneGroups(c.Groups),
		nesting: t.conversionNesting(g, c.Parents), ns: s.ns, owner: o, grant: g,
	}
	changed := g.upgradeClaims(to)
	if c.WaitLimit > 0 && !t.checkEnclosing(r.nesting, changed) || !t.checkUpgradePrevention(r, c.WaitLimit) {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	// If the grant's other claims already imply the new mode, the upgrade has no queue entries. It takes
	// nothing that the grant does not hold, so it must not be suspended.
	if len(changed) > 0 || t.isV0() && c.WaitLimit == 0 {
		r.suspension = t.suspensionOf(&requestInfo{owner: o, named: r.named, parents: r.parents, declaration: r.Declaration, arrival: t.at, upgrade: true})
	}
	r.initEntries(changed, s.ns.findAll(changed))
	t.grantOrQueue(r, c.WaitLimit, func() {
		t.upgrade(g, to)
		t.setGranted(g)
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		t.emit(lockcmd.Event{
			Kind: lockcmd.EventConverted, Namespace: s.namespace, Principal: s.principal, Session: s.id, Owner: g.owner.key,
			Request: c.Request, Claims: []lockcmd.Claim{to}, Grant: t.grantInfo(g),
			SessionMetadata: s.metadata, Metadata: g.Metadata,
		})
	})
}

// upgradeClaims returns the claims that an upgrade must wait for: each name on which the grant's
// mode changes, with its new mode.
func (g *grant) upgradeClaims(to lockcmd.Claim) []lockcmd.Claim {
	var changed []lockcmd.Claim
	path := g.pathAfterConvert(to)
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

// pathAfterConvert returns the modes that the grant would hold on to.Name and its ancestors after
// the conversion. The mode is None where the hold would be dropped.
func (g *grant) pathAfterConvert(to lockcmd.Claim) []lockcmd.Claim {
	path := lockcmd.ExpandClaims(nil, []lockcmd.Claim{to})
	for _, c := range g.namedClaims(nil) {
		g.table().meter.add(len(path))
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

// upgrade applies a granted upgrade and issues a new fencing token (HF-6.1).
func (t *Table) upgrade(g *grant, to lockcmd.Claim) {
	t.setClaim(g, to)
	g.mutableExtras().newToken = t.nextToken()
	t.wakeForMinHolds(g)
}

// setClaim changes one named claim and updates the holds on its ancestors. The next event must be
// the one that reports the conversion.
func (t *Table) setClaim(g *grant, to lockcmd.Claim) {
	t.converted = new(g.holdRecord())
	t.unindexGrant(g)
	defer t.indexGrant(g)
	if g.Declaration != nil {
		g.session().job(g.Declaration).count(g.namedClaims(nil), false, -1)
	}
	t.store.touch(g.header())
	path := g.pathAfterConvert(to)
	for end := &g.holds; len(path) > 0; {
		n := *end
		h := t.holds.At(n)
		if t.lockOf(h).name != path[0].Name {
			end = &h.next
			continue
		}
		mode := path[0].Mode
		path = path[1:]
		if len(path) == 0 {
			h.named = to.Mode
			if l := t.lockOf(h); l.semaphore != nil { // the hold may remain for a descendant
				l.semaphore.removeHolder(g)
				l.removeUnusedSemaphore()
			}
		}
		switch mode {
		case h.mode:
		case lockcmd.None:
			*end = h.next
			delete(g.holdsByName, t.lockOf(h).name)
			t.dropHold(n, h, g.owner)
		default:
			t.setHold(h, mode, h.ending)
		}
	}
	if g.Declaration != nil {
		j := g.session().job(g.Declaration)
		j.count(g.namedClaims(nil), false, +1)
		j.update(g.owner, 0, 0)
	}
}
