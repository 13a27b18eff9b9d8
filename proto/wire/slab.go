package wire

// Slab is memory for many of a kind in one piece.
type Slab[T any] struct {
	room []T
	used int // of room
	all  int // given since Reset
}

// slabMost bounds a slab: what stays empty in a large one costs more than some more of them.
const slabMost = 16

// Cut gives the next n. About left more will be wanted, but not all of them: there are other kinds.
func (s *Slab[T]) Cut(n, left int) []T {
	s.all += n
	if s.used+n > len(s.room) {
		s.room, s.used = make([]T, max(n, min((left+1)/2, slabMost))), 0
	}
	s.used += n
	return s.room[s.used-n : s.used : s.used]
}

// Reset takes back all that was given, for those who need it again and again: from now on there is as
// much in one piece as was ever needed.
func (s *Slab[T]) Reset() {
	if s.all > len(s.room) {
		s.room = make([]T, s.all)
	} else {
		clear(s.room[:s.used])
	}
	s.used, s.all = 0, 0
}

// One gives the next one.
func (s *Slab[T]) One(left int) *T { return &s.Cut(1, left)[0] }
