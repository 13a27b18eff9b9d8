package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// implicitRequest is the request ID of a sessionless acquire in its implicit session (HF-4.12).
const implicitRequest = 1

// acquire authorizes and deduplicates an Acquire, and executes it if it is new (HF-4).
func (t *Table) acquire(c *lockcmd.Acquire) {
	if c.Session == 0 {
		t.acquireSessionless(c)
		return
	}
	s := t.authorize(c.Session, c.Principal)
	if s == nil {
		return
	}
	digest := t.digest(c)
	if t.deduplicate(s, &c.Caller, digest, dedupWaitable) {
		return
	}
	if !t.requireAcquire(c, s.namespace) {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	t.processAcquire(s, c, digest)
}

// acquireSessionless runs an acquire in a new implicit session, unless its nonce marks it as a
// retry (HF-4.12).
func (t *Table) acquireSessionless(c *lockcmd.Acquire) {
	key := acquireNonce(c)
	digest := t.digest(c)
	if n := t.nonces[key]; c.Nonce != "" && n != nil {
		t.retrySessionless(n, digest)
		return
	}
	// Check the grant's quotas too, so that such a rejection does not leave an ended session behind.
	need := acquireUsage(c, t, t.expandClaims(c.Claims))
	need.Add(lockcmd.Usage{Sessions: 1, Bytes: sessionBytes(c.Namespace, c.Principal, "", c.Nonce)})
	if !t.requireAcquire(c, c.Namespace) || !t.checkOpenQuotas(c.Namespace, c.Principal, need) {
		return
	}
	s := t.newSession(c.Principal, c.Namespace, c.TTL, "", c.Nonce)
	s.implicit = true
	s.deadline = t.globals.time + c.WaitLimit + c.TTL
	t.deadlines.set(&s.timer, s.deadline)
	if c.Nonce != "" {
		t.recordNonce(key, s, digest)
	}
	bound := *c
	bound.Session, bound.Request, bound.Acked = s.id, implicitRequest, 0
	t.processAcquire(s, &bound, digest)
	t.endImplicit(s, lockcmd.Closed, "")
	t.setResultSession(s)
	if !s.alive() {
		t.result.SessionDeadline = 0
	}
}

// retrySessionless returns the current result of the acquire that first used the nonce.
func (t *Table) retrySessionless(n *nonce, digest uint64) {
	if n.session == 0 {
		t.result.Outcome, t.result.First = lockcmd.Cancelled, n.cancelIndex
		return
	}
	s := t.sessions[n.session]
	if s.alive() {
		t.extendSession(s)
	}
	t.setResultSession(s)
	if n.digest != digest {
		t.reject(lockcmd.RequestIDReused)
		return
	}
	if entry := t.findDedupEntry(s, implicitRequest); entry != nil {
		t.replay(entry)
		return
	}
	if r := s.waitsByID[implicitRequest]; r != nil {
		if r.isQueued() {
			t.setQueued(r)
		} else {
			t.finishAbortedNow(r)
		}
		return
	}
	t.reject(lockcmd.StaleRequest) // the result was acknowledged or evicted
	t.result.Floor = s.floor
}

// processAcquire executes a new acquire. In the order of HF-4.3, it checks for re-entry, checks the
// quota, and then grants or queues the request.
func (t *Table) processAcquire(s *session, c *lockcmd.Acquire, digest uint64) {
	ns := s.ns
	named := lockcmd.SortClaims(c.Claims)
	if lockcmd.HasPermits(named) {
		named = t.resolvePermits(ns, named)
		if named == nil {
			t.recordResult(s, &c.Caller, digest, dedupWaitable)
			return
		}
	}
	claims := t.expandClaims(named)
	locks := ns.findAll(claims)
	o := s.ensureOwner(c.Owner)
	defer o.removeIfIdle()

	if g := o.coveringGrant(claims, locks); g != nil {
		t.acquireCovered(s, c, g, digest)
		return
	}
	if limit := t.effectiveLimits().GrantsPerSession; s.grants.Len+uint32(s.queuedAcquires) >= limit {
		t.reject(lockcmd.QuotaExceeded)
		t.result.Limit = limit
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	if t.isLimited(&s.tenant) && !t.checkQuotas(&s.tenant, acquireUsage(c, t, claims)) {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	spec := grantSpec{
		GrantOptions: c.GrantOptions.Clone(), owner: o, named: named, expanded: claims, locks: locks,
		nesting: t.resolveNesting(s, c), arrival: t.at,
	}
	if t.admission.Policy.HasLockPolicies() && !t.applyLockPolicies(s, named, &spec.GrantOptions) {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	spec.inherited = t.inheritedDeadline(&spec)
	if c.WaitLimit > 0 && !t.checkEnclosing(spec.nesting, claims) || !t.checkPrevention(&spec, c.WaitLimit) {
		t.recordResult(s, &c.Caller, digest, dedupWaitable)
		return
	}
	suspension := t.suspensionOf(&requestInfo{owner: o, named: named, parents: spec.parents, declaration: spec.Declaration, arrival: t.at})
	if suspension == notSuspended && !t.inGraceV0() && isUncontended(o, claims, locks) {
		t.grantImmediately(s, c, &spec, digest)
		t.grantWaitersOrDefer(ns)
		return
	}
	r := &request{
		arrival: t.at, arrivedAt: t.globals.time, session: s, id: c.Request, digest: digest,
		ownerKey: o.key, deadline: t.globals.time + c.WaitLimit, priority: c.Priority,
		GrantOptions: spec.GrantOptions, onDeadlock: c.OnDeadlock, groups: t.cloneGroups(c.Groups),
		noReentry: c.NoReentry, nesting: spec.nesting, ns: ns, owner: o, suspension: suspension,
	}
	r.inherited, r.deadline = spec.inherited, lockcmd.EarlierDeadline(r.deadline, spec.inherited.due())
	r.pureConversion = ns.isPureConversion(o, named)
	r.initEntries(claims, locks)
	r.initNamedClaims(named)
	t.grantOrQueue(r, c.WaitLimit, func() {
		spec.locks = ns.findAll(claims)
		t.grantImmediately(s, c, &spec, digest)
	})
}

// grantImmediately creates the grant for an acquire that does not have to wait.
func (t *Table) grantImmediately(s *session, c *lockcmd.Acquire, spec *grantSpec, digest uint64) {
	g := t.newGrant(spec)
	t.startImplicitTTL(s, c.Request)
	t.setGranted(g)
	t.recordResult(s, &c.Caller, digest, dedupWaitable)
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventGranted, Namespace: s.namespace, Principal: s.principal, Session: s.id, Owner: g.owner.key,
		Request: c.Request, Claims: t.result.Grant.Claims, Grant: t.result.Grant,
		SessionMetadata: s.metadata, Metadata: g.Metadata,
	})
}

// startImplicitTTL resets an implicit session's deadline, which included the wait limit, to one TTL
// from now. No other operation can shorten a deadline (HF-4.12). It is skipped if the session has
// another grant, because that holder relies on the current deadline (HF-2.6).
func (t *Table) startImplicitTTL(s *session, request uint64) {
	if s.implicit && request == implicitRequest && s.grants.Len == 1 {
		t.store.touch(s.header())
		s.deadline = t.globals.time + s.ttl
		t.deadlines.set(&s.timer, s.deadline)
	}
}

func (t *Table) setGranted(g *grant) {
	t.result.Outcome = lockcmd.Granted
	t.result.Grant = t.grantInfo(g)
	t.setResultSession(g.session())
}

// isPureConversion reports whether every named claim upgrades a lock that the owner already holds
// (HF-4.4).
func (ns *namespace) isPureConversion(o *owner, named []lockcmd.Claim) bool {
	if o.grants.Len == 0 {
		return false
	}
	for _, c := range named {
		l := ns.find(c.Name)
		if l == nil || c.TakesPermits() {
			return false
		}
		if cover := l.coverOf(o); cover == lockcmd.None || cover.Covers(c.Mode) {
			return false
		}
	}
	return true
}

// initEntries creates an unlinked queue entry for each claim. locks[i] is the lock of claims[i], or
// nil if it must be created.
func (r *request) initEntries(claims []lockcmd.Claim, locks []*lock) {
	r.entries = make([]queueEntry, len(claims))
	for i, c := range claims {
		l := locks[i]
		if l == nil {
			l = r.ns.newLock(c.Name)
		}
		l.inflate()
		if c.TakesPermits() {
			l.ensureSemaphore(c.Permits)
		}
		r.ns.t.meter.add(entrySteps)
		r.entries[i] = queueEntry{request: r, lock: l, wanted: c.Mode, wantedTake: c.Take}
	}
}

// initNamedClaims stores the named claims. It reuses the locks' name strings instead of copying the
// command's.
func (r *request) initNamedClaims(named []lockcmd.Claim) {
	r.named = make([]lockcmd.Claim, 0, len(named))
	for i := range r.entries {
		if name := r.entries[i].lock.name; len(named) > 0 && named[0].Name == name {
			c := named[0]
			c.Name = name
			r.named, named = append(r.named, c), named[1:]
		}
	}
}

// grantOrQueue inserts a new acquire or upgrade into the wait order and applies the grant rule at
// that position (HF-4.3). If the request is grantable, it calls grant. Otherwise the request waits,
// unless its wait limit is 0, a queue is full or a quota is reached.
func (t *Table) grantOrQueue(r *request, wait lockcmd.Millis, grant func()) {
	t.enqueue(r)
	if r.isGrantable() {
		t.countOvertakes(r, nil)
		t.dequeue(r)
		grant()
		t.compactLocks(r)
		r.ns.markSuspect(r.owner)
		t.promoteStarved(r.ns)
		t.grantWaitersOrDefer(r.ns)
		return
	}
	switch {
	case wait == 0:
		t.refuseTry(r)
	case !t.rejectIfQueueFull(r) && t.checkQueueSize(r) && t.checkDeclaredWait(r) && t.checkQuotas(&r.session.tenant, lockcmd.Usage{Waiters: 1, Bytes: r.bytes()}):
		t.startWait(r)
		return
	}
	t.dequeue(r)
	t.compactLocks(r)
	t.recordResult(r.session, &lockcmd.Caller{Request: r.id}, r.digest, dedupWaitable)
}

// startWait adds an enqueued request to the replicated state and resolves any deadlock that it
// causes.
func (t *Table) startWait(r *request) {
	t.attachWait(r)
	t.store.add(r)
	if r.grant != nil {
		r.grant.mutableExtras().pendingConvert = r
	}
	t.noteWaiter(r)
	blocking, queueLength := t.describeQueued(r)
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventQueued, Namespace: r.ns.name, Principal: r.session.principal, Session: r.session.id, Owner: r.ownerKey,
		Request: r.id, Arrival: r.arrival, Converts: r.converts, Claims: r.named,
		SessionMetadata: r.session.metadata, Metadata: r.Metadata, QueueLength: queueLength, Blocking: blocking,
	})
	t.countOvertakes(r, nil)
	isSuspect := true
	t.trySearch(func() { isSuspect = (len(r.owner.requests) == 1 || r.addsEdges()) && !r.duplicatesSibling() })
	if isSuspect {
		r.ns.markSuspect(r.owner)
	}
	r.ns.markPermitSuspect(r.owner)
	t.promoteStarved(r.ns)
	t.currentRequest = r
	t.grantWaitersOrDefer(r.ns)
}

// attachWait links a request to its session, owner and timer. It does not enqueue the request.
func (t *Table) attachWait(r *request) {
	s := r.session
	s.waits.PushBack(r)
	if r.id != 0 {
		if s.waitsByID == nil {
			s.waitsByID = map[uint64]*request{}
		}
		s.waitsByID[r.id] = r
	}
	if !r.isQueued() {
		return
	}
	t.waiterCount++
	t.meter.add(entitySteps + r.size())
	r.ns.queueSize.add(s.principal, r.size())
	s.tenant.charge(lockcmd.Usage{Waiters: 1, Bytes: r.bytes()})
	if r.converts == 0 {
		s.queuedAcquires++
		s.tenant.charge(lockcmd.Usage{Grants: 1})
	}
	r.owner.addWait(r)
	r.ns.addChild(r)
	if r.Declaration != nil {
		r.joinJob()
	}
	r.timer = timer{kind: waitTimer, id: r.arrival, request: r}
	t.deadlines.set(&r.timer, r.deadline)
}

// setQueued fills in a Queued result with the waiter's current position (HF-4.2).
func (t *Table) setQueued(r *request) {
	t.result.Outcome = lockcmd.Queued
	t.result.Arrival = r.arrival
	t.setResultSession(r.session)
	if !t.skipBlockers {
		t.setBlockers(r)
	}
}

// compactLocks compacts the locks of a request that has left their queues.
func (t *Table) compactLocks(r *request) {
	for i := range r.entries {
		r.entries[i].lock.compact()
	}
}
