package view

import (
	"cmp"
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Tenants returns, in order, the first limit namespaces or principals that have state, do not sort before
// from, and match (HF-9.5).
func Tenants(t locktable.Table, scope lockcmd.QuotaScope, from string, limit int, match func(name string) bool) []string {
	first := smallest[string]{limit: limit, less: cmp.Less[string]}
	for name := range locktable.StateOf(t).Accounts[scope] {
		if name >= from && first.wants(name) && match(name) {
			first.add(name)
		}
	}
	return first.sorted()
}

// QuotaPeak is the usage of the tenant that is closest to one limit in the policy.
type QuotaPeak struct {
	lockcmd.QuotaLimit
	Quota  string // namespace or principal that the policy names, which may be the wildcard
	Tenant string // empty if Used is 0
	Used   int64
}

// QuotaPeaks returns one element for each limit on replicated state, in the order of the policy. It visits
// every tenant once.
func QuotaPeaks(t locktable.Table) (peaks []QuotaPeak) {
	st := locktable.StateOf(t)
	first := map[[lockcmd.ScopeCount]string]int{} // index in peaks, by the quota's namespace and principal
	for _, q := range st.Admission.Policy.Document().Quotas {
		first[[...]string{q.Namespace, q.Principal}] = len(peaks)
		scope := lockcmd.NamespaceScope
		if q.Namespace == "" {
			scope = lockcmd.PrincipalScope
		}
		for i, limit := range [...]uint64{uint64(q.MaxSessions), uint64(q.MaxGrants), uint64(q.MaxWaiters), q.MaxBytes} {
			peaks = append(peaks, QuotaPeak{QuotaLimit: lockcmd.QuotaLimit{Scope: scope, Resource: lockcmd.ResourceSessions + lockcmd.Resource(i), Max: limit}, Quota: q.Namespace + q.Principal})
		}
	}
	if len(peaks) == 0 {
		return nil
	}
	for _, accounts := range st.Accounts {
		for _, a := range accounts {
			if !a.Limited {
				continue
			}
			own := peaks[first[[...]string{a.Quota.Namespace, a.Quota.Principal}]:]
			for i, used := range [...]int64{a.Sessions, a.Grants, a.Waiters, a.Bytes} {
				if used > own[i].Used || used == own[i].Used && a.Name < own[i].Tenant {
					own[i].Tenant, own[i].Used = a.Name, used
				}
			}
		}
	}
	return slices.DeleteFunc(peaks, func(p QuotaPeak) bool { return p.Max == 0 })
}

// NamespacesWithRecords returns the namespaces that have a freeze or a deadlock report, in any order and
// with repetitions. Tenants omits those that have nothing else.
func NamespacesWithRecords(t locktable.Table) (names []string) {
	st := locktable.StateOf(t)
	for name, freezes := range st.Freezes {
		if len(freezes) > 0 {
			names = append(names, name)
		}
	}
	for _, r := range st.Reports.All() {
		names = append(names, r.Namespace)
	}
	return names
}

// LockCount returns the number of names that are in use in a namespace, including ancestors.
func LockCount(t locktable.Table, namespace string) int {
	if ns := locktable.StateOf(t).Namespaces[namespace]; ns != nil {
		return ns.Names.Len()
	}
	return 0
}

// InUse reports whether a name has a holder, waiter or tombstone (HF-1.4).
func InUse(t locktable.Table, namespace, name string) bool {
	return findLock(locktable.StateOf(t), namespace, name) != nil
}

// smallest selects the least values of a sequence, while storing at most twice as many.
type smallest[V any] struct {
	limit  int // must be positive
	less   func(a, b V) bool
	values []V
	full   bool // values[:limit] is sorted, and greater values have been dropped
}

func (s *smallest[V]) wants(v V) bool { return !s.full || s.less(v, s.values[s.limit-1]) }

func (s *smallest[V]) add(v V) {
	if !s.wants(v) {
		return
	}
	s.values = append(s.values, v)
	if len(s.values) == 2*s.limit {
		s.values, s.full = s.sorted(), true
	}
}

func (s *smallest[V]) sorted() []V {
	sort.Slice(s.values, func(i, j int) bool { return s.less(s.values[i], s.values[j]) })
	return s.values[:min(len(s.values), s.limit)]
}

// LargestPrincipal returns the principal with the most counted bytes, and whether it has used 99% of its share.
func LargestPrincipal(t locktable.Table) (name string, atShare bool) {
	st := locktable.StateOf(t)
	var largest *state.Account
	for _, a := range st.Accounts[lockcmd.PrincipalScope] {
		if largest == nil || a.Bytes > largest.Bytes {
			largest = a
		}
	}
	if largest == nil {
		return "", false
	}
	return largest.Name, admit.ExceedsShare(st, largest, largest.Bytes/100)
}
