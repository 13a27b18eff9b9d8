package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Freezes (HF-28.7). suspension.go describes how they hold a request back.

// FreezeView describes a frozen prefix.
type FreezeView struct {
	Prefix    string
	Reason    string
	Principal string
	Since     lockcmd.Millis
}

// frozenPrefix is the entity of a freeze.
type frozenPrefix struct {
	entityHeader
	FreezeView
	namespace string
}

// stops reports whether a named claim would lock a name under the prefix.
func (f *frozenPrefix) stops(c lockcmd.Claim) bool {
	return lockname.InSubtree(c.Name, f.Prefix) || c.Mode.Covers(lockcmd.S) && lockname.InSubtree(f.Prefix, c.Name)
}

// firstFreeze returns the first of the named claims that is frozen and its first freeze, or nil.
func (t *Table) firstFreeze(namespace string, named ...lockcmd.Claim) (lockcmd.Claim, *frozenPrefix) {
	for _, c := range named {
		t.meter.visit(len(t.freezes[namespace]))
		for _, f := range t.freezes[namespace] {
			if f.stops(c) {
				return c, f
			}
		}
	}
	return lockcmd.Claim{}, nil
}

// isFrozen reports whether a freeze stops a request. Re-entry from a nested scope is exempt, because the
// holder could not finish otherwise. The parent must predate every such freeze or pass on the deadline of a
// release request (HF-28.12). Otherwise a holder could keep moving to a new grant faster than an operator can name
// the current one. An upgrade is never exempt, because it does not inherit that deadline.
func (t *Table) isFrozen(c *requestInfo) bool {
	namespace, named := c.owner.session.namespace, c.named
	_, f := t.firstFreeze(namespace, named...)
	if f == nil || c.upgrade || len(c.parents) == 0 {
		return f != nil
	}
	since := f.Since
	t.meter.visit(len(named) * len(t.freezes[namespace]))
	for _, other := range t.freezes[namespace] {
		if other.Since < since && slices.ContainsFunc(named, other.stops) {
			since = other.Since
		}
	}
	for parent := range t.liveGrants(c.parents) {
		if (parent.grantedAt <= since || parent.awaitsRevocation()) && parent.covers(named) {
			return false
		}
	}
	return true
}

// awaitsRevocation reports whether the grant has a release request with a deadline that its holder did not set.
func (g *grant) awaitsRevocation() bool {
	n := g.notice
	return n != nil && n.Deadline != 0 && (n.Principal == "" || n.Principal != g.session().principal)
}

func (t *Table) findFreeze(namespace, prefix string) (at int, found bool) {
	return slices.BinarySearchFunc(t.freezes[namespace], prefix, func(f *frozenPrefix, prefix string) int {
		return strings.Compare(f.Prefix, prefix)
	})
}

// freeze freezes a prefix, or replaces the reason of its freeze.
func (t *Table) freeze(c *lockcmd.Freeze) {
	if !t.require(t.accessOf(c.Sender()).Allows(policy.Revoke, c.Namespace, c.Prefix)) {
		return
	}
	view := FreezeView{strings.Clone(c.Prefix), strings.Clone(c.Reason), strings.Clone(c.Principal), t.globals.time}
	switch at, found := t.findFreeze(c.Namespace, c.Prefix); {
	case found:
		f := t.freezes[c.Namespace][at]
		t.store.touch(f.header())
		f.Reason, f.Principal = view.Reason, view.Principal
		t.succeed()
	case t.checkFreezeLimits(c):
		t.addFreeze(&frozenPrefix{FreezeView: view, namespace: strings.Clone(c.Namespace)})
		t.succeed()
		t.reviewAndServe(c.Namespace)
	}
}

func (t *Table) addFreeze(f *frozenPrefix) {
	at, _ := t.findFreeze(f.namespace, f.Prefix)
	t.freezes[f.namespace] = slices.Insert(t.freezes[f.namespace], at, f)
	t.freezeCount++
	t.store.add(f)
}

// thaw ends a freeze (HF-28.8).
func (t *Table) thaw(c *lockcmd.Thaw) {
	if !t.require(t.accessOf(c.Sender()).Allows(policy.Revoke, c.Namespace, c.Prefix)) {
		return
	}
	at, found := t.findFreeze(c.Namespace, c.Prefix)
	if !found {
		t.reject(lockcmd.NotFrozen)
		return
	}
	f := t.freezes[c.Namespace][at]
	t.freezes[f.namespace] = slices.Delete(t.freezes[f.namespace], at, at+1)
	if len(t.freezes[f.namespace]) == 0 {
		delete(t.freezes, f.namespace)
	}
	t.freezeCount--
	t.store.drop(f)
	t.succeed()
	t.reviewAndServe(c.Namespace)
}

// Freezes returns the freezes of a namespace, sorted by prefix.
func (t *Table) Freezes(namespace string) (views []FreezeView) {
	for _, f := range t.freezes[namespace] {
		views = append(views, f.FreezeView)
	}
	return views
}

// freezeOn returns the first freeze that would stop an exclusive claim on a name, or nil.
func (t *Table) freezeOn(namespace, name string) *FreezeView {
	if _, f := t.firstFreeze(namespace, lockcmd.Claim{Name: name, Mode: lockcmd.X}); f != nil {
		return new(f.FreezeView)
	}
	return nil
}

func (f *frozenPrefix) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordFreeze)
	e.Text(f.namespace)
	e.Text(f.Prefix)
	e.Text(f.Reason)
	e.Text(f.Principal)
	e.Int(f.Since)
	return e.Encoder
}

func (d *decoder) frozenPrefix() *frozenPrefix {
	return &frozenPrefix{namespace: d.Text(), FreezeView: FreezeView{d.Text(), d.Text(), d.Text(), d.Int()}}
}
