// Package slab allocates values of one type in pages and identifies them by 32-bit references. A
// reference is half the size of a pointer, and the garbage collector does not trace it.
package slab

import "math/bits"

// Slab allocates values of type T. A value never moves, and its reference is reused after Free.
// Reference 0 is never allocated. Empty pages are released, except for one spare.
//
// The zero value is ready to use. A Slab is not safe for concurrent modification.
type Slab[R ~uint32, T any] struct {
	pages    []*[pageSize]T // nil if released
	info     []pageInfo     // kept apart so that pages fit their size class
	partial  []uint32       // pages with free slots; the last is filled first
	released []uint32       // page numbers available for reuse
	empty    int            // allocated pages without values
	used     int            // allocated values
}

// pageInfo tracks the free slots of a page.
type pageInfo struct {
	free       [pageSize / 64]uint64 // bitmap of free slots
	firstFree  int                   // all earlier words of free are 0
	used       int
	partialPos int // position in Slab.partial
}

const pageSize = 1024

// Len returns the number of allocated values.
func (s *Slab[R, T]) Len() int { return s.used }

// At returns the value with reference n. After the first Alloc, At(0) returns a zero value that
// must not be modified.
func (s *Slab[R, T]) At(n R) *T {
	page := s.pages[n/pageSize]
	// The compiler's implicit nil check would read the start of the page, which costs an extra
	// cache miss.
	if page == nil {
		panic("slab: reference to a released page")
	}
	return &page[n%pageSize]
}

// Alloc returns a new reference and its zeroed value.
func (s *Slab[R, T]) Alloc() (R, *T) {
	if len(s.partial) == 0 {
		s.grow()
	}
	pageNum := s.partial[len(s.partial)-1]
	page := &s.info[pageNum]
	if page.used == 0 {
		s.empty--
	}
	page.used++
	s.used++
	for page.free[page.firstFree] == 0 {
		page.firstFree++
	}
	at := 64*page.firstFree + bits.TrailingZeros64(page.free[page.firstFree])
	page.free[page.firstFree] &= page.free[page.firstFree] - 1
	if page.used == pageSize {
		s.partial = s.partial[:len(s.partial)-1]
	}
	n := R(pageNum)*pageSize + R(at)
	return n, s.At(n)
}

// Free zeroes a value and makes its reference available for reuse.
func (s *Slab[R, T]) Free(n R) {
	pageNum, at := uint32(n/pageSize), n%pageSize
	page := &s.info[pageNum]
	var none T
	*s.At(n) = none
	page.free[at/64] |= 1 << (at % 64)
	page.firstFree = min(page.firstFree, int(at/64))
	if page.used == pageSize {
		page.partialPos = len(s.partial)
		s.partial = append(s.partial, pageNum)
	}
	page.used--
	s.used--
	if page.used > 0 {
		return
	}
	if s.empty == 0 {
		s.empty++
		return
	}
	last := len(s.partial) - 1
	s.partial[page.partialPos] = s.partial[last]
	s.info[s.partial[last]].partialPos = page.partialPos
	s.partial = s.partial[:last]
	s.pages[pageNum] = nil
	s.released = append(s.released, pageNum)
}

// grow adds a page.
func (s *Slab[R, T]) grow() {
	pageNum := uint32(len(s.pages))
	if last := len(s.released) - 1; last >= 0 {
		pageNum, s.released = s.released[last], s.released[:last]
	} else {
		s.pages, s.info = append(s.pages, nil), append(s.info, pageInfo{})
	}
	s.pages[pageNum] = new([pageSize]T)
	page := &s.info[pageNum]
	page.firstFree = 0
	for i := range page.free {
		page.free[i] = ^uint64(0)
	}
	if pageNum == 0 { // reserve reference 0
		page.free[0]--
		page.used++
	} else {
		s.empty++
	}
	page.partialPos = len(s.partial)
	s.partial = append(s.partial, pageNum)
}

// Next iterates over all slots, starting with n = 0. It returns slot n and the next reference to
// pass. The value is zero for a free slot and nil for a released page. more is false if n is past
// the end. The slab may be modified between calls.
func (s *Slab[R, T]) Next(n R) (value *T, after R, more bool) {
	switch pageNum := int(n / pageSize); {
	case pageNum == len(s.pages):
		return nil, n, false
	case s.pages[pageNum] == nil:
		return nil, R(pageNum+1) * pageSize, true
	default:
		return s.At(n), n + 1, true
	}
}
