package locktable

import "math/bits"

// slab holds many values of one kind in pages and names each by a number. A number takes half the
// room of a pointer, and the garbage collector follows none; the pages of values that have no
// pointers themselves it does not even read. A value stays where it is until its number is given
// back. 0 is no value's number. Of the pages without any value one is kept, and the others are forgotten.
type slab[R ~uint32, T any] struct {
	pages []*[slabPage]T // nil: forgotten
	rooms []room         // of each page; apart from it, since a little more would take it a tenth more memory
	open  []uint32       // pages with room; the last is filled first
	gaps  []uint32       // those that are forgotten
	empty int            // how many have no value
	used  int            // values in all pages
}

// room tells what of a page is free.
type room struct {
	free  [slabPage / 64]uint64 // a bit for each value: whether its number may be given out
	from  int                   // no word before it has any
	used  int
	place int // among the open pages
}

const slabPage = 1024

func (s *slab[R, T]) at(n R) *T {
	page := s.pages[n/slabPage]
	// Go's own check would read the first byte of the page: one more line of memory, and those of all pages compete
	// for the same few places in the cache.
	if page == nil {
		panic("a value of a page that is forgotten")
	}
	return &page[n%slabPage]
}

// take gives out a number; its value is zero.
func (s *slab[R, T]) take() (R, *T) {
	if len(s.open) == 0 {
		s.grow()
	}
	number := s.open[len(s.open)-1]
	p := &s.rooms[number]
	if p.used == 0 {
		s.empty--
	}
	p.used++
	s.used++
	for p.free[p.from] == 0 {
		p.from++
	}
	at := 64*p.from + bits.TrailingZeros64(p.free[p.from])
	p.free[p.from] &= p.free[p.from] - 1
	if p.used == slabPage {
		s.open = s.open[:len(s.open)-1]
	}
	n := R(number)*slabPage + R(at)
	return n, s.at(n)
}

// give takes a number back.
func (s *slab[R, T]) give(n R) {
	number, at := uint32(n/slabPage), n%slabPage
	p := &s.rooms[number]
	var none T
	*s.at(n) = none
	p.free[at/64] |= 1 << (at % 64)
	p.from = min(p.from, int(at/64))
	if p.used == slabPage {
		p.place = len(s.open)
		s.open = append(s.open, number)
	}
	p.used--
	s.used--
	if p.used > 0 {
		return
	}
	if s.empty == 0 {
		s.empty++
		return
	}
	last := len(s.open) - 1
	s.open[p.place] = s.open[last]
	s.rooms[s.open[last]].place = p.place
	s.open = s.open[:last]
	s.pages[number] = nil
	s.gaps = append(s.gaps, number)
}

// grow adds a page.
func (s *slab[R, T]) grow() {
	number := uint32(len(s.pages))
	if last := len(s.gaps) - 1; last >= 0 {
		number, s.gaps = s.gaps[last], s.gaps[:last]
	} else {
		s.pages, s.rooms = append(s.pages, nil), append(s.rooms, room{})
	}
	s.pages[number] = new([slabPage]T)
	p := &s.rooms[number]
	p.from = 0
	for i := range p.free {
		p.free[i] = ^uint64(0)
	}
	if number == 0 { // its first value has the number 0
		p.free[0]--
		p.used++
	} else {
		s.empty++
	}
	p.place = len(s.open)
	s.open = append(s.open, number)
}

// next gives the value with a number, nil if its page is forgotten, and the number to look at after it. It tells
// whether the number was before the end.
func (s *slab[R, T]) next(n R) (value *T, after R, more bool) {
	switch number := int(n / slabPage); {
	case number == len(s.pages):
		return nil, n, false
	case s.pages[number] == nil:
		return nil, R(number+1) * slabPage, true
	default:
		return s.at(n), n + 1, true
	}
}
