package locktable

import (
	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// digestInput writes a byte for the type of a command that has a request ID or a nonce, followed by the fields that
// must be equal in a retry. Digests are replicated state, so new fields must be extensions.
func (e *encoder) digestInput(command lockcmd.Command) {
	switch c := command.(type) { //nolint:gochecksumtype // the other commands are not deduplicated
	case *lockcmd.OpenSession:
		e.Uint('o')
		e.Int(c.TTL)
		e.Text(c.Metadata)
	case *lockcmd.Acquire:
		e.Uint('a')
		e.Text(c.Owner)
		e.claims(lockcmd.SortClaims(c.Claims))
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
	case *lockcmd.Release:
		e.Uint('r')
		e.Int(int64(c.Grant))
		e.extension(extWaiveMinHold, c.WaiveMinHold)
	case *lockcmd.Convert:
		e.Uint('c')
		e.Int(int64(c.Grant))
		e.Text(c.Name)
		e.Uint(uint64(c.Mode))
		e.Int(c.WaitLimit)
		e.Int(int64(c.Priority))
		e.Uint(uint64(c.OnDeadlock))
		e.grantRefs(extParents, c.Parents)
	case *lockcmd.Renew:
		e.Uint('n')
		e.Int(int64(c.Grant))
		e.grantOptions(&lockcmd.GrantOptions{Lease: c.Lease, MinHold: c.MinHold})
		if e.extension(extRenewedIn, c.ShortenAfter != 0) {
			e.Uint(c.ShortenAfter)
		}
	default:
		panic("locktable: the command has no digest")
	}
}

// digest hashes a command's arguments. It distinguishes a retry from a different command that
// reuses the request ID or nonce (HF-7.1).
func (t *Table) digest(c lockcmd.Command) uint64 {
	t.digestBuf.Encoder = t.digestBuf.Encoder[:0]
	t.digestBuf.digestInput(c)
	return xxhash.Sum64(t.digestBuf.Encoder)
}

func (e *encoder) grantRefs(tag extensionTag, refs []lockcmd.GrantRef) {
	if !e.extension(tag, len(refs) > 0) {
		return
	}
	e.Uint(uint64(len(refs)))
	for _, ref := range refs {
		e.Int(int64(ref.Grant))
		e.Uint(uint64(ref.Session))
	}
}
