package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// cancel ends a wait (HF-4.9). If the request has not arrived yet, the cancellation is recorded and
// applies when it does.
func (t *engine) cancel(c *lockcmd.Cancel) {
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

func (t *engine) cancelRequest(s *state.Session, id uint64) {
	entry, r := t.state.FindDedupEntry(s, id), s.WaitsByID[id]
	switch {
	case entry != nil && entry.Kind == state.DedupImmediate:
		t.reject(lockcmd.RequestIDReused)
	case entry != nil:
		t.replay(entry)
	case r != nil && !r.IsQueued():
		t.finishAbortedNow(r)
	case r != nil:
		t.abortWait(r, lockcmd.Cancelled, lockcmd.NotEnded, "")
		t.finishAbortedNow(r)
	case id <= s.Floor:
		t.reject(lockcmd.StaleRequest)
		t.result.Floor = s.Floor
	default:
		t.result.Outcome = lockcmd.Cancelled
		t.recordResult(s, &lockcmd.Caller{Request: id}, 0, state.DedupEarlyCancel)
	}
}

// cancelByNonce cancels a sessionless acquire (HF-4.12). If the acquire has not arrived yet, the
// nonce is recorded as cancelled. Its digest field then stores the Cancel's offset in the batch,
// which Restore needs to rebuild the eviction order.
func (t *engine) cancelByNonce(c *lockcmd.Cancel) {
	key := state.CancelNonce(c)
	n := t.state.Nonces[key]
	if n == nil {
		t.result.Namespace = c.Namespace
	}
	switch {
	case n == nil && !t.require(admit.Namespace(t.state, c, c.Namespace)):
	case n == nil && !t.state.IsV0() && !t.require(admit.ByteQuotas(t.state, c.Namespace, c.Principal, key.Bytes())):
	case n == nil:
		n = &state.Nonce{
			NonceKey: key.Clone(), CancelIndex: t.state.At.Entry, Digest: uint64(t.state.At.Offset),
			ExpiresAt: t.state.Globals.Time + endedSessionRetention,
		}
		t.state.Nonces[n.NonceKey] = n
		t.state.CancelledNonces.Push(n)
		t.state.ChargeByName(n.Namespace, n.Principal, t.state.NonceBytes(n))
		t.state.Store.Add(n)
		t.result.Outcome = lockcmd.Cancelled
	case n.Session == 0:
		t.result.Outcome, t.result.First = lockcmd.Cancelled, n.CancelIndex
	default:
		s := t.state.Sessions[n.Session]
		if s.Alive() {
			t.extendSession(s)
		}
		t.setResultSession(s)
		t.cancelRequest(s, implicitRequest)
	}
}
