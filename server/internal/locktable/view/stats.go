package view

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
func Occupancy(t locktable.Table, namespace, prefix string) (grants, waiters int) {
	st := locktable.StateOf(t)
	switch ns := st.Namespaces[namespace]; {
	case namespace == policy.Wildcard:
		return st.GrantCount, st.WaiterCount
	case ns == nil:
	case prefix == "":
		return ns.Grants, ns.Order.Len
	default:
		if l := ns.Find(prefix); l != nil {
			return l.Holders(), l.Queued
		}
	}
	return 0, 0
}

// GrantAge returns for how long a grant has been held. held is false if it has ended.
func GrantAge(t locktable.Table, id lockcmd.GrantID) (age lockcmd.Millis, held bool) {
	st := locktable.StateOf(t)
	if g := st.Grant(id); g != nil {
		return st.Globals.Time - g.GrantedAt, true
	}
	return 0, false
}

// OldestGrants visits the limit oldest grants at or below prefix. It returns false if there were too
// many sessions with grants to examine all of them.
func OldestGrants(t locktable.Table, namespace, prefix string, limit int, visit func(namespace string, h lockcmd.GrantHolder)) (complete bool) {
	st := locktable.StateOf(t)
	if grants, _ := Occupancy(t, namespace, prefix); grants == 0 {
		return true
	}
	var oldest []*state.Grant
	if prefix == "" {
		oldest, complete = oldestGrantsOfSessions(st, namespace, limit)
	} else {
		complete = true
		for h := range st.Namespaces[namespace].Find(prefix).EachHold() {
			oldest = append(oldest, st.GrantOf(h))
			if len(oldest) == limit {
				break
			}
		}
	}
	for _, g := range oldest {
		visit(g.Session().Namespace, g.Holder(g.NamedClaims(nil)))
	}
	return complete
}

func oldestGrantsOfSessions(st *state.State, namespace string, limit int) (oldest []*state.Grant, complete bool) {
	scanned := 0
	for ns := range matchingNamespaces(st, namespace) {
		for s := ns.Holding.First; s != nil && scanned < maxScannedSessions; s, scanned = s.HoldingLinks.Next, scanned+1 {
			oldest = mergeOldestGrants(s, oldest, limit)
		}
		scanned++
		if scanned > maxScannedSessions {
			return oldest, false
		}
	}
	return oldest, true
}

// mergeOldestGrants adds the session's grants to a list in ID order, of which it keeps the first limit.
func mergeOldestGrants(s *state.Session, oldest []*state.Grant, limit int) []*state.Grant {
	for g := range s.EachGrant() {
		if len(oldest) == limit && g.ID > oldest[limit-1].ID {
			break
		}
		at, _ := slices.BinarySearchFunc(oldest, g, func(a, b *state.Grant) int { return cmp.Compare(a.ID, b.ID) })
		oldest = slices.Insert(oldest[:min(len(oldest), limit-1)], at, g)
	}
	return oldest
}

// matchingNamespaces yields all namespaces for policy.Wildcard. Any other name must exist.
func matchingNamespaces(st *state.State, name string) iter.Seq[*state.Namespace] {
	if name == policy.Wildcard {
		return maps.Values(st.Namespaces)
	}
	return slices.Values([]*state.Namespace{st.Namespaces[name]})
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
func CurrentWaits(t locktable.Table, namespace, prefix string, maxClaims int) (waits []CurrentWait, complete bool) {
	st := locktable.StateOf(t)
	_, total := Occupancy(t, namespace, prefix)
	upgrades, complete := upgradesBelow(st, namespace, prefix)
	total, complete = total+len(upgrades), complete && !hasBacklogIn(st, namespace)
	if total == 0 {
		return nil, complete
	}
	for ns := range matchingNamespaces(st, namespace) {
		for r := range eachWaiter(ns, prefix, upgrades) {
			w := CurrentWait{Namespace: ns.Name, Claims: r.Named, Waited: st.Globals.Time - r.ArrivedAt}
			if g, l := conflict.FirstBlockingGrant(r); g != nil {
				w.Blocking = &lockcmd.Blocking{Name: l.Name, Holder: g.Holder(g.NamedClaims(nil)), Requests: 1, Time: conflict.TimeBlockedBy(r, g)}
				for range g.EachHold() {
					maxClaims--
				}
			}
			waits = append(waits, w)
			maxClaims -= len(r.Entries)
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
func hasBacklogIn(st *state.State, namespace string) bool {
	return st.Backlog.ByNamespace[namespace] != nil || namespace == policy.Wildcard && len(st.Backlog.ByNamespace) > 0
}

// upgradesBelow returns the waiting upgrades of names below prefix that are not in its queue, because they do
// not change their grant's mode there. complete is false if prefix has too many holders to examine.
func upgradesBelow(st *state.State, namespace, prefix string) (upgrades []*state.Request, complete bool) {
	if prefix == "" {
		return nil, true
	}
	l := findLock(st, namespace, prefix)
	if l == nil || l.Queued == l.NS.Order.Len {
		return nil, true
	}
	scanned := 0
	for h := range l.EachHold() {
		scanned++
		if scanned > maxScannedHolds {
			return upgrades, false
		}
		r := st.GrantOf(h).PendingConvert
		if r != nil && r.IsQueued() && lockname.InSubtree(r.Named[0].Name, prefix) &&
			!slices.ContainsFunc(r.Entries, func(qe state.QueueEntry) bool { return qe.Lock == l }) {
			upgrades = append(upgrades, r)
		}
	}
	return upgrades, true
}

// eachWaiter yields the given upgrades, and then the queue of prefix, which must be empty or in use.
func eachWaiter(ns *state.Namespace, prefix string, upgrades []*state.Request) iter.Seq[*state.Request] {
	return func(yield func(*state.Request) bool) {
		for _, r := range upgrades {
			if !yield(r) {
				return
			}
		}
		if prefix == "" {
			for r := ns.Order.First; r != nil && yield(r); {
				r = r.Order.Next
			}
			return
		}
		for qe := ns.Find(prefix).First; qe != nil && yield(qe.Request); {
			qe = qe.Next
		}
	}
}
