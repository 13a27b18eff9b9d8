package locktable

import (
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A nonce deduplicates a command that opens a session and so cannot have a request ID yet (HF-7.4).

func openSessionNonce(c *lockcmd.OpenSession) nonceKey {
	return nonceKey{principal: c.Principal, namespace: c.Namespace, nonce: c.Nonce}
}

func acquireNonce(c *lockcmd.Acquire) nonceKey {
	return nonceKey{acquire: true, principal: c.Principal, namespace: c.Namespace, nonce: c.Nonce}
}

func cancelNonce(c *lockcmd.Cancel) nonceKey {
	return nonceKey{acquire: true, principal: c.Principal, namespace: c.Namespace, nonce: c.Nonce}
}

// extendByNonce renews the session that was opened with a nonce, if it is still alive.
func (t *Table) extendByNonce(key nonceKey) {
	if n := t.nonces[key]; n != nil {
		t.extendIfAlive(n.session, key.principal)
	}
}

// clone returns a copy that shares no memory with the log entry.
func (k nonceKey) clone() nonceKey {
	k.principal, k.namespace = strings.Clone(k.principal), strings.Clone(k.namespace)
	k.nonce = strings.Clone(k.nonce)
	return k
}

func (t *Table) recordNonce(key nonceKey, s *session, digest uint64) {
	n := &nonce{nonceKey: key.clone(), session: s.id, digest: digest}
	t.nonces[n.nonceKey] = n
	t.store.add(n)
}
