package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Freezes (HF-28.7). admit/suspension.go describes how they hold a request back.

// freeze freezes a prefix, or replaces the reason of its freeze.
func (t *engine) freeze(c *lockcmd.Freeze) {
	if !t.require(admit.Access(t.state.AccessOf(c.Sender()).Allows(policy.Revoke, c.Namespace, c.Prefix))) {
		return
	}
	view := lockcmd.FreezeView{Prefix: strings.Clone(c.Prefix), Reason: strings.Clone(c.Reason), Principal: strings.Clone(c.Principal), Since: t.state.Globals.Time}
	switch at, found := t.state.FindFreeze(c.Namespace, c.Prefix); {
	case found:
		f := t.state.Freezes[c.Namespace][at]
		t.state.Store.Touch(f.Header())
		f.Reason, f.Principal = view.Reason, view.Principal
		t.succeed()
	case t.require(admit.Freeze(t.state, c)):
		t.state.AddFreeze(&state.FrozenPrefix{FreezeView: view, Namespace: strings.Clone(c.Namespace)})
		t.succeed()
		t.reviewAndServe(c.Namespace)
	}
}

// thaw ends a freeze (HF-28.8).
func (t *engine) thaw(c *lockcmd.Thaw) {
	if !t.require(admit.Access(t.state.AccessOf(c.Sender()).Allows(policy.Revoke, c.Namespace, c.Prefix))) {
		return
	}
	at, found := t.state.FindFreeze(c.Namespace, c.Prefix)
	if !found {
		t.reject(lockcmd.NotFrozen)
		return
	}
	f := t.state.Freezes[c.Namespace][at]
	t.state.Freezes[f.Namespace] = slices.Delete(t.state.Freezes[f.Namespace], at, at+1)
	if len(t.state.Freezes[f.Namespace]) == 0 {
		delete(t.state.Freezes, f.Namespace)
	}
	t.state.FreezeCount--
	t.state.Store.Drop(f)
	t.succeed()
	t.reviewAndServe(c.Namespace)
}
