package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// convert changes the mode of one claim (HF-5.2). A downgrade takes effect immediately, while an
// upgrade is queued like an acquire.
func (t *engine) convert(c *lockcmd.Convert) {
	s := t.authorizeIn(c.Namespace, &c.Caller)
	if s == nil {
		return
	}
	digest := t.digest(c)
	if t.deduplicate(s, &c.Caller, digest, state.DedupWaitable) {
		return
	}
	g := t.heldGrant(s, c.Grant)
	if g == nil {
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
		return
	}
	t.confirmUse(g)
	if g.PendingConvert != nil && g.PendingConvert.IsQueued() {
		t.reject(lockcmd.ConversionWaiting)
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
		return
	}
	claim, rejection := g.ClaimToConvert(c.Name)
	if rejection == lockcmd.NoRejection && c.Mode == lockcmd.None && len(g.NamedClaims(nil)) == 1 {
		rejection = lockcmd.LastClaim
	}
	if claim.TakesPermits() && c.Mode != lockcmd.None && c.Mode != claim.Mode {
		rejection = lockcmd.ConvertsPermits
	}
	if rejection != lockcmd.NoRejection {
		t.reject(rejection)
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
		return
	}
	if claim.Mode.Covers(c.Mode) {
		t.downgrade(s, c, g, lockcmd.Claim{Name: claim.Name, Mode: c.Mode}, claim.Mode == c.Mode, digest)
		return
	}
	// The first upgrade allocates the grant's extras.
	if !t.require(admit.Lock(t.state, &c.Caller, s.Namespace, []lockcmd.Claim{claim})) || g.NewToken == 0 && !t.require(admit.Share(t.state, &s.Tenant, state.GrantSize)) {
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
		return
	}
	to := lockcmd.Claim{Name: claim.Name, Mode: c.Mode}
	if !t.require(admit.UpgradePolicy(t.state, s.Namespace, claim, to)) {
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
		return
	}
	t.requestUpgrade(s, c, g, to, digest)
}

// downgrade weakens or drops a claim. The fencing token does not change.
func (t *engine) downgrade(s *state.Session, c *lockcmd.Convert, g *state.Grant, to lockcmd.Claim, unchanged bool, digest uint64) {
	if !unchanged {
		t.setClaim(g, to)
		t.emitImmediate(lockcmd.EventConverted, g, c.Request, []lockcmd.Claim{to}, t.grantInfo(g))
	}
	t.setGranted(g)
	t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
	if !unchanged {
		t.grantWaitersOrDefer(s.NS)
	}
}

// requestUpgrade grants or queues a conversion to a mode that the claim does not cover.
func (t *engine) requestUpgrade(s *state.Session, c *lockcmd.Convert, g *state.Grant, to lockcmd.Claim, digest uint64) {
	o := g.Owner
	r := &state.Request{
		Arrival: t.state.At, ArrivedAt: t.state.Globals.Time, Session: s, ID: c.Request, Digest: digest,
		OwnerKey: o.Key, Named: []lockcmd.Claim{to}, Converts: g.ID, Deadline: t.state.Globals.Time + c.WaitLimit,
		Priority: c.Priority, PureConversion: true, OnDeadlock: c.OnDeadlock, Groups: t.state.CloneGroups(c.Groups),
		Nesting: admit.ConversionNesting(t.state, g, c.Parents), NS: s.NS, Owner: o, Grant: g,
	}
	changed := g.UpgradeClaims(to)
	if !t.require(admit.Upgrade(t.state, r, changed, c.WaitLimit, &t.orders)) {
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
		return
	}
	// If the grant's other claims already imply the new mode, the upgrade has no queue entries. It takes
	// nothing that the grant does not hold, so it must not be suspended.
	if len(changed) > 0 || t.state.IsV0() && c.WaitLimit == 0 {
		r.Suspension = admit.SuspensionOf(t.state, &admit.RequestInfo{Owner: o, Named: r.Named, Parents: r.Parents, Declaration: r.Declaration, Arrival: t.state.At, Upgrade: true})
	}
	r.InitEntries(changed, s.NS.FindAll(changed))
	t.grantOrQueue(r, c.WaitLimit, c.Provisional, func() {
		t.upgrade(g, to)
		t.setGranted(g)
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
		t.emitImmediate(lockcmd.EventConverted, g, c.Request, []lockcmd.Claim{to}, t.grantInfo(g))
	})
}

// upgrade applies a granted upgrade and issues a new fencing token (HF-6.1).
func (t *engine) upgrade(g *state.Grant, to lockcmd.Claim) {
	t.setClaim(g, to)
	g.MutableExtras().NewToken = t.state.NextToken()
	t.wakeForMinHolds(g)
}

// setClaim changes one named claim and updates the holds on its ancestors. The next event must be
// the one that reports the conversion.
func (t *engine) setClaim(g *state.Grant, to lockcmd.Claim) {
	t.converted = new(g.HoldRecord())
	t.state.UnindexGrant(g)
	defer t.state.IndexGrant(g)
	if g.Declaration != nil {
		g.Session().Job(g.Declaration).Count(g.NamedClaims(nil), false, -1)
	}
	t.state.Store.Touch(g.Header())
	path := g.PathAfterConvert(to)
	for end := &g.Holds; len(path) > 0; {
		n := *end
		h := t.state.Holds.At(n)
		if t.state.LockOf(h).Name != path[0].Name {
			end = &h.Next
			continue
		}
		mode := path[0].Mode
		path = path[1:]
		if len(path) == 0 {
			h.Named = to.Mode
			if l := t.state.LockOf(h); l.Semaphore != nil { // the hold may remain for a descendant
				l.Semaphore.RemoveHolder(g)
				l.RemoveUnusedSemaphore()
			}
		}
		switch mode {
		case h.Mode:
		case lockcmd.None:
			*end = h.Next
			delete(g.HoldsByName, t.state.LockOf(h).Name)
			t.state.DropHold(n, h, g.Owner)
		default:
			t.state.SetHold(h, mode, h.Ending)
		}
	}
	if g.Declaration != nil {
		j := g.Session().Job(g.Declaration)
		j.Count(g.NamedClaims(nil), false, +1)
		j.Update(g.Owner, 0, 0)
	}
}
