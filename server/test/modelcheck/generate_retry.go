package modelcheck

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// retry resends a recent command. In 30% of cases it alters the command but keeps its request ID or
// nonce (HF-7.1).
func (g *generator) retry(c *client) locktable.Command {
	var command locktable.Command
	switch {
	case len(g.nonces) > 0 && g.chance(25):
		command = pick(g, g.nonces)
	case len(c.sent) > 0:
		command = c.sent[max(0, len(c.sent)-1-g.IntN(6))]
	}
	if !g.chance(30) {
		return command
	}
	switch sent := command.(type) { //nolint:gochecksumtype // only these commands are deduplicated
	case *locktable.Acquire:
		if sent.Session != 0 && g.chance(15) {
			return &locktable.Renew{Caller: sent.Caller, Grant: 1}
		}
		return changed(*sent, pick(g, acquireChanges))
	case *locktable.Convert:
		return changed(*sent, pick(g, convertChanges))
	case *locktable.OpenSession:
		return changed(*sent, pick(g, openChanges))
	case *locktable.Release:
		return &locktable.Release{Caller: sent.Caller, Grant: sent.Grant + locktable.GrantID(g.IntN(2))}
	case *locktable.Renew:
		return &locktable.Renew{Caller: sent.Caller, Grant: sent.Grant + locktable.GrantID(g.IntN(2))}
	}
	return command
}

func changed[C any](command C, change func(*C)) *C {
	change(&command)
	return &command
}

// Each function changes one field. A command with reordered claims or other groups must still count
// as a retry.
var (
	acquireChanges = []func(*locktable.Acquire){
		func(a *locktable.Acquire) { a.Claims = slices.Clone(a.Claims); slices.Reverse(a.Claims) },
		func(a *locktable.Acquire) { a.Claims = slices.Clone(a.Claims); a.Claims[0].Name += "2" },
		func(a *locktable.Acquire) {
			a.Claims = slices.Clone(a.Claims)
			if c := &a.Claims[0]; c.Take > 0 {
				c.Take = 1 + c.Take%2
				return
			}
			a.Claims[0].Mode = otherMode(a.Claims[0].Mode)
		},
		func(a *locktable.Acquire) { a.Groups = nil },
		func(a *locktable.Acquire) { a.Owner += "2" },
		func(a *locktable.Acquire) { a.WaitLimit++ },
		func(a *locktable.Acquire) { a.Enclosing = []locktable.GrantRef{{Grant: 1}} },
		func(a *locktable.Acquire) { a.Parents = []locktable.GrantRef{{Grant: 1}} },
		func(a *locktable.Acquire) { a.Priority /= 2 },
		func(a *locktable.Acquire) { a.Lease += 100 },
		func(a *locktable.Acquire) { a.MaxHold += 100 },
		func(a *locktable.Acquire) { a.LockDelay++ },
		func(a *locktable.Acquire) { a.MinHold++ },
		func(a *locktable.Acquire) { a.NotifyContention = !a.NotifyContention },
		func(a *locktable.Acquire) { a.OnDeadlock = locktable.ReleaseOwner - a.OnDeadlock },
		func(a *locktable.Acquire) { a.NoReentry = !a.NoReentry },
		func(a *locktable.Acquire) { a.Metadata += "2" },
		func(a *locktable.Acquire) { a.TTL *= 2 }, // affects only sessionless acquires
	}
	convertChanges = []func(*locktable.Convert){
		func(v *locktable.Convert) { v.Grant++ },
		func(v *locktable.Convert) { v.Parents = []locktable.GrantRef{{Grant: 1}} },
		func(v *locktable.Convert) { v.Name += "2" },
		func(v *locktable.Convert) { v.Mode = otherMode(v.Mode) },
		func(v *locktable.Convert) { v.WaitLimit++ },
		func(v *locktable.Convert) { v.Priority /= 2 },
		func(v *locktable.Convert) { v.OnDeadlock = locktable.ReleaseOwner - v.OnDeadlock },
	}
	openChanges = []func(*locktable.OpenSession){
		func(o *locktable.OpenSession) { o.TTL++ },
		func(o *locktable.OpenSession) { o.Metadata += "2" },
	}
)

func otherMode(m locktable.Mode) locktable.Mode {
	if m == locktable.X {
		return locktable.S
	}
	return locktable.X
}
