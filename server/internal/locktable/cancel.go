package locktable

// cancel ends a wait (HF-4.9). If it never came it will be cancelled when it comes.
func (t *Table) cancel(c *Cancel) {
	if c.Session == 0 {
		t.cancelByNonce(c)
		return
	}
	s := t.named(c.Session, c.Principal)
	if s == nil {
		return
	}
	t.acknowledge(s, c.Acked)
	t.cancelRequest(s, c.Request)
}

func (t *Table) cancelRequest(s *session, id uint64) {
	a, r := t.answer(s, id), s.waiting[id]
	switch {
	case a != nil && a.kind == otherAnswer:
		t.refuse(RequestIDReused)
	case a != nil:
		t.replay(a)
	case r != nil && !r.inOrder():
		t.concludeNow(r)
	case r != nil:
		t.decide(r, Cancelled, NotEnded, "")
		t.concludeNow(r)
	case id <= s.floor:
		t.refuse(StaleRequest)
		t.result.Floor = s.floor
	default:
		t.result.Outcome = Cancelled
		t.keep(s, &Caller{Request: id}, 0, cancelledMark)
	}
}

// cancelByNonce cancels an acquire without a session (HF-4.12).
func (t *Table) cancelByNonce(c *Cancel) {
	key := c.nonceKey()
	n := t.nonces[key]
	switch {
	case n == nil:
		n = &nonce{nonceKey: key.own(), cancelled: t.at.Entry, digest: uint64(t.at.Offset), until: t.g.time + memory}
		t.nonces[n.nonceKey] = n
		t.fading.push(n)
		t.es.add(n)
		t.result.Outcome = Cancelled
	case n.session == 0:
		t.result.Outcome, t.result.First = Cancelled, n.cancelled
	default:
		s := t.sessions[n.session]
		if s.alive() {
			t.raise(s)
		}
		t.sessionIs(s)
		t.cancelRequest(s, implicitRequest)
	}
}
