package locktable

import (
	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The compiler generates all methods of a generic type again in every package that can reach the type,
// even through unexported fields. To spare the importers of this package that work, fields
// hold B-trees as these types, which have no methods. setOf and mapOf convert them at no cost.
type (
	sortedSet[T any] btree.BTreeG[T]
	sortedMap[V any] btree.Map[lockcmd.GrantID, V] // the zero value is empty
)

func newSortedSet[T any](less func(a, b T) bool) *sortedSet[T] {
	return (*sortedSet[T])(btree.NewBTreeGOptions(less, btree.Options{NoLocks: true}))
}

func setOf[T any](s *sortedSet[T]) *btree.BTreeG[T] { return (*btree.BTreeG[T])(s) }

func mapOf[V any](m *sortedMap[V]) *btree.Map[lockcmd.GrantID, V] {
	return (*btree.Map[lockcmd.GrantID, V])(m)
}
