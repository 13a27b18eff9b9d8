package locktable

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
	"strings"
)

// sortedLocks is the locks of a namespace in byte order of their names, for those who list them. That is seldom, and to keep a million
// names in order would cost several times as much as all the rest of an acquire and its release. So they are in order only roughly: on
// shelves, each for a range of names. Who lists sorts the shelves that it shows. A lock knows where it stands, and goes without a search.
//
// Most locks are gone again soon. The newest are fresh: they stand apart, whatever their names.
type sortedLocks struct {
	locks *slab[lockRef, lock]
	size  int
	read  uint32 // see ahead.sum

	fresh []lockRef // 0 where one was forgotten
	holes []spot
	hand  int // the next of the fresh ones that gives way to a new one

	ranges  []nameRange     // in order; the first is from ""
	shelves [][]lockRef     // by their numbers
	unused  []uint32        // of those numbers
	bounds  strings.Builder // the latest names at which ranges begin
}

// nameRange is the names from one on, up to those of the next range.
type nameRange struct {
	from  string
	shelf uint32
}

const (
	freshLocks    = 4096
	evictionBatch = 32  // x
	shelfMost     = 512 // locks; a shelf that has so many is split
	shelfLeast    = 64  // one that has fewer gives them to its neighbour
)

// spot is where a lock stands: first come the places of the fresh ones, then those of shelf after shelf.
type spot uint32

func spotOn(shelf uint32, place int) spot { return freshLocks + spot(shelf)*shelfMost + spot(place) }

func (p spot) isFresh() bool { return p < freshLocks }
func (p spot) shelf() uint32 { return uint32(p-freshLocks) / shelfMost }
func (p spot) place() int    { return int((p - freshLocks) % shelfMost) }

func (s *sortedLocks) len() int { return s.size }

func (s *sortedLocks) add(l *lock) {
	s.size++
	if len(s.holes) == 0 {
		s.makeHoles()
	}
	last := len(s.holes) - 1
	l.spot, s.holes = s.holes[last], s.holes[:last]
	s.fresh[l.spot] = l.self
}

// makeHoles makes room among the fresh ones. A few give way together, so that they can be read ahead.
func (s *sortedLocks) makeHoles() {
	if len(s.fresh) < freshLocks {
		s.holes, s.fresh = append(s.holes, spot(len(s.fresh))), append(s.fresh, 0)
		return
	}
	old := s.fresh[s.hand : s.hand+evictionBatch]
	s.shelve(old)
	for i := range old {
		old[i], s.holes = 0, append(s.holes, spot(s.hand+i))
	}
	s.hand = (s.hand + len(old)) % freshLocks
}

// addAll is for the locks of a snapshot, which come before any other. It leaves room on the shelves.
func (s *sortedLocks) addAll(locks []keyed[lockRef]) {
	s.sort(locks, 0)
	for from := ""; len(locks) > 0; {
		n := len(locks)
		if n >= shelfMost {
			n = shelfMost * 3 / 4
		}
		s.fill(s.newShelf(len(s.ranges), from), locks[:n])
		if s.size, locks = s.size+n, locks[n:]; len(locks) > 0 {
			from = s.locks.at(locks[0].value).name
		}
	}
}

func (s *sortedLocks) remove(l *lock) {
	s.size--
	if l.spot.isFresh() {
		s.fresh[l.spot] = 0
		s.holes = append(s.holes, l.spot)
		return
	}
	shelf := s.shelves[l.spot.shelf()]
	left := len(shelf) - 1
	shelf[l.spot.place()], s.locks.at(shelf[left]).spot = shelf[left], l.spot
	s.shelves[l.spot.shelf()] = shelf[:left]
	if left < shelfLeast && len(s.ranges) > 1 {
		s.dissolve(s.rangeOf(l.name))
	}
}

// rangeOf tells in which of the ranges a name is.
func (s *sortedLocks) rangeOf(name string) int {
	return sort.Search(len(s.ranges)-1, func(i int) bool { return name < s.ranges[i+1].from })
}

// shelve puts locks on the shelves for their names.
func (s *sortedLocks) shelve(locks []lockRef) {
	if len(s.ranges) == 0 {
		s.newShelf(0, "")
	}
	s.read += readNames(s.locks, locks)
	for _, n := range locks {
		at := s.rangeOf(s.locks.at(n).name)
		shelf := s.ranges[at].shelf
		if s.put(shelf, n); len(s.shelves[shelf]) == shelfMost {
			s.split(at)
		}
	}
}

func (s *sortedLocks) put(shelf uint32, n lockRef) {
	s.locks.at(n).spot = spotOn(shelf, len(s.shelves[shelf]))
	s.shelves[shelf] = append(s.shelves[shelf], n)
}

// fill makes these the locks of a shelf.
func (s *sortedLocks) fill(shelf uint32, locks []keyed[lockRef]) {
	s.shelves[shelf] = slices.Grow(s.shelves[shelf][:0], len(locks))
	for _, l := range locks {
		s.put(shelf, l.value)
	}
}

// newShelf makes an empty one, and its range at a place among the others.
func (s *sortedLocks) newShelf(at int, from string) (shelf uint32) {
	if last := len(s.unused) - 1; last >= 0 {
		shelf, s.unused = s.unused[last], s.unused[:last]
	} else {
		shelf, s.shelves = uint32(len(s.shelves)), append(s.shelves, nil)
	}
	s.ranges = slices.Insert(s.ranges, at, nameRange{s.bound(from), shelf})
	return shelf
}

// bound gives a copy of a name that lies beside those of other ranges: a search reads a dozen of them.
func (s *sortedLocks) bound(name string) string {
	const piece = 4 << 10
	if s.bounds.Cap()-s.bounds.Len() < len(name) {
		s.bounds.Reset()
		s.bounds.Grow(piece)
	}
	s.bounds.WriteString(name)
	return s.bounds.String()[s.bounds.Len()-len(name):]
}

// split makes two of a range, each with half of its locks.
func (s *sortedLocks) split(at int) {
	var room [shelfMost]keyed[lockRef]
	locks := s.inOrder(room[:0], s.ranges[at])
	lower, upper := locks[:len(locks)/2], locks[len(locks)/2:]
	s.fill(s.ranges[at].shelf, lower)
	s.fill(s.newShelf(at+1, s.locks.at(upper[0].value).name), upper)
}

// dissolve leaves a range and its locks to the one before it, the first to the second.
func (s *sortedLocks) dissolve(at int) {
	shelf := s.ranges[at].shelf
	locks := s.shelves[shelf]
	s.shelves[shelf], s.unused = nil, append(s.unused, shelf)
	s.ranges = slices.Delete(s.ranges, at, at+1)
	s.ranges[0].from = ""
	s.shelve(locks)
}

// inOrder gives the locks of a range, in room that is empty.
func (s *sortedLocks) inOrder(room []keyed[lockRef], r nameRange) []keyed[lockRef] {
	for _, n := range s.shelves[r.shelf] {
		room = append(room, keyed[lockRef]{value: n})
	}
	s.sort(room, 0)
	return room
}

// sort sorts locks whose names are equal before a place, by what comes from there on, eight bytes at a time. To compare
// these needs no look at the names, which are all over the memory.
func (s *sortedLocks) sort(locks []keyed[lockRef], place int) {
	for i := range locks {
		locks[i].key = firstBytes(s.locks.at(locks[i].value).name[place:])
	}
	for same := range byKey(locks) {
		switch {
		case len(same) == 1:
		case byte(same[0].key) != 0: // none has ended within these eight
			s.sort(same, place+8)
		default: // valid names have no zeros, but one that had must not stop every node
			slices.SortFunc(same, func(a, b keyed[lockRef]) int {
				return strings.Compare(s.locks.at(a.value).name, s.locks.at(b.value).name)
			})
		}
	}
}

// firstBytes gives eight as a number, with zeros for those that a text lacks.
func firstBytes(text string) uint64 {
	if len(text) >= 8 {
		return binary.BigEndian.Uint64([]byte(text[:8]))
	}
	var padded [8]byte
	copy(padded[:], text)
	return binary.BigEndian.Uint64(padded[:])
}

// from goes through the locks with names from the given one on, of the fresh ones only those that
// are below prefix. It changes nothing, since many may list at a time.
func (s *sortedLocks) from(name, prefix string) iter.Seq[*lock] {
	return func(yield func(*lock) bool) {
		var fresh []keyed[lockRef]
		for _, n := range s.fresh {
			if n == 0 {
				continue
			}
			if l := s.locks.at(n); l.name >= name && isBelow(l.name, prefix) {
				fresh = append(fresh, keyed[lockRef]{value: l.self})
			}
		}
		s.sort(fresh, 0)
		for l := range s.shelvedFrom(name) {
			for ; len(fresh) > 0 && s.locks.at(fresh[0].value).name < l.name; fresh = fresh[1:] {
				if !yield(s.locks.at(fresh[0].value)) {
					return
				}
			}
			if !yield(l) {
				return
			}
		}
		for _, f := range fresh {
			if !yield(s.locks.at(f.value)) {
				return
			}
		}
	}
}

// shelvedFrom goes through the locks on the shelves from a name on.
func (s *sortedLocks) shelvedFrom(name string) iter.Seq[*lock] {
	return func(yield func(*lock) bool) {
		var room [shelfMost]keyed[lockRef]
		for _, r := range s.ranges[s.rangeOf(name):] {
			for _, k := range s.inOrder(room[:0], r) {
				if l := s.locks.at(k.value); l.name >= name && !yield(l) {
					return
				}
			}
		}
	}
}

// keyed is a value with the number by which it is sorted.
type keyed[V any] struct {
	key   uint64
	value V
}

// byKey sorts values, and goes through the runs of those with the same key.
func byKey[V any](all []keyed[V]) iter.Seq[[]keyed[V]] {
	sortByKey(all)
	return func(yield func([]keyed[V]) bool) {
		for rest := all; len(rest) > 0; {
			same := 1
			for same < len(rest) && rest[same].key == rest[0].key {
				same++
			}
			if !yield(rest[:same]) {
				return
			}
			rest = rest[same:]
		}
	}
}

func sortByKey[V any](all []keyed[V]) {
	slices.SortFunc(all, func(a, b keyed[V]) int { return cmp.Compare(a.key, b.key) })
}
