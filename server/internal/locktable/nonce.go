package locktable

// A nonce deduplicates a command that opens a session and so cannot have a request ID yet (HF-7.4).

func (c *OpenSession) nonceKey() nonceKey {
	return nonceKey{principal: c.Principal, namespace: c.Namespace, nonce: c.Nonce}
}

func (c *Acquire) nonceKey() nonceKey {
	return nonceKey{acquire: true, principal: c.Principal, namespace: c.Namespace, nonce: c.Nonce}
}

func (c *Cancel) nonceKey() nonceKey {
	return nonceKey{acquire: true, principal: c.Principal, namespace: c.Namespace, nonce: c.Nonce}
}

// extendByNonce renews the session that was opened with a nonce, if it is still alive.
func (t *Table) extendByNonce(key nonceKey) {
	if n := t.nonces[key]; n != nil {
		t.raiseIfAlive(n.session, key.principal)
	}
}
