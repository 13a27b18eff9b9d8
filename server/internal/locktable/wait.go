package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// abortWait removes a waiter from the queues and fixes its outcome. The request stays in the state
// until finishAborted delivers that outcome, possibly from the backlog (HF-2.3, HF-2.3a).
func (t *Table) abortWait(r *request, outcome lockcmd.Outcome, ended lockcmd.EndReason, detail string) {
	t.store.touch(r.header())
	t.wakeBehind(r)
	t.detachWait(r)
	r.abortOutcome, r.ended, r.detail = outcome, ended, detail
	t.compactLocks(r)
	r.owner.removeIfIdle()
}

// detachWait dequeues a request and unlinks it from its owner, parents and timer.
func (t *Table) detachWait(r *request) {
	t.dequeue(r)
	t.deadlines.remove(&r.timer)
	t.meter.add(entitySteps + r.size())
	r.ns.queueSize.add(r.session.principal, -r.size())
	t.waiterCount--
	r.session.tenant.charge(lockcmd.Usage{Waiters: -1, Bytes: -r.bytes()})
	if r.converts == 0 {
		r.session.queuedAcquires--
		r.session.tenant.charge(lockcmd.Usage{Grants: -1})
	}
	r.owner.removeWait(r)
	r.ns.removeChild(r)
	if r.Declaration != nil {
		r.leaveJob()
	}
	r.predecessor = lockcmd.Index{}
}

// finishAborted delivers the outcome that abortWait recorded.
func (t *Table) finishAborted(r *request) {
	t.finishWait(r, lockcmd.Result{Outcome: r.abortOutcome, Ended: r.ended, Detail: r.detail, Cause: r.cause})
}

// finishAbortedNow delivers an aborted request's outcome as the result of the current command. The
// backlog will skip the request, so the waiters behind it are granted here.
func (t *Table) finishAbortedNow(r *request) {
	t.currentRequest = r
	t.finishAborted(r)
	t.currentRequest = nil
	t.grantWaitersOrDefer(r.ns)
}

// finishWait deletes a detached request, caches its final result and emits its only lockcmd.EventOutcome
// (HF-4.2).
func (t *Table) finishWait(r *request, final lockcmd.Result) {
	s := r.session
	if r.id != 0 {
		delete(s.waitsByID, r.id)
	}
	s.waits.Remove(r)
	if g := t.grant(r.converts); g != nil && g.pendingConvert == r {
		g.pendingConvert = nil
	}
	t.store.drop(r)
	if r.id != 0 && (s.alive() || s.implicit) {
		t.addDedupEntry(s, r.id, r.digest, dedupWaitable, &final)
	}
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventOutcome, Namespace: s.namespace, Principal: s.principal, Session: s.id, Owner: r.ownerKey,
		Request: r.id, Arrival: r.arrival, Outcome: final.Outcome, Converts: r.converts, Claims: r.named,
		Grant: final.Grant, Ended: final.Ended, Detail: final.Detail, Cause: final.Cause, Cycle: final.Cycle,
		SessionMetadata: s.metadata, Metadata: r.Metadata, Waited: t.globals.time - r.arrivedAt,
		Blocking: t.blockingOfFinished(r, final.Outcome),
	})
	if t.currentRequest == r {
		res := t.result
		res.Outcome, res.Grant, res.Cycle = final.Outcome, final.Grant, final.Cycle
		res.Ended, res.Detail, res.Cause = final.Ended, final.Detail, final.Cause
		res.Blockers, res.BlockersTotal = final.Blockers, final.BlockersTotal
	}
	t.endImplicit(s, lockcmd.Closed, "")
	if t.currentRequest == r {
		t.result.SessionDeadline = 0
		t.setResultSession(s)
	}
}

// grantWaiter completes a grantable request with an upgrade, a re-entry or a new grant (HF-4.3,
// HF-5.1, HF-5.2). It does not mark the owner as a suspect itself, because the waiters that the
// grant blocks were already waiting for the request.
func (t *Table) grantWaiter(r *request) {
	t.store.touch(r.header())
	o := r.owner
	var final lockcmd.Result
	if r.grant != nil {
		t.wakeBehind(r) // children of the grant wait for the conversion, but not for the grant
		t.detachWait(r)
		t.upgrade(r.grant, r.named[0])
		final = lockcmd.Result{Outcome: lockcmd.Granted, Grant: t.grantInfo(r.grant)}
	} else {
		final = t.grantQueuedAcquire(r)
	}
	t.finishWait(r, final)
	t.compactLocks(r)
	o.removeIfIdle()
}

func (t *Table) grantQueuedAcquire(r *request) lockcmd.Result {
	claims, locks := t.claimsAndLocks(r)
	g := r.owner.coveringGrant(claims, locks)
	if g != nil {
		t.wakeBehind(r) // a re-entry adds no holds to replace its queue entries
	}
	t.detachWait(r)
	if g != nil {
		if r.noReentry {
			return heldByOwnGrant(g, r.named)
		}
		t.reenter(g, r.Lease)
		return lockcmd.Result{Outcome: lockcmd.Granted, Grant: t.grantInfo(g)}
	}
	s := r.session
	spec := grantSpec{
		GrantOptions: r.GrantOptions, owner: r.owner, named: r.named, expanded: claims, locks: locks,
		nesting: r.nesting, arrival: r.arrival,
	}
	spec.inherited = r.inherited.orEarlier(t.inheritedDeadline(&spec))
	g = t.newGrant(&spec)
	t.startImplicitTTL(s, r.id)
	return lockcmd.Result{Outcome: lockcmd.Granted, Grant: t.grantInfo(g)}
}

// claimsAndLocks returns a waiter's expanded claims and their locks. It reuses the buffers of
// expandClaims and findAll.
func (t *Table) claimsAndLocks(r *request) ([]lockcmd.Claim, []*lock) {
	t.claimBuf, t.lockBuf = t.claimBuf[:0], t.lockBuf[:0]
	for i := range r.entries {
		qe := &r.entries[i]
		t.claimBuf, t.lockBuf = append(t.claimBuf, qe.claim()), append(t.lockBuf, qe.lock)
	}
	return t.claimBuf, t.lockBuf
}
