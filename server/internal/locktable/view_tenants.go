package locktable

import (
	"cmp"
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Tenants returns, in order, the first limit namespaces or principals that have state, do not sort before
// from, and match (HF-9.5).
func (t *Table) Tenants(scope lockcmd.QuotaScope, from string, limit int, match func(name string) bool) []string {
	first := smallest[string]{limit: limit, less: cmp.Less[string]}
	for name := range t.accounts[scope] {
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
func (t *Table) QuotaPeaks() (peaks []QuotaPeak) {
	first := map[[lockcmd.ScopeCount]string]int{} // index in peaks, by the quota's namespace and principal
	for _, q := range t.admission.Policy.Document().Quotas {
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
	for _, accounts := range t.accounts {
		for _, a := range accounts {
			if !a.limited {
				continue
			}
			own := peaks[first[[...]string{a.quota.Namespace, a.quota.Principal}]:]
			for i, used := range [...]int64{a.Sessions, a.Grants, a.Waiters, a.Bytes} {
				if used > own[i].Used || used == own[i].Used && a.name < own[i].Tenant {
					own[i].Tenant, own[i].Used = a.name, used
				}
			}
		}
	}
	return slices.DeleteFunc(peaks, func(p QuotaPeak) bool { return p.Max == 0 })
}

// NamespacesWithRecords returns the namespaces that have a freeze or a deadlock report, in any order and
// with repetitions. Tenants omits those that have nothing else.
func (t *Table) NamespacesWithRecords() (names []string) {
	for name, freezes := range t.freezes {
		if len(freezes) > 0 {
			names = append(names, name)
		}
	}
	for _, r := range t.reports.all() {
		names = append(names, r.namespace)
	}
	return names
}

// LockCount returns the number of names that are in use in a namespace, including ancestors.
func (t *Table) LockCount(namespace string) int {
	if ns := t.namespaces[namespace]; ns != nil {
		return ns.names.len()
	}
	return 0
}

// InUse reports whether a name has a holder, waiter or tombstone (HF-1.4).
func (t *Table) InUse(namespace, name string) bool {
	ns := t.namespaces[namespace]
	return ns != nil && ns.find(name) != nil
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
