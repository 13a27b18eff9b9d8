package modelcheck

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// retry resends a recent command. In 30% of cases it alters the command but keeps its request ID or
// nonce (HF-7.1).
func (g *generator) retry(c *client) lockcmd.Command {
	var command lockcmd.Command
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
	case *lockcmd.Acquire:
		if sent.Session != 0 && g.chance(15) {
			return &lockcmd.Renew{Caller: sent.Caller, Grant: 1}
		}
		return changed(*sent, pick(g, acquireChanges))
	case *lockcmd.Convert:
		return changed(*sent, pick(g, convertChanges))
	case *lockcmd.OpenSession:
		return changed(*sent, pick(g, openChanges))
	case *lockcmd.Release:
		return &lockcmd.Release{Caller: sent.Caller, Grant: sent.Grant + lockcmd.GrantID(g.IntN(2))}
	case *lockcmd.Renew:
		return &lockcmd.Renew{Caller: sent.Caller, Grant: sent.Grant + lockcmd.GrantID(g.IntN(2))}
	}
	return command
}

func changed[C any](command C, change func(*C)) *C {
	change(&command)
	return &command
}

// Each function changes one field. A command with reordered claims, other groups or other hints must still
// count as a retry.
var (
	acquireChanges = []func(*lockcmd.Acquire){
		func(a *lockcmd.Acquire) { a.Claims = slices.Clone(a.Claims); slices.Reverse(a.Claims) },
		func(a *lockcmd.Acquire) { a.Claims = slices.Clone(a.Claims); a.Claims[0].Name += "2" },
		func(a *lockcmd.Acquire) {
			a.Claims = slices.Clone(a.Claims)
			if c := &a.Claims[0]; c.Take > 0 {
				c.Take = 1 + c.Take%2
				return
			}
			a.Claims[0].Mode = otherMode(a.Claims[0].Mode)
		},
		func(a *lockcmd.Acquire) { a.Groups = nil },
		func(a *lockcmd.Acquire) { a.Owner += "2" },
		func(a *lockcmd.Acquire) { a.WaitLimit++ },
		func(a *lockcmd.Acquire) { a.Enclosing = []lockcmd.GrantRef{{Grant: 1}} },
		func(a *lockcmd.Acquire) { a.Parents = []lockcmd.GrantRef{{Grant: 1}} },
		func(a *lockcmd.Acquire) { a.Priority /= 2 },
		func(a *lockcmd.Acquire) { a.Lease += 100 },
		func(a *lockcmd.Acquire) { a.MaxHold += 100 },
		func(a *lockcmd.Acquire) { a.LockDelay++ },
		func(a *lockcmd.Acquire) { a.MinHold++ },
		func(a *lockcmd.Acquire) { a.NotifyContention = !a.NotifyContention },
		func(a *lockcmd.Acquire) { a.Hints = lockcmd.Hints{} },
		func(a *lockcmd.Acquire) { a.OnDeadlock = lockcmd.ReleaseOwner - a.OnDeadlock },
		func(a *lockcmd.Acquire) { a.NoReentry = !a.NoReentry },
		func(a *lockcmd.Acquire) { a.Metadata += "2" },
		func(a *lockcmd.Acquire) { a.TTL *= 2 }, // affects only sessionless acquires
	}
	convertChanges = []func(*lockcmd.Convert){
		func(v *lockcmd.Convert) { v.Grant++ },
		func(v *lockcmd.Convert) { v.Parents = []lockcmd.GrantRef{{Grant: 1}} },
		func(v *lockcmd.Convert) { v.Name += "2" },
		func(v *lockcmd.Convert) { v.Mode = otherMode(v.Mode) },
		func(v *lockcmd.Convert) { v.WaitLimit++ },
		func(v *lockcmd.Convert) { v.Priority /= 2 },
		func(v *lockcmd.Convert) { v.OnDeadlock = lockcmd.ReleaseOwner - v.OnDeadlock },
	}
	openChanges = []func(*lockcmd.OpenSession){
		func(o *lockcmd.OpenSession) { o.TTL++ },
		func(o *lockcmd.OpenSession) { o.Metadata += "2" },
	}
)

func otherMode(m lockcmd.Mode) lockcmd.Mode {
	if m == lockcmd.X {
		return lockcmd.S
	}
	return lockcmd.X
}
