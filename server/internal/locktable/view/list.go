package view

import (
	"iter"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
)

// MaxPageSubtrees ends a page of locks after this many subtrees, because each one costs a search of the
// name index.
const MaxPageSubtrees = 32

// LocksIn returns up to limit locks in the disjoint subtrees of prefixes whose names sort after the given
// one, in name order. more reports whether another page follows. Its cost does not depend on the number
// of locks outside the subtrees.
func LocksIn(t locktable.Table, namespace string, prefixes []string, after string, limit int) (locks []LockView, more bool) {
	ns := locktable.StateOf(t).Namespaces[namespace]
	if ns == nil {
		return nil, false
	}
	entries := 0
	for i, start := range rangeStarts(ns, prefixes, after) {
		for l := range locksInRange(ns, start, after) {
			if len(locks) == limit || entries >= maxPageEntries || i >= 2*MaxPageSubtrees && len(locks) > 0 {
				return locks, true
			}
			v := lockView(l)
			locks, entries = append(locks, v), entries+v.entries()
		}
	}
	return locks, false
}

// rangeStarts splits subtrees into contiguous ranges of names, and returns the sorted starts of those
// that can have a lock following after. The subtree of "a" consists of the ranges "a" and "a/", because
// other names, such as "a-b", sort between them.
func rangeStarts(ns *state.Namespace, prefixes []string, after string) (starts []string) {
	for _, prefix := range prefixes {
		if prefix == "" {
			return []string{""}
		}
		if ns.Find(prefix) == nil { // Every lock keeps its ancestors in use.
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
func locksInRange(ns *state.Namespace, start, after string) iter.Seq[*state.Lock] {
	return func(yield func(*state.Lock) bool) {
		prefix, descendants := strings.CutSuffix(start, "/")
		if !descendants && start != "" {
			yield(ns.Find(start))
			return
		}
		for l := range ns.Names.Ascend(max(start, after), prefix) {
			if !strings.HasPrefix(l.Name, start) || l.Name > after && !yield(l) {
				return
			}
		}
	}
}
