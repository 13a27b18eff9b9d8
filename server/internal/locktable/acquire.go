package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/deadlock"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// implicitRequest is the request ID of a sessionless acquire in its implicit session (HF-4.12).
const implicitRequest = 1

// acquire authorizes and deduplicates an Acquire, and executes it if it is new (HF-4).
func (t *engine) acquire(c *lockcmd.Acquire) {
	if c.Session == 0 {
		t.acquireSessionless(c)
		return
	}
	s := t.authorize(c.Session, c.Principal)
	if s == nil {
		return
	}
	digest := t.digest(c)
	if t.deduplicate(s, &c.Caller, digest, state.DedupWaitable) {
		return
	}
	if !t.require(admit.Claims(t.state, c, s.Namespace)) || !t.require(t.processAcquire(s, c, digest)) {
		t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
	}
}

// acquireSessionless runs an acquire in a new implicit session, unless its nonce marks it as a
// retry (HF-4.12).
func (t *engine) acquireSessionless(c *lockcmd.Acquire) {
	key := state.AcquireNonce(c)
	digest := t.digest(c)
	if n := t.state.Nonces[key]; c.Nonce != "" && n != nil {
		t.retrySessionless(n, digest)
		return
	}
	// Check the grant's quotas too, so that such a rejection does not leave an ended session behind.
	need := admit.AcquireUsage(c, t.state, t.state.ExpandClaims(c.Claims))
	need.Add(lockcmd.Usage{Sessions: 1, Bytes: state.SessionBytes(c.Namespace, c.Principal, "", c.Nonce)})
	if !t.require(admit.Claims(t.state, c, c.Namespace)) || !t.require(admit.OpenQuotas(t.state, c.Namespace, c.Principal, need)) {
		return
	}
	s := t.newSession(c.Principal, c.Namespace, c.TTL, "", c.Nonce)
	s.Implicit = true
	s.Deadline = t.state.Globals.Time + c.WaitLimit + c.TTL
	t.state.Deadlines.Set(&s.Timer, s.Deadline)
	if c.Nonce != "" {
		t.recordNonce(key, s, digest)
	}
	bound := *c
	bound.Session, bound.Request, bound.Acked = s.ID, implicitRequest, 0
	bound.Provisional = false // the nonce is already recorded
	if !t.require(t.processAcquire(s, &bound, digest)) {
		t.recordResult(s, &bound.Caller, digest, state.DedupWaitable)
	}
	t.endImplicit(s, lockcmd.Closed, "")
	t.setResultSession(s)
	if !s.Alive() {
		t.result.SessionDeadline = 0
	}
}

// retrySessionless returns the current result of the acquire that first used the nonce.
func (t *engine) retrySessionless(n *state.Nonce, digest uint64) {
	if n.Session == 0 {
		t.result.Outcome, t.result.First = lockcmd.Cancelled, n.CancelIndex
		return
	}
	s := t.state.Sessions[n.Session]
	if s.Alive() {
		t.extendSession(s)
	}
	t.setResultSession(s)
	if n.Digest != digest {
		t.reject(lockcmd.RequestIDReused)
		return
	}
	if entry := t.state.FindDedupEntry(s, implicitRequest); entry != nil {
		t.replay(entry)
		return
	}
	if r := s.WaitsByID[implicitRequest]; r != nil {
		if r.IsQueued() {
			t.setQueued(r)
		} else {
			t.finishAbortedNow(r)
		}
		return
	}
	t.reject(lockcmd.StaleRequest) // the result was acknowledged or evicted
	t.result.Floor = s.Floor
}

// processAcquire executes a new acquire. In the order of HF-4.3, it checks for re-entry, checks the
// quota, and then grants or queues the request. If it returns a rejection, the caller must record it.
func (t *engine) processAcquire(s *state.Session, c *lockcmd.Acquire, digest uint64) *admit.Rejection {
	ns := s.NS
	required, no := admit.RequiredParents(t.state, s, c.Parents, s.Implicit && c.Request == implicitRequest)
	if no != nil {
		return no
	}
	named := lockcmd.SortClaims(c.Claims)
	var slotLimits []uint32
	if lockcmd.HasPermits(named) {
		resolved, no := admit.ResolvePermits(t.state, ns, named)
		if no != nil {
			return no
		}
		named, slotLimits = resolved, admit.SlotLimits(named)
	}
	claims := t.state.ExpandClaims(named)
	locks := ns.FindAll(claims)
	o := s.EnsureOwner(c.Owner)
	defer o.RemoveIfIdle()
	t.confirmOwner(o)

	if g := conflict.CoveringGrant(o, claims, locks); g != nil {
		t.acquireCovered(s, c, g, digest)
		return nil
	}
	spec := admit.GrantSpec{Owner: o, Named: named, Expanded: claims, Locks: locks, Arrival: t.state.At}
	if no := admit.Acquire(t.state, c, &spec, &t.orders); no != nil {
		return no
	}
	suspension := admit.SuspensionOf(t.state, &admit.RequestInfo{Owner: o, Named: named, Parents: spec.Parents, Declaration: spec.Declaration, Arrival: t.state.At})
	if suspension == state.NotSuspended && !t.state.InGraceV0() && conflict.IsUncontended(o, claims, locks) {
		t.grantImmediately(s, c, &spec, slotLimits, digest)
		t.grantWaitersOrDefer(ns)
		return nil
	}
	r := &state.Request{
		Arrival: t.state.At, ArrivedAt: t.state.Globals.Time, Session: s, ID: c.Request, Digest: digest,
		OwnerKey: o.Key, Deadline: t.state.Globals.Time + c.WaitLimit, Priority: c.Priority,
		GrantOptions: spec.GrantOptions, OnDeadlock: c.OnDeadlock, Groups: t.state.CloneGroups(c.Groups),
		NoReentry: c.NoReentry, Nesting: spec.Nesting, NS: ns, Owner: o, Suspension: suspension,
		Required: required, SlotLimits: slotLimits,
	}
	r.Inherited, r.Deadline = spec.Inherited, lockcmd.EarlierDeadline(r.Deadline, spec.Inherited.Due())
	r.PureConversion = conflict.IsPureConversion(ns, o, named)
	r.InitEntries(claims, locks)
	r.InitNamedClaims(named)
	t.grantOrQueue(r, c.WaitLimit, c.Provisional, func() {
		spec.Locks = ns.FindAll(claims)
		t.grantImmediately(s, c, &spec, slotLimits, digest)
	})
	return nil
}

// grantImmediately creates the grant for an acquire that does not have to wait.
func (t *engine) grantImmediately(s *state.Session, c *lockcmd.Acquire, spec *admit.GrantSpec, slotLimits []uint32, digest uint64) {
	if slotLimits != nil {
		spec.Named, _ = admit.AssignSlots(s.NS, spec.Named, slotLimits) // admit.ResolvePermits has ruled out a failure
	}
	g := t.newGrant(spec)
	t.startImplicitTTL(s, c.Request)
	t.setGranted(g)
	t.recordResult(s, &c.Caller, digest, state.DedupWaitable)
	t.emitImmediate(lockcmd.EventGranted, g, c.Request, t.result.Grant.Claims, t.result.Grant)
}

// startImplicitTTL resets an implicit session's deadline, which included the wait limit, to one TTL
// from now. No other operation can shorten a deadline (HF-4.12). It is skipped if the session has
// another grant, because that holder relies on the current deadline (HF-2.6).
func (t *engine) startImplicitTTL(s *state.Session, request uint64) {
	if s.Implicit && request == implicitRequest && s.Grants.Len == 1 {
		t.state.Store.Touch(s.Header())
		s.Deadline = t.state.Globals.Time + s.TTL
		t.state.Deadlines.Set(&s.Timer, s.Deadline)
	}
}

func (t *engine) setGranted(g *state.Grant) {
	t.result.Outcome = lockcmd.Granted
	t.result.Grant = t.grantInfo(g)
	t.setResultSession(g.Session())
}

// grantOrQueue inserts a new acquire or upgrade into the wait order and applies the grant rule at
// that position (HF-4.3). If the request is grantable, it calls grant. Otherwise the request waits,
// unless its wait limit is 0, a queue is full or a quota is reached. See lockcmd.Hints for provisional.
func (t *engine) grantOrQueue(r *state.Request, wait lockcmd.Millis, provisional bool, grant func()) {
	t.enqueue(r)
	if conflict.Grantable(r) {
		t.countOvertakes(r, nil)
		t.state.Dequeue(r)
		grant()
		t.state.CompactLocks(r)
		r.NS.MarkSuspect(r.Owner)
		t.promoteStarved(r.NS)
		t.grantWaitersOrDefer(r.NS)
		return
	}
	switch {
	case wait == 0:
		t.refuseTry(r)
	case t.require(admit.Wait(t.state, r)):
		t.startWait(r)
		return
	}
	t.state.Dequeue(r)
	t.state.CompactLocks(r)
	if provisional && lockcmd.IsRecalling(t.result.Cause) {
		return
	}
	t.recordResult(r.Session, &lockcmd.Caller{Request: r.ID}, r.Digest, state.DedupWaitable)
}

// startWait adds an enqueued request to the replicated state and resolves any deadlock that it
// causes.
func (t *engine) startWait(r *state.Request) {
	t.state.AttachWait(r)
	t.state.Store.Add(r)
	if r.Grant != nil {
		r.Grant.MutableExtras().PendingConvert = r
	}
	t.state.NoteWaiter(r)
	blocking, queueLength := t.describeQueued(r)
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventQueued, Namespace: r.NS.Name, Principal: r.Session.Principal, Session: r.Session.ID, Owner: r.OwnerKey,
		Request: r.ID, Arrival: r.Arrival, Converts: r.Converts, Claims: r.Named,
		SessionMetadata: r.Session.Metadata, Metadata: r.Metadata, QueueLength: queueLength, Blocking: blocking,
	})
	t.countOvertakes(r, nil)
	isSuspect := true
	t.state.TrySearch(func() {
		isSuspect = (len(r.Owner.Requests) == 1 || deadlock.AddsEdges(r)) && !deadlock.DuplicatesSibling(r)
	})
	if isSuspect {
		r.NS.MarkSuspect(r.Owner)
	}
	r.NS.MarkPermitSuspect(r.Owner)
	t.promoteStarved(r.NS)
	t.currentRequest = r
	t.grantWaitersOrDefer(r.NS)
}

// setQueued fills in a Queued result with the waiter's current position (HF-4.2).
func (t *engine) setQueued(r *state.Request) {
	t.result.Outcome = lockcmd.Queued
	t.result.Arrival = r.Arrival
	t.setResultSession(r.Session)
	if !t.skipBlockers {
		t.setBlockers(r)
	}
}

// emitImmediate reports an acquire or conversion that took effect without waiting.
func (t *engine) emitImmediate(kind lockcmd.EventKind, g *state.Grant, id uint64, claims []lockcmd.Claim, info lockcmd.GrantInfo) {
	s := g.Session()
	t.emit(lockcmd.Event{
		Kind: kind, Namespace: s.Namespace, Principal: s.Principal, Session: s.ID, Owner: g.Owner.Key,
		Request: id, Claims: claims, Grant: info, SessionMetadata: s.Metadata, Metadata: g.Metadata,
	})
}

func (t *engine) MustWait(c *lockcmd.Acquire) bool {
	st := t.state
	ns := st.Namespaces[c.Namespace]
	if s := st.Sessions[c.Session]; s != nil {
		ns = s.NS
	}
	if ns == nil || c.WaitLimit == 0 || len(c.Parents) > 0 {
		return false
	}
	for _, claim := range c.Claims {
		l := ns.Find(claim.Name)
		if l == nil || l.Holders() == 0 || l.Overlapped {
			continue
		}
		h := st.Holds.At(l.FirstHold())
		g := st.GrantOf(h)
		other := g.Session().ID != c.Session || g.Owner.Key != c.Owner
		if other && !claim.Mode.Compatible(h.Mode) {
			return true
		}
	}
	return false
}
