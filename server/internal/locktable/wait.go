package locktable

// decide takes a waiter out of order and graph: how it ends is certain from here on, and stands in
// its place until conclude gives the outcome (HF-2.3, HF-2.3a).
func (t *Table) decide(r *request, outcome Outcome, ended EndReason, detail string) {
	t.es.touch(r.node())
	t.wakeBehind(r)
	t.leaveOrder(r)
	r.decided, r.ended, r.detail = outcome, ended, detail
	t.tidyPlaces(r)
	r.owner.leave()
}

// leaveOrder takes a waiter out of the order and of what is derived from it.
func (t *Table) leaveOrder(r *request) {
	t.leave(r)
	t.deadlines.remove(&r.timer)
	t.waits--
	if r.converts == 0 {
		r.session.acquiring--
	}
	r.owner.awaitsNoMore(r)
	r.space.removeChild(r)
	r.ahead = Index{}
}

// conclude gives a decided waiter its outcome.
func (t *Table) conclude(r *request) {
	t.finish(r, Result{Outcome: r.decided, Ended: r.ended, Detail: r.detail})
}

// concludeNow gives the outcome of a decided waiter as the result of this command, too. Its end does not come up in
// the backlog any more, so those behind it are looked at now.
func (t *Table) concludeNow(r *request) {
	t.answering = r
	t.conclude(r)
	t.answering = nil
	t.settleCommand(r.space)
}

// finish ends a waiting request with its one final outcome (HF-4.2).
func (t *Table) finish(r *request, final Result) {
	s := r.session
	if r.id != 0 {
		delete(s.waiting, r.id)
	}
	s.waits.remove(r)
	if g := t.grant(r.converts); g != nil && g.convert == r {
		g.convert = nil
	}
	t.es.drop(r)
	if r.id != 0 && (s.alive() || s.implicit) {
		t.keepAnswer(s, r.id, r.digest, waitAnswer, &final)
	}
	t.emit(Event{
		Kind: EventOutcome, Namespace: s.namespace, Session: s.id, Owner: r.ownerKey, Request: r.id,
		Arrival: r.arrival, Outcome: final.Outcome, Converts: r.converts, Claims: r.named,
		Grant: final.Grant, Ended: final.Ended, Detail: final.Detail, Cycle: final.Cycle,
	})
	if t.answering == r {
		res := t.result
		res.Outcome, res.Grant, res.Cycle = final.Outcome, final.Grant, final.Cycle
		res.Ended, res.Detail = final.Ended, final.Detail
		res.Blockers, res.BlockersTotal = final.Blockers, final.BlockersTotal
	}
	t.endImplicit(s, Closed, "")
	if t.answering == r {
		t.result.SessionDeadline = 0
		t.sessionIs(s)
	}
}

// give grants a waiter: it re-enters, is converted, or gets a new grant (HF-4.3, HF-5.1, HF-5.2). That closes no cycle:
// whoever waits for its owner by the grant has done so by the wait.
func (t *Table) give(r *request) {
	t.es.touch(r.node())
	o := r.owner
	var final Result
	if r.grant != nil {
		t.wakeBehind(r) // children of the grant wait for the conversion, but not for the grant
		t.leaveOrder(r)
		t.raiseMode(r.grant, r.named[0])
		final = Result{Outcome: Granted, Grant: t.info(r.grant)}
	} else {
		final = t.giveAcquire(r)
	}
	t.finish(r, final)
	t.tidyPlaces(r)
	o.leave()
}

func (t *Table) giveAcquire(r *request) Result {
	claims, at := t.standing(r)
	g := r.owner.covering(claims, at)
	if g != nil {
		t.wakeBehind(r) // otherwise its claims stay in the way, as holds
	}
	t.leaveOrder(r)
	if g != nil {
		if r.noReentry {
			return heldBy(g, r.named)
		}
		t.reenter(g, r.Lease)
		return Result{Outcome: Granted, Grant: t.info(g)}
	}
	s := r.session
	g = t.newGrant(&terms{
		GrantOptions: r.GrantOptions, owner: r.owner, named: r.named, expanded: claims, at: at,
		parents: r.parents,
	})
	t.started(s, r.id)
	return Result{Outcome: Granted, Grant: t.info(g)}
}

// standing gives the claims of a waiter and their locks, in the room of expand and findAll.
func (t *Table) standing(r *request) ([]Claim, []*lock) {
	t.expanded, t.found = t.expanded[:0], t.found[:0]
	for i := range r.places {
		p := &r.places[i]
		t.expanded, t.found = append(t.expanded, Claim{p.lock.name, p.mode}), append(t.found, p.lock)
	}
	return t.expanded, t.found
}
