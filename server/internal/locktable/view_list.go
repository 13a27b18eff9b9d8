package locktable

import (
	"iter"
	"slices"
	"strings"
)

// maxPageSubtrees ends a page of locks after this many subtrees, because each one costs a search of the
// name index.
const maxPageSubtrees = 32

// Locks returns up to limit locks in the subtree of prefix whose names sort after the given one, in
// name order. more reports whether another page follows.
func (t *Table) Locks(namespace, prefix, after string, limit int) (locks []LockView, more bool) {
	return t.LocksIn(namespace, []string{prefix}, after, limit)
}

// LocksIn is like Locks for the union of disjoint subtrees. Its cost does not depend on the number of
// locks outside them.
func (t *Table) LocksIn(namespace string, prefixes []string, after string, limit int) (locks []LockView, more bool) {
	ns := t.namespaces[namespace]
	if ns == nil {
		return nil, false
	}
	entries := 0
	for i, start := range ns.rangeStarts(prefixes, after) {
		for l := range ns.locksInRange(start, after) {
			if len(locks) == limit || entries >= maxPageEntries || i >= 2*maxPageSubtrees && len(locks) > 0 {
				return locks, true
			}
			v := l.view()
			locks, entries = append(locks, v), entries+v.entries()
		}
	}
	return locks, false
}

// rangeStarts splits subtrees into contiguous ranges of names, and returns the sorted starts of those
// that can have a lock following after. The subtree of "a" consists of the ranges "a" and "a/", because
// other names, such as "a-b", sort between them.
func (ns *namespace) rangeStarts(prefixes []string, after string) (starts []string) {
	for _, prefix := range prefixes {
		if prefix == "" {
			return []string{""}
		}
		if ns.find(prefix) == nil { // Every lock keeps its ancestors in use.
			continue
		}
		if after < prefix {
			starts = append(starts, prefix)
		}
		if below := prefix + "/"; after < below || strings.HasPrefix(after, below) {
			starts = append(starts, below)
		}
	}
	slices.Sort(starts)
	return starts
}

// locksInRange yields the locks in one of the ranges of rangeStarts whose names follow after.
func (ns *namespace) locksInRange(start, after string) iter.Seq[*lock] {
	return func(yield func(*lock) bool) {
		prefix, descendants := strings.CutSuffix(start, "/")
		if !descendants && start != "" {
			yield(ns.find(start))
			return
		}
		for l := range ns.names.ascend(max(start, after), prefix) {
			if !strings.HasPrefix(l.name, start) || l.name > after && !yield(l) {
				return
			}
		}
	}
}
