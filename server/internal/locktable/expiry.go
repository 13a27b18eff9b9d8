package locktable

// rise raises T and lets every deadline take hold that it passes (HF-2.8): the ends themselves
// follow from the backlog.
func (t *Table) rise(stamp Millis, commands []Command) {
	t.g.time = max(t.g.time, stamp)
	for _, c := range commands {
		if c.MinVersion() <= t.batchVersion {
			c.keepAlive(t)
		}
	}
	t.forget()
	for len(t.deadlines) > 0 && t.deadlines[0].at <= t.g.time {
		t.pass(t.deadlines[0].timer)
	}
}

// pass lets one deadline take hold.
func (t *Table) pass(d *timer) {
	//exhaustive:enforce
	switch d.kind {
	case sessionTimer:
		s := t.sessions[SessionID(d.id.Entry)]
		if s.deadline != d.at { // it was raised since the timer was set, and has its turn later
			t.deadlines.set(d, s.deadline)
			return
		}
		t.endSession(s, SessionTTLExpired, "")
		t.putOff(&backlogItem{kind: endSession, session: s.id, s: s})
	case leaseTimer, maxHoldTimer:
		why := LeaseExpired
		if d.kind == maxHoldTimer {
			why = MaxHoldExpired
		}
		t.deadlines.remove(d)
		if g := t.grant(GrantID(d.id.Entry)); !g.isEnding() {
			t.condemn(g, why, "")
		}
	case tombstoneTimer:
		t.deadlines.remove(d)
		h := t.tombstones[GrantID(d.id.Entry)]
		t.es.touch(h.node())
		h.passed = true
		t.putOff(&backlogItem{kind: endTombstone, grant: h.grant, h: h})
	case waitTimer:
		r := d.request
		t.decide(r, WaitLimitReached, NotEnded, "")
		t.putOff(&backlogItem{kind: endWait, wait: r.arrival, r: r})
	}
}

// condemn decides the end of a grant; it comes from the backlog.
func (t *Table) condemn(g *grant, why EndReason, detail string) {
	t.setEnding(g, why, detail)
	t.putOff(&backlogItem{kind: endGrant, grant: g.id})
}

func (t *Table) raiseIfAlive(id SessionID, principal string) {
	if s := t.session(id); s != nil && s.alive() && s.principal == principal {
		t.raise(s)
	}
}

// raiseNamed renews the caller's session if it is in the expected namespace.
func (t *Table) raiseNamed(c *Caller, namespace string) {
	if t.session(c.Session).inNamespace(namespace) {
		t.raiseIfAlive(c.Session, c.Principal)
	}
}

// renewEarly renews the lease that an authorised first Renew names.
func (t *Table) renewEarly(c *Renew) {
	s := t.session(c.Session)
	if !s.inNamespace(c.Namespace) || !s.alive() || s.principal != c.Principal {
		return
	}
	if id := c.Request; id != 0 {
		if id <= max(s.floor, c.Acked) || t.answer(s, id) != nil || s.waiting[id] != nil {
			return
		}
	}
	if g := t.grant(c.Grant); g != nil && g.session() == s && !g.isEnding() {
		t.renewLease(g)
	}
}

// NextDeadline is the first point of T at which something could end; there may be nothing to end
// then, if it was renewed.
func (t *Table) NextDeadline() (at Millis, ok bool) {
	switch {
	case len(t.deadlines) > 0:
		return t.deadlines[0].at, true
	case t.g.memoryFull: // perhaps of sessions that have ended, which only time takes away
		return t.g.time + memory, true
	}
	return 0, false
}

// freshen sets the first timer anew if it is that of a session that was renewed since.
func (t *Table) freshen() {
	for len(t.deadlines) > 0 && t.deadlines[0].kind == sessionTimer {
		d := t.deadlines[0].timer
		s := t.sessions[SessionID(d.id.Entry)]
		if s.deadline == d.at {
			return
		}
		t.deadlines.set(d, s.deadline)
	}
}
