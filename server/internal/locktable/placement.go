package locktable

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Placement of namespaces (HF-30.3).
//
// A placement only advances, by generation and then by state, so a delayed or duplicated command is
// harmless. For example, a namespace moves from east to west:
//
//	east          west
//	4 serving     3 away
//	4 draining               only holders get new grants
//	4 sealed                 no grant remains, and all sessions have ended
//	              5 serving  with east's settings, tombstones and token counter
//	5 away
//
// Only a served namespace has live sessions. The commands of a session therefore need no further check.

// maxDrainNotices bounds the events of the command that starts a drain.
const maxDrainNotices = 10_000

var drainNotice = &lockcmd.ReleaseNotice{ByOperator: true, ForMove: true}

func (t *engine) Placement(namespace string) lockcmd.Placement {
	return t.state.Admission.Placement(namespace)
}

func (t *engine) Placements() (all []lockcmd.Placement) {
	for _, namespace := range slices.Sorted(maps.Keys(t.state.Placements)) {
		all = append(all, t.Placement(namespace))
	}
	return all
}

func (t *engine) DrainingPlacements() (all []lockcmd.Placement) {
	for _, namespace := range slices.Sorted(maps.Keys(t.state.Draining)) {
		all = append(all, t.Placement(namespace))
	}
	return all
}

func (t *engine) Remaining(namespace string) (grants, tombstones int) {
	if ns := t.state.Namespaces[namespace]; ns != nil {
		return ns.Grants, ns.Tombstones.Len()
	}
	return 0, 0
}

func (t *engine) setPlacement(c *lockcmd.SetPlacement) {
	if !t.requireGuard(c.Guard) || !t.requireTokenFloor(c.TokenFloor) {
		return
	}
	if t.state.IsV0() {
		t.setPlacementV0(c)
		return
	}
	next, previous := c.Placement, t.Placement(c.Placement.Namespace)
	if next.State > lockcmd.Away || lockname.ValidateNamespace(next.Namespace) != nil {
		t.refuse(errors.New("invalid namespace or state"))
		return
	}
	if !next.After(previous) || next.Generation < t.importGeneration(next.Namespace) {
		t.succeed()
		return
	}
	next.Namespace, next.Home = strings.Clone(next.Namespace), strings.Clone(next.Home)
	imported, err := t.checkPlacement(next, c.Settings)
	var rest *policy.Policy // set if the namespace leaves
	if err == nil && next.State == lockcmd.Away && previous.State != lockcmd.Away {
		rest, err = t.policyWithout(next.Namespace)
	}
	if err != nil {
		if c.MayDecline && previous.State == lockcmd.Away && next.State == lockcmd.Serving && len(c.Settings) > 0 {
			next.State = lockcmd.Away
			t.storePlacement(next, previous)
		}
		t.refuse(err)
		return
	}
	t.succeed()
	t.state.Globals.TokenCounter = max(c.TokenFloor, t.state.Globals.TokenCounter)
	if imported != nil {
		t.replaceSettings(next.Namespace, imported.policy, imported.freezes)
	}
	t.storePlacement(next, previous)
	//exhaustive:enforce
	switch next.State {
	case lockcmd.Serving, lockcmd.Lapsed:
	case lockcmd.Draining:
		t.requestReleases(next.Namespace, drainNotice)
	case lockcmd.Revoking:
		t.evictSessions(next.Namespace, true)
	case lockcmd.Sealed, lockcmd.Away:
		t.evictSessions(next.Namespace, false)
	}
	if rest != nil {
		t.replaceSettings(next.Namespace, rest, nil)
		if previous.State == lockcmd.Sealed { // Otherwise no export has the tombstones.
			t.dropTombstonesLater(next.Namespace)
		}
	}
	t.reviewAndServe(next.Namespace)
}

// checkPlacement returns the reason to refuse a placement, or else the settings to import, if any.
func (t *engine) checkPlacement(p lockcmd.Placement, settings []byte) (imported *importPlan, err error) {
	switch {
	case len(settings) > 0 && p.State >= lockcmd.Sealed:
		err = errors.New("a namespace that is not served cannot import settings")
	case len(settings) > 0:
		imported, err = t.planImport(t.state.BatchVersion, p.Namespace, settings)
	case p.State == lockcmd.Revoking: // The seal would be refused, after the holders had lost their locks.
		_, err = t.CheckExport(p.Namespace, true)
	case p.State == lockcmd.Sealed:
		err = t.checkDrained(p.Namespace)
	}
	return imported, err
}

// checkDrained fails if a client may trust a lock that an export would not protect (HF-30.6).
func (t *engine) checkDrained(namespace string) error {
	if ns := t.state.Namespaces[namespace]; ns != nil && ns.Grants > 0 {
		return fmt.Errorf("grants remain: %d", ns.Grants)
	}
	if t.state.InGrace() {
		return errors.New("the grace period of a recovery is running")
	}
	_, err := t.CheckExport(namespace, false)
	return err
}

func (t *engine) storePlacement(next, previous lockcmd.Placement) {
	p := &state.StoredPlacement{Placement: next, ArrivedAt: t.state.Admission.ArrivedAt(next.Namespace)}
	if previous.State >= lockcmd.Sealed && next.State < lockcmd.Sealed {
		p.ArrivedAt = t.state.At.Entry
	}
	t.replacePlacement(p)
}

func (t *engine) replacePlacement(p *state.StoredPlacement) {
	if old := t.state.Placements[p.Namespace]; old != nil {
		t.state.Store.Drop(old)
	}
	t.state.Admission = t.state.Admission.Clone()
	t.state.Admission.Placements = maps.Clone(t.state.Admission.Placements)
	t.state.AddPlacement(p)
}

// requestReleases asks the holders of the oldest grants to release them, unless an operator already has.
func (t *engine) requestReleases(namespace string, notice *lockcmd.ReleaseNotice) {
	var grants []*state.Grant
	for _, s := range t.liveSessionsIn(namespace) {
		for g := range s.EachGrant() {
			if !g.IsEnding() && (g.Notice == nil || !g.Notice.ByOperator) {
				grants = append(grants, g)
			}
		}
	}
	slices.SortFunc(grants, func(a, b *state.Grant) int { return cmp.Compare(a.ID, b.ID) })
	for _, g := range grants[:min(len(grants), maxDrainNotices)] {
		t.setNotice(g, notice)
	}
}

// evictSessions ends sessions because of a move. A holder that is cut off trusts its lock until its first
// deadline, so the time until then is added to the lock delay (HF-30.5).
func (t *engine) evictSessions(namespace string, onlyHolders bool) {
	for _, s := range t.liveSessionsIn(namespace) {
		if onlyHolders && s.Grants.Len == 0 {
			continue
		}
		for g := range s.EachGrant() {
			if !g.IsEnding() {
				t.state.Store.Touch(g.Header())
				g.MutableExtras().LockDelay += max(0, lockcmd.EarlierDeadline(s.Deadline, lockcmd.EarlierDeadline(g.LeaseEnd, g.MaxHoldEnd()))-t.state.Globals.Time)
			}
		}
		t.endSession(s, lockcmd.Moved, "")
		t.state.EnqueueBacklog(s.NS, &state.BacklogItem{Kind: state.ItemEndSession, SessionID: s.ID})
	}
}

// liveSessionsIn returns the live sessions of a namespace in ID order.
func (t *engine) liveSessionsIn(namespace string) (sessions []*state.Session) {
	ns := t.state.Namespaces[namespace]
	if ns == nil {
		return nil
	}
	for _, s := range t.state.Sessions {
		if s.NS == ns && s.Alive() {
			sessions = append(sessions, s)
		}
	}
	slices.SortFunc(sessions, func(a, b *state.Session) int { return cmp.Compare(a.ID, b.ID) })
	return sessions
}
