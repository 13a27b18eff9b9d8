package encoding

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// DigestInput writes a byte for the type of a command that has a request ID or a nonce, followed by the fields that
// must be equal in a retry. Digests are replicated state, so new fields must be extensions.
func (e *Encoder) DigestInput(command lockcmd.Command) {
	switch c := command.(type) { //nolint:gochecksumtype // the other commands are not deduplicated
	case *lockcmd.OpenSession:
		e.Uint('o')
		e.Int(c.TTL)
		e.Text(c.Metadata)
	case *lockcmd.Acquire:
		e.Uint('a')
		e.Text(c.Owner)
		e.Claims(lockcmd.SortClaims(c.Claims))
		e.Int(c.WaitLimit)
		e.Int(int64(c.Priority))
		e.Uint(uint64(c.OnDeadlock))
		e.Bool(c.NoReentry)
		e.Bool(c.Session == 0)
		if c.Session == 0 {
			e.Int(c.TTL)
		}
		e.GrantOptions(&c.GrantOptions)
		e.grantRefs(ExtParents, c.Parents)
		e.grantRefs(ExtEnclosing, c.Enclosing)
	case *lockcmd.Release:
		e.Uint('r')
		e.Int(int64(c.Grant))
		e.Extension(ExtWaiveMinHold, c.WaiveMinHold)
	case *lockcmd.Convert:
		e.Uint('c')
		e.Int(int64(c.Grant))
		e.Text(c.Name)
		e.Uint(uint64(c.Mode))
		e.Int(c.WaitLimit)
		e.Int(int64(c.Priority))
		e.Uint(uint64(c.OnDeadlock))
		e.grantRefs(ExtParents, c.Parents)
	case *lockcmd.Renew:
		e.Uint('n')
		e.Int(int64(c.Grant))
		e.GrantOptions(&lockcmd.GrantOptions{Lease: c.Lease, MinHold: c.MinHold})
		if e.Extension(ExtRenewedIn, c.ShortenAfter != 0) {
			e.Uint(c.ShortenAfter)
		}
		if e.Extension(ExtMetadata, c.SetMetadata) {
			e.Text(c.Metadata)
		}
	default:
		panic("locktable: the command has no digest")
	}
}

func (e *Encoder) grantRefs(tag ExtensionTag, refs []lockcmd.GrantRef) {
	if !e.Extension(tag, len(refs) > 0) {
		return
	}
	e.Uint(uint64(len(refs)))
	for _, ref := range refs {
		e.Int(int64(ref.Grant))
		e.Uint(uint64(ref.Session))
	}
}
