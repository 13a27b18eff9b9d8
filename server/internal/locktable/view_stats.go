package locktable

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// The views in this file give the present state for statistics (HF-19.5). The empty prefix selects a
// whole namespace, and the namespace policy.Wildcard selects the whole table.

const (
	// maxScannedSessions bounds the search for the oldest grants of a whole namespace.
	maxScannedSessions = 20_000
	// maxScannedHolds bounds the search for the upgrades below a prefix.
	maxScannedHolds = 20_000
)

// Occupancy returns the number of grants and waiters at or below prefix.
func (t *Table) Occupancy(namespace, prefix string) (grants, waiters int) {
	switch ns := t.namespaces[namespace]; {
	case namespace == policy.Wildcard:
		return t.grantCount, t.waiterCount
	case ns == nil:
	case prefix == "":
		return ns.grants, ns.order.Len
	default:
		if l := ns.find(prefix); l != nil {
			return l.holders(), l.queued
		}
	}
	return 0, 0
}

// GrantAge returns for how long a grant has been held. held is false if it has ended.
func (t *Table) GrantAge(id lockcmd.GrantID) (age lockcmd.Millis, held bool) {
	if g := t.grant(id); g != nil {
		return t.globals.time - g.grantedAt, true
	}
	return 0, false
}

// OldestGrants visits the limit oldest grants at or below prefix. It returns false if there were too
// many sessions with grants to examine all of them.
func (t *Table) OldestGrants(namespace, prefix string, limit int, visit func(namespace string, h lockcmd.GrantHolder)) (complete bool) {
	if grants, _ := t.Occupancy(namespace, prefix); grants == 0 {
		return true
	}
	var oldest []*grant
	if prefix == "" {
		oldest, complete = t.oldestGrantsOfSessions(namespace, limit)
	} else {
		complete = true
		for h := range t.namespaces[namespace].find(prefix).eachHold() {
			oldest = append(oldest, t.grantOf(h))
			if len(oldest) == limit {
				break
			}
		}
	}
	for _, g := range oldest {
		visit(g.session().namespace, g.holder(g.namedClaims(nil)))
	}
	return complete
}

func (t *Table) oldestGrantsOfSessions(namespace string, limit int) (oldest []*grant, complete bool) {
	scanned := 0
	for ns := range t.matchingNamespaces(namespace) {
		for s := ns.holding.First; s != nil && scanned < maxScannedSessions; s, scanned = s.holdingLinks.Next, scanned+1 {
			oldest = s.mergeOldestGrants(oldest, limit)
		}
		scanned++
		if scanned > maxScannedSessions {
			return oldest, false
		}
	}
	return oldest, true
}

// mergeOldestGrants adds the session's grants to a list in ID order, of which it keeps the first limit.
func (s *session) mergeOldestGrants(oldest []*grant, limit int) []*grant {
	for g := range s.eachGrant() {
		if len(oldest) == limit && g.id > oldest[limit-1].id {
			break
		}
		at, _ := slices.BinarySearchFunc(oldest, g, func(a, b *grant) int { return cmp.Compare(a.id, b.id) })
		oldest = slices.Insert(oldest[:min(len(oldest), limit-1)], at, g)
	}
	return oldest
}

// matchingNamespaces yields all namespaces for policy.Wildcard. Any other name must exist.
func (t *Table) matchingNamespaces(name string) iter.Seq[*namespace] {
	if name == policy.Wildcard {
		return maps.Values(t.namespaces)
	}
	return slices.Values([]*namespace{t.namespaces[name]})
}

// CurrentWait describes a queued request.
type CurrentWait struct {
	Namespace string
	Claims    []lockcmd.Claim // named claims; shared with the table, so read-only
	Waited    lockcmd.Millis
	Blocking  *lockcmd.Blocking // as in lockcmd.EventQueued
}

// CurrentWaits returns the first waiters at or below prefix, and whether those are all. It stops once
// it has examined about maxClaims claims. They are not all while a backlog may be ending some (HF-2.3a).
func (t *Table) CurrentWaits(namespace, prefix string, maxClaims int) (waits []CurrentWait, complete bool) {
	_, total := t.Occupancy(namespace, prefix)
	upgrades, complete := t.upgradesBelow(namespace, prefix)
	total, complete = total+len(upgrades), complete && !t.hasBacklogIn(namespace)
	if total == 0 {
		return nil, complete
	}
	for ns := range t.matchingNamespaces(namespace) {
		for r := range ns.eachWaiter(prefix, upgrades) {
			w := CurrentWait{Namespace: ns.name, Claims: r.named, Waited: t.globals.time - r.arrivedAt}
			if g, l := r.firstBlockingGrant(); g != nil {
				w.Blocking = &lockcmd.Blocking{Name: l.name, Holder: g.holder(g.namedClaims(nil)), Requests: 1, Time: r.timeBlockedBy(g)}
				for range g.eachHold() {
					maxClaims--
				}
			}
			waits = append(waits, w)
			maxClaims -= len(r.entries)
			if maxClaims <= 0 {
				break
			}
		}
		maxClaims--
		if maxClaims <= 0 {
			break
		}
	}
	return waits, complete && len(waits) == total
}

// hasBacklogIn reports whether a namespace, or any for policy.Wildcard, has deferred work.
func (t *Table) hasBacklogIn(namespace string) bool {
	return t.backlog.byNamespace[namespace] != nil || namespace == policy.Wildcard && len(t.backlog.byNamespace) > 0
}

// upgradesBelow returns the waiting upgrades of names below prefix that are not in its queue, because they do
// not change their grant's mode there. complete is false if prefix has too many holders to examine.
func (t *Table) upgradesBelow(namespace, prefix string) (upgrades []*request, complete bool) {
	ns := t.namespaces[namespace]
	if ns == nil || prefix == "" {
		return nil, true
	}
	l := ns.find(prefix)
	if l == nil || l.queued == ns.order.Len {
		return nil, true
	}
	scanned := 0
	for h := range l.eachHold() {
		scanned++
		if scanned > maxScannedHolds {
			return upgrades, false
		}
		r := t.grantOf(h).pendingConvert
		if r != nil && r.isQueued() && lockname.InSubtree(r.named[0].Name, prefix) &&
			!slices.ContainsFunc(r.entries, func(qe queueEntry) bool { return qe.lock == l }) {
			upgrades = append(upgrades, r)
		}
	}
	return upgrades, true
}

// eachWaiter yields the given upgrades, and then the queue of prefix, which must be empty or in use.
func (ns *namespace) eachWaiter(prefix string, upgrades []*request) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		for _, r := range upgrades {
			if !yield(r) {
				return
			}
		}
		if prefix == "" {
			for r := ns.order.First; r != nil && yield(r); {
				r = r.order.Next
			}
			return
		}
		for qe := ns.find(prefix).first; qe != nil && yield(qe.request); {
			qe = qe.next
		}
	}
}
