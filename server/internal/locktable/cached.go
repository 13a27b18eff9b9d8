package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Cached grants (HF-32).
//
// A client keeps a marked grant between uses, so the table cannot tell whether it is in use. It asks the client
// as soon as another request wants the lock. For example, A has a marked grant, and B try-acquires its name:
//
//	A's grant is   A responds with   B's next attempt gets
//	idle           Release           Granted
//	in use         Renew             Held, because the renewal has cleared the mark
//	abandoned      nothing           Suspended again, until A's session expires
//
// A waiter needs no second attempt. A marked grant is a listener, so notifyListeners recalls it.

// confirmUse clears the mark of a grant, if it has one (HF-32.3).
func (t *engine) confirmUse(g *state.Grant) {
	if g.Cache != state.Marked {
		return
	}
	t.state.UnindexGrant(g)
	t.state.Store.Touch(g.Header())
	g.Cache = state.Confirmed
	t.state.IndexGrant(g)
}

// confirmOwner clears the mark of an owner's grant, because the owner makes another request. An owner with a marked
// grant therefore never waits, and has no second grant.
func (t *engine) confirmOwner(o *state.Owner) {
	if o.Grants.Len == 1 {
		t.confirmUse(t.state.Store.Grants.At(o.Grants.First))
	}
}

// recall gives a notice to the marked grants that have refused a try-acquire (HF-32.4).
func (t *engine) recall(r *state.Request) {
	found := map[lockcmd.GrantID]*state.Grant{}
	t.state.TrySearch(func() { conflict.FindRecalls(r, found) })
	t.notify(found)
}
