package locktable

import "github.com/cespare/xxhash/v2"

// deduplicated is a command whose retries are recognized by a request ID or a nonce.
type deduplicated interface {
	// encodeDigest writes a byte for the command's type, followed by the fields that must be equal in
	// a retry. Digests are replicated state, so new fields must be extensions.
	encodeDigest(e *encoder)
}

// digest hashes a command's arguments. It distinguishes a retry from a different command that
// reuses the request ID or nonce (HF-7.1).
func (t *Table) digest(c deduplicated) uint64 {
	t.digestBuf.Encoder = t.digestBuf.Encoder[:0]
	c.encodeDigest(&t.digestBuf)
	return xxhash.Sum64(t.digestBuf.Encoder)
}

func (c *OpenSession) encodeDigest(e *encoder) {
	e.Uint('o')
	e.Int(c.TTL)
	e.Text(c.Metadata)
}

func (c *Acquire) encodeDigest(e *encoder) {
	e.Uint('a')
	e.Text(c.Owner)
	e.claims(sortClaims(c.Claims))
	e.Int(c.WaitLimit)
	e.Int(int64(c.Priority))
	e.Uint(uint64(c.OnDeadlock))
	e.Bool(c.NoReentry)
	e.Bool(c.Session == 0)
	if c.Session == 0 {
		e.Int(c.TTL)
	}
	e.grantOptions(&c.GrantOptions)
	e.grantRefs(extParents, c.Parents)
	e.grantRefs(extEnclosing, c.Enclosing)
}

func (c *Release) encodeDigest(e *encoder) {
	e.Uint('r')
	e.Int(int64(c.Grant))
	e.extension(extWaiveMinHold, c.WaiveMinHold)
}

func (c *Convert) encodeDigest(e *encoder) {
	e.Uint('c')
	e.Int(int64(c.Grant))
	e.Text(c.Name)
	e.Uint(uint64(c.Mode))
	e.Int(c.WaitLimit)
	e.Int(int64(c.Priority))
	e.Uint(uint64(c.OnDeadlock))
	e.grantRefs(extParents, c.Parents)
}

func (c *Renew) encodeDigest(e *encoder) {
	e.Uint('n')
	e.Int(int64(c.Grant))
	e.grantOptions(&GrantOptions{Lease: c.Lease, MinHold: c.MinHold})
	if e.extension(extRenewedIn, c.ShortenAfter != 0) {
		e.Uint(c.ShortenAfter)
	}
}

func (e *encoder) grantRefs(tag extensionTag, refs []GrantRef) {
	if !e.extension(tag, len(refs) > 0) {
		return
	}
	e.Uint(uint64(len(refs)))
	for _, ref := range refs {
		e.Int(int64(ref.Grant))
		e.Uint(uint64(ref.Session))
	}
}
