package locktable

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sort"

	"github.com/tidwall/btree"
)

// sortedLocks is the locks of a namespace in byte order of their names, for those who list them.
// Most locks are gone again before anybody lists them, and a place in a tree of a million names
// costs as much as all the rest of an acquire: the newest locks stand apart in no order.
type sortedLocks struct {
	locks *slab[lockRef, lock]
	tree  *btree.BTreeG[lockRef] // numbers take half the room of pointers, and the garbage collector follows none
	last  btree.PathHint         // where it was changed last: locks that come or go together mostly have like names
	fresh []*lock                // nil where one was forgotten
	most  int                    // how many may stand apart
	holes []uint32
	hand  int // the next of the fresh ones that gives way to a new one
}

const freshLocks = 4096

func newSortedLocks(locks *slab[lockRef, lock], most int) sortedLocks {
	byName := func(a, b lockRef) bool { return locks.at(a).name < locks.at(b).name }
	return sortedLocks{locks: locks, tree: btree.NewBTreeGOptions(byName, btree.Options{NoLocks: true}), most: most}
}

// sort puts all fresh locks in their places at once, which for many takes a third of the time that one after
// the other takes. The tree has none yet.
func (s *sortedLocks) sort() {
	byName := make([]sortKey, 0, len(s.fresh))
	for _, l := range s.fresh {
		if l != nil {
			byName = append(byName, sortKey{lock: l})
		}
	}
	sortFrom(byName, 0)
	for _, k := range byName {
		k.lock.fresh = 0
		s.tree.Load(k.lock.self)
	}
	s.fresh, s.holes, s.most = nil, nil, freshLocks
}

// sortKey is a lock with 8 bytes of its name. To compare these needs no look at the names, which are all over the
// memory.
type sortKey struct {
	part uint64
	lock *lock
}

// sortFrom sorts locks whose names are equal before a place, by what comes from there on.
func sortFrom(locks []sortKey, place int) {
	for i := range locks {
		var part [8]byte
		copy(part[:], locks[i].lock.name[place:])
		locks[i].part = binary.BigEndian.Uint64(part[:])
	}
	slices.SortFunc(locks, func(a, b sortKey) int { return cmp.Compare(a.part, b.part) })
	for len(locks) > 0 {
		same := 1
		for same < len(locks) && locks[same].part == locks[0].part {
			same++
		}
		if same > 1 { // names have no zeros, so all of them go on
			sortFrom(locks[:same], place+8)
		}
		locks = locks[same:]
	}
}

func (s *sortedLocks) len() int { return s.tree.Len() + len(s.fresh) - len(s.holes) }

func (s *sortedLocks) add(l *lock) {
	if last := len(s.holes) - 1; last >= 0 {
		hole := s.holes[last]
		s.holes = s.holes[:last]
		s.fresh[hole], l.fresh = l, hole+1
		return
	}
	if len(s.fresh) < s.most {
		s.fresh = appendOfMany(s.fresh, l)
		l.fresh = uint32(len(s.fresh))
		return
	}
	s.hand = (s.hand + 1) % freshLocks
	old := s.fresh[s.hand]
	old.fresh = 0
	s.tree.SetHint(old.self, &s.last)
	s.fresh[s.hand] = l
	l.fresh = uint32(s.hand + 1)
}

func (s *sortedLocks) remove(l *lock) {
	if l.fresh == 0 {
		s.tree.DeleteHint(l.self, &s.last)
		return
	}
	s.fresh[l.fresh-1] = nil
	s.holes = append(s.holes, l.fresh-1)
}

// from goes through the locks with names from the given one on, of the fresh ones only those that
// are below prefix.
func (s *sortedLocks) from(name, prefix string) iter.Seq[*lock] {
	return func(yield func(*lock) bool) {
		var fresh []*lock
		for _, l := range s.fresh {
			if l != nil && l.name >= name && isBelow(l.name, prefix) {
				fresh = append(fresh, l)
			}
		}
		slices.SortFunc(fresh, func(a, b *lock) int { return cmp.Compare(a.name, b.name) })
		goOn := true
		s.ascend(name, func(n lockRef) bool {
			l := s.locks.at(n)
			for goOn && len(fresh) > 0 && fresh[0].name < l.name {
				goOn = yield(fresh[0])
				fresh = fresh[1:]
			}
			goOn = goOn && yield(l)
			return goOn
		})
		for goOn && len(fresh) > 0 {
			goOn = yield(fresh[0])
			fresh = fresh[1:]
		}
	}
}

// ascend goes through the tree from a name on. The tree can be asked only for locks that there are.
func (s *sortedLocks) ascend(name string, visit func(lockRef) bool) {
	before := sort.Search(s.tree.Len(), func(i int) bool {
		n, _ := s.tree.GetAt(i)
		return s.locks.at(n).name >= name
	})
	if first, ok := s.tree.GetAt(before); ok {
		s.tree.Ascend(first, visit)
	}
}
