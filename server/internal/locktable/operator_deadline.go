package locktable

import (
	"cmp"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Operator deadlines (HF-28.12).
//
// A request does not wait for its parents or for its owner's grants, and it passes the waiters that they
// block. A holder could therefore replace its grant with a new one forever. To prevent that, a request
// inherits the deadline of the grants that it continues. For example, with a max_hold policy of 10 s:
//
//	at 0 s   A gets a           ends at 10 s
//	at 4 s   A gets a and b     ends at 10 s, because it has a from the first grant
//	at 5 s   A gets c           ends at 15 s, because it continues neither
//
// The deadline is copied, so a chain of any length needs no traversal.

// operatorDeadline is what operators have decided about the end of a grant.
type operatorDeadline struct {
	limit  lockcmd.Millis         // the end that a max_hold policy sets; 0 means none
	notice *lockcmd.ReleaseNotice // nil unless a release was requested
}

// due returns the earlier of the two deadlines, or 0.
func (d operatorDeadline) due() lockcmd.Millis {
	if d.notice == nil {
		return d.limit
	}
	return lockcmd.EarlierDeadline(d.limit, d.notice.Deadline)
}

// orEarlier returns other if it is due before d, and otherwise d.
func (d operatorDeadline) orEarlier(other operatorDeadline) operatorDeadline {
	if lockcmd.EarlierDeadline(d.due(), other.due()) == d.due() {
		return d
	}
	return other
}

// deadlineKey is the hold of a live grant that has an operator's deadline. The keys of one owner and lock are
// adjacent, so finding their first deadline does not depend on how many grants the owner has.
type deadlineKey struct {
	owner   ownerRef
	lock    lockRef
	subtree bool // the mode is S, SIX or X
	due     lockcmd.Millis
	grant   lockcmd.GrantID
}

func newDeadlineIndex() *sortedSet[deadlineKey] {
	return newSortedSet(func(a, b deadlineKey) bool {
		switch {
		case a.owner != b.owner:
			return a.owner < b.owner
		case a.lock != b.lock:
			return a.lock < b.lock
		case a.subtree != b.subtree:
			return b.subtree
		}
		return cmp.Or(cmp.Compare(a.due, b.due), cmp.Compare(a.grant, b.grant)) < 0
	})
}

// deadlineKeys yields the keys under which a grant is indexed.
func (g *grant) deadlineKeys(yield func(deadlineKey) bool) {
	if g.due() == 0 || g.ending != lockcmd.NotEnded {
		return
	}
	for h := range g.eachHold() {
		if !yield(deadlineKey{g.owner.self, g.table().lockOf(h).self, h.mode.Covers(lockcmd.S), g.due(), g.id}) {
			return
		}
	}
}

// indexGrant adds a grant to the indexes of listeners and deadlines. Call it after a change to the grant's holds,
// notice or end, and unindexGrant before.
func (t *Table) indexGrant(g *grant) {
	t.addListener(g)
	for key := range g.deadlineKeys {
		t.meter.add(holdSteps)
		setOf(t.deadlineIndex).Set(key)
	}
}

func (t *Table) unindexGrant(g *grant) {
	t.removeListener(g)
	for key := range g.deadlineKeys {
		t.meter.add(holdSteps)
		setOf(t.deadlineIndex).Delete(key)
	}
}

// inheritedDeadline returns the deadline of the grant that is due first among those that a request continues.
// The request must not be in a queue. It takes two lookups per claim, and one pass over the holds of each parent.
func (t *Table) inheritedDeadline(spec *grantSpec) operatorDeadline {
	if setOf(t.deadlineIndex).Len() == 0 || t.isV0() {
		return operatorDeadline{}
	}
	var first *grant
	isEarlier := func(due lockcmd.Millis, id lockcmd.GrantID) bool {
		return due != 0 && (first == nil || due < first.due() || due == first.due() && id < first.id)
	}
	for i, l := range spec.locks {
		for _, subtree := range [...]bool{true, false} {
			if l == nil || spec.owner.grants.Len == 0 || !subtree && !spec.continuesIntention(i) {
				continue
			}
			t.meter.add(entrySteps)
			setOf(t.deadlineIndex).Ascend(deadlineKey{owner: spec.owner.self, lock: l.self, subtree: subtree}, func(k deadlineKey) bool {
				if k.owner == spec.owner.self && k.lock == l.self && k.subtree == subtree && isEarlier(k.due, k.grant) {
					first = t.grant(k.grant)
				}
				return false
			})
		}
	}
	for parent := range t.liveGrants(spec.parents) {
		if isEarlier(parent.due(), parent.id) && spec.continues(parent) {
			first = parent
		}
	}
	if first == nil {
		return operatorDeadline{}
	}
	inherited := operatorDeadline{limit: first.limit}
	if first.notice != nil && first.notice.Deadline != 0 {
		inherited.notice = first.notice
	}
	return inherited
}

// continues reports whether the request continues the hold of a grant on one of its names.
func (spec *grantSpec) continues(g *grant) bool {
	i := 0
	for h := range g.eachHold() {
		l := g.table().lockOf(h)
		for i < len(spec.expanded) && spec.expanded[i].Name < l.name {
			i++
		}
		if i == len(spec.expanded) {
			return false
		}
		if spec.locks[i] == l && (h.mode.Covers(lockcmd.S) || spec.continuesIntention(i)) {
			return true
		}
	}
	return false
}

// continuesIntention reports whether the claim expanded[i] continues an intention hold on its lock, which must
// exist. Grants that merely share an ancestor or a semaphore are unrelated, unless they keep out a waiter. IS counts as
// IX, because an upgrade can make it so, and an upgrade inherits nothing.
func (spec *grantSpec) continuesIntention(i int) bool {
	c, l := spec.expanded[i], spec.locks[i]
	if c.TakesPermits() && l.hasPermitWaiters() || l.findWaiter(c.Mode.Join(lockcmd.IX), func(*request) bool { return true }) != nil {
		return true
	}
	_, named := lockcmd.FindClaim(spec.named, c.Name)
	return named && !c.TakesPermits()
}

// passedWaiter returns the first waiter that the request conflicts with, or could conflict with after an upgrade.
// It returns nil if there is none, or if that waiter arrived after the request.
func (spec *grantSpec) passedWaiter() *request {
	var first *queueEntry
	for _, l := range spec.locks {
		if l == nil {
			continue
		}
		mode := lockcmd.IX
		if _, named := lockcmd.FindClaim(spec.named, l.name); named {
			mode = lockcmd.X
		}
		for m, qe := range l.firstOf { // unlike firstConflicting, this includes satisfied entries
			if qe != nil && !mode.Compatible(lockcmd.Mode(m)) && (first == nil || qe.isAheadOf(first)) {
				first = qe
			}
		}
	}
	if first == nil || spec.arrival.Before(first.request.arrival) {
		return nil
	}
	return first.request
}

// deadlineOfPassing returns what a new grant inherits for passing a waiter: the deadline that it would inherit
// with that waiter's claims. Otherwise, a holder could keep a waiter for a and b out by alternating between them.
func (t *Table) deadlineOfPassing(spec *grantSpec) operatorDeadline {
	if setOf(t.deadlineIndex).Len() == 0 || spec.owner.grants.Len == 0 && len(spec.parents) == 0 {
		return operatorDeadline{}
	}
	w := spec.passedWaiter()
	if w == nil {
		return operatorDeadline{}
	}
	passed := grantSpec{owner: spec.owner, nesting: spec.nesting, named: w.named}
	for i := range w.entries {
		qe := &w.entries[i]
		t.meter.add(entrySteps)
		passed.expanded = append(passed.expanded, lockcmd.Claim{Name: qe.lock.name, Mode: qe.wanted, Take: qe.wantedTake})
		passed.locks = append(passed.locks, qe.lock)
	}
	return t.inheritedDeadline(&passed)
}

// deadlineOf returns the operator's deadline of a new grant. The policy is the current one, so a request that was
// queued before a change does not escape it.
func (t *Table) deadlineOf(spec *grantSpec) operatorDeadline {
	d := spec.inherited.orEarlier(t.deadlineOfPassing(spec))
	if !t.admission.Policy.HasLockPolicies() || t.isV0() {
		return d
	}
	for _, c := range spec.named {
		if maxHold := t.lockSettings(spec.owner.session.namespace, c).MaxHold; maxHold > 0 {
			d.limit = lockcmd.EarlierDeadline(d.limit, t.globals.time+maxHold)
		}
	}
	return d
}

func (e *encoder) operatorDeadline(d operatorDeadline) {
	e.releaseNotice(d.notice)
	if e.extension(extHoldLimit, d.limit != 0) {
		e.Int(d.limit)
	}
}

func (d *decoder) operatorDeadline() (o operatorDeadline) {
	o.notice = d.releaseNotice()
	if d.extension(extHoldLimit) {
		o.limit = d.Int()
	}
	return o
}
