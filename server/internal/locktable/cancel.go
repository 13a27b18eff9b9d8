package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// cancel ends a wait (HF-4.9). If the request has not arrived yet, the cancellation is recorded and
// applies when it does.
func (t *Table) cancel(c *lockcmd.Cancel) {
	if c.Session == 0 {
		t.cancelByNonce(c)
		return
	}
	s := t.authorize(c.Session, c.Principal)
	if s == nil {
		return
	}
	t.acknowledge(s, c.Acked)
	t.cancelRequest(s, c.Request)
}

func (t *Table) cancelRequest(s *session, id uint64) {
	entry, r := t.findDedupEntry(s, id), s.waitsByID[id]
	switch {
	case entry != nil && entry.kind == dedupImmediate:
		t.reject(lockcmd.RequestIDReused)
	case entry != nil:
		t.replay(entry)
	case r != nil && !r.isQueued():
		t.finishAbortedNow(r)
	case r != nil:
		t.abortWait(r, lockcmd.Cancelled, lockcmd.NotEnded, "")
		t.finishAbortedNow(r)
	case id <= s.floor:
		t.reject(lockcmd.StaleRequest)
		t.result.Floor = s.floor
	default:
		t.result.Outcome = lockcmd.Cancelled
		t.recordResult(s, &lockcmd.Caller{Request: id}, 0, dedupEarlyCancel)
	}
}

// cancelByNonce cancels a sessionless acquire (HF-4.12). If the acquire has not arrived yet, the
// nonce is recorded as cancelled. Its digest field then stores the Cancel's offset in the batch,
// which Restore needs to rebuild the eviction order.
func (t *Table) cancelByNonce(c *lockcmd.Cancel) {
	key := cancelNonce(c)
	n := t.nonces[key]
	switch {
	case n == nil && !t.requireNamespace(c, c.Namespace):
	case n == nil && !t.isV0() && !t.checkByteQuotas(c.Namespace, c.Principal, key.bytes()):
	case n == nil:
		n = &nonce{
			nonceKey: key.clone(), cancelIndex: t.at.Entry, digest: uint64(t.at.Offset),
			expiresAt: t.globals.time + endedSessionRetention,
		}
		t.nonces[n.nonceKey] = n
		t.cancelledNonces.push(n)
		t.chargeByName(n.namespace, n.principal, t.nonceBytes(n))
		t.store.add(n)
		t.result.Outcome = lockcmd.Cancelled
	case n.session == 0:
		t.result.Outcome, t.result.First = lockcmd.Cancelled, n.cancelIndex
	default:
		s := t.sessions[n.session]
		if s.alive() {
			t.extendSession(s)
		}
		t.setResultSession(s)
		t.cancelRequest(s, implicitRequest)
	}
}
