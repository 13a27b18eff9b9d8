package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// abortWait removes a waiter from the queues and fixes its outcome. The request stays in the state
// until finishAborted delivers that outcome, possibly from the backlog (HF-2.3, HF-2.3a).
func (t *engine) abortWait(r *state.Request, outcome lockcmd.Outcome, ended lockcmd.EndReason, detail string) {
	t.state.Store.Touch(r.Header())
	t.state.WakeBehind(r)
	t.state.DetachWait(r)
	r.AbortOutcome, r.Ended, r.Detail = outcome, ended, detail
	t.state.CompactLocks(r)
	r.Owner.RemoveIfIdle()
}

// failWait aborts a waiter with the error that the cause describes (HF-4.15). The backlog delivers the outcome,
// unless the current command needs it as its result.
func (t *engine) failWait(r *state.Request, cause *lockcmd.Cause) {
	t.abortWait(r, lockcmd.Revoked, lockcmd.NotEnded, "")
	r.Cause = cause
	if r == t.currentRequest {
		t.finishAborted(r)
		return
	}
	t.state.EnqueueBacklog(r.NS, &state.BacklogItem{Kind: state.ItemEndWait, Arrival: r.Arrival, Request: r})
}

// failChildren fails the waiters that require a grant which has ended, in order of arrival (HF-5.6).
func (t *engine) failChildren(ns *state.Namespace, parent lockcmd.GrantID) {
	if len(ns.Children) == 0 || t.state.BatchVersion < lockcmd.Version4 {
		return
	}
	for _, r := range slices.Collect(ns.ChildrenOf(parent)) {
		if _, required := slices.BinarySearch(r.Required, parent); required {
			t.failWait(r, admit.ParentEnded(parent))
		}
	}
}

// finishAborted delivers the outcome that abortWait recorded.
func (t *engine) finishAborted(r *state.Request) {
	t.finishWait(r, lockcmd.Result{Outcome: r.AbortOutcome, Ended: r.Ended, Detail: r.Detail, Cause: r.Cause})
}

// finishAbortedNow delivers an aborted request's outcome as the result of the current command. The
// backlog will skip the request, so the waiters behind it are granted here.
func (t *engine) finishAbortedNow(r *state.Request) {
	t.currentRequest = r
	t.finishAborted(r)
	t.currentRequest = nil
	t.grantWaitersOrDefer(r.NS)
}

// finishWait deletes a detached request, caches its final result and emits its only lockcmd.EventOutcome
// (HF-4.2).
func (t *engine) finishWait(r *state.Request, final lockcmd.Result) {
	s := r.Session
	if r.ID != 0 {
		delete(s.WaitsByID, r.ID)
	}
	s.Waits.Remove(r)
	if g := t.state.Grant(r.Converts); g != nil && g.PendingConvert == r {
		g.PendingConvert = nil
	}
	t.state.Store.Drop(r)
	if r.ID != 0 && (s.Alive() || s.Implicit) {
		t.addDedupEntry(s, r.ID, r.Digest, state.DedupWaitable, &final)
	}
	claims := r.Named
	if r.SlotLimits != nil && final.Outcome == lockcmd.Granted {
		claims = final.Grant.Claims // with its slots instead of its preferences
	}
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventOutcome, Namespace: s.Namespace, Principal: s.Principal, Session: s.ID, Owner: r.OwnerKey,
		Request: r.ID, Arrival: r.Arrival, Outcome: final.Outcome, Converts: r.Converts, Claims: claims,
		Grant: final.Grant, Ended: final.Ended, Detail: final.Detail, Cause: final.Cause, Cycle: final.Cycle,
		SessionMetadata: s.Metadata, Metadata: r.Metadata, Waited: t.state.Globals.Time - r.ArrivedAt,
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
func (t *engine) grantWaiter(r *state.Request) {
	t.state.Store.Touch(r.Header())
	o := r.Owner
	var final lockcmd.Result
	if r.Grant != nil {
		t.state.WakeBehind(r) // children of the grant wait for the conversion, but not for the grant
		t.state.DetachWait(r)
		t.upgrade(r.Grant, r.Named[0])
		final = lockcmd.Result{Outcome: lockcmd.Granted, Grant: t.grantInfo(r.Grant)}
	} else {
		final = t.grantQueuedAcquire(r)
	}
	t.finishWait(r, final)
	t.state.CompactLocks(r)
	o.RemoveIfIdle()
}

func (t *engine) grantQueuedAcquire(r *state.Request) lockcmd.Result {
	named, cause := r.Named, admit.LostParent(t.state, r) // the backlog may not have removed it yet
	if cause == nil && r.SlotLimits != nil {
		named, cause = admit.AssignSlots(r.NS, r.Named, r.SlotLimits)
	}
	if cause != nil {
		t.state.WakeBehind(r)
		t.state.DetachWait(r)
		return lockcmd.Result{Outcome: lockcmd.Revoked, Cause: cause}
	}
	claims, locks := t.state.ClaimsAndLocks(r)
	g := conflict.CoveringGrant(r.Owner, claims, locks)
	if g != nil {
		t.state.WakeBehind(r) // a re-entry adds no holds to replace its queue entries
	}
	t.state.DetachWait(r)
	if g != nil {
		if r.NoReentry {
			return heldByOwnGrant(g, r.Named)
		}
		t.reenter(g, r.Lease)
		return lockcmd.Result{Outcome: lockcmd.Granted, Grant: t.grantInfo(g)}
	}
	s := r.Session
	spec := admit.GrantSpec{
		GrantOptions: r.GrantOptions, Owner: r.Owner, Named: named, Expanded: claims, Locks: locks,
		Nesting: r.Nesting, Arrival: r.Arrival,
	}
	spec.Inherited = r.Inherited.OrEarlier(admit.InheritedDeadline(t.state, &spec))
	g = t.newGrant(&spec)
	t.startImplicitTTL(s, r.ID)
	return lockcmd.Result{Outcome: lockcmd.Granted, Grant: t.grantInfo(g)}
}

// refuseTry sets the outcome of a new request that is not grantable and may not wait.
func (t *engine) refuseTry(r *state.Request) {
	cause, detail, taken := conflict.SuspensionCause(r)
	if taken && r.IsSuspended() && !r.IsDeferred() { // report the other client as the blocker
		t.state.Dequeue(r)
		r.Suspension = state.NotSuspended
		t.enqueue(r)
	}
	t.result.Outcome, t.result.Cause, t.result.Detail = lockcmd.Held, cause, detail
	if cause != nil {
		t.result.Outcome = lockcmd.Suspended
	}
	if lockcmd.IsRecalling(cause) {
		t.recall(r)
	}
	t.setBlockers(r)
	t.result.Position = 0
	if r.Converts != 0 {
		t.result.Converting = r.Named[0].Name
	}
}

// expireWait aborts a waiter that has reached its wait limit.
func (t *engine) expireWait(r *state.Request) {
	cause, detail, _ := conflict.SuspensionCause(r)
	outcome := lockcmd.WaitLimitReached
	if cause != nil {
		outcome = lockcmd.Suspended
	}
	t.abortWait(r, outcome, lockcmd.NotEnded, detail)
	r.Cause = cause
}

// setBlockers adds a request's position and blockers to the result. If that takes too many steps, the result
// has only the blockers that were found until then.
func (t *engine) setBlockers(r *state.Request) {
	found := conflict.Blockage{Position: 1}
	t.describe(func() { conflict.FindBlockers(r, &found) })
	t.result.Position, t.result.Blockers, t.result.BlockersTotal = found.Position, found.Blockers, max(found.Total, len(found.Blockers))
}

func (t *engine) newBlocking(r *state.Request, g *state.Grant, l *state.Lock) *lockcmd.Blocking {
	return &lockcmd.Blocking{Name: l.Name, Holder: g.Holder(t.allocClaims(g.NamedClaims)), Requests: 1, Time: conflict.TimeBlockedBy(r, g)}
}

// describeQueued returns Event.Blocking and Event.QueueLength for a request that starts to wait.
func (t *engine) describeQueued(r *state.Request) (_ *lockcmd.Blocking, queueLength int) {
	if g, l := conflict.FirstBlockingGrant(r); g != nil {
		return t.newBlocking(r, g, l), l.Queued
	}
	for i := range r.Entries {
		if qe := &r.Entries[i]; conflict.IsBlocked(qe, nil) {
			return nil, qe.Lock.Queued
		}
	}
	return nil, 1
}

// blockingOfFinished returns Event.Blocking for a request that has left the queue.
func (t *engine) blockingOfFinished(r *state.Request, outcome lockcmd.Outcome) *lockcmd.Blocking {
	if outcome == lockcmd.Granted {
		return nil
	}
	t.state.Meter.Add(state.EntrySteps * lockcmd.Segments(r.Named))
	var buf [8]lockcmd.Claim
	for _, c := range lockcmd.ExpandClaims(buf[:0], r.Named) {
		l := r.Session.NS.Find(c.Name)
		if g := cmp.Or(conflict.BlockingGrant(l, r, c.Mode), conflict.PermitHolder(l, c.Take)); g != nil {
			return t.newBlocking(r, g, l)
		}
	}
	return nil
}

// blockingOfEnding returns Event.Blocking for a grant that is about to drop its holds. Of several
// locks with waiters, it reports the one with the most waiting time.
func (t *engine) blockingOfEnding(g *state.Grant, named []lockcmd.Claim) (worst *lockcmd.Blocking) {
	if t.state.WaiterCount == 0 {
		return nil
	}
	for h := range g.EachHold() {
		l := t.state.LockOf(h)
		if requests, time := conflict.WaitingFor(l, g, h.Mode); requests > 0 && (worst == nil || time > worst.Time) {
			worst = &lockcmd.Blocking{Name: l.Name, Holder: g.Holder(named), Requests: requests, Time: time}
		}
	}
	return worst
}
