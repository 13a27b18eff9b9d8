package locktable

import (
	"cmp"
	"sort"
)

// Tenants returns, in order, the first limit namespaces or principals that have state, do not sort before
// from, and match (HF-9.5).
func (t *Table) Tenants(scope QuotaScope, from string, limit int, match func(name string) bool) []string {
	first := smallest[string]{limit: limit, less: cmp.Less[string]}
	for name := range t.accounts[scope] {
		if name >= from && first.wants(name) && match(name) {
			first.add(name)
		}
	}
	return first.sorted()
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
