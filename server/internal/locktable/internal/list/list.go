// Package list provides intrusive doubly linked lists. Elements embed their own links, so insertion
// does not allocate. The lists are not safe for concurrent modification.
package list

// Links is embedded in the elements of a List. The zero value of T marks either end.
type Links[T comparable] struct{ Prev, Next T }

// List is a list of pointers. LinksOf must be set before use; the other fields are read-only.
type List[T comparable] struct {
	First, Last T
	Len         int
	LinksOf     func(T) *Links[T]
}

// PushBack appends e.
func (l *List[T]) PushBack(e T) {
	l.InsertAfter(l.Last, e)
}

// InsertAfter inserts e after at, or at the front if at is the zero value.
func (l *List[T]) InsertAfter(at, e T) {
	var none T
	k := l.LinksOf(e)
	k.Prev = at
	if at == none {
		k.Next, l.First = l.First, e
	} else {
		a := l.LinksOf(at)
		k.Next, a.Next = a.Next, e
	}
	if k.Next == none {
		l.Last = e
	} else {
		l.LinksOf(k.Next).Prev = e
	}
	l.Len++
}

// Remove unlinks e, which must be in the list.
func (l *List[T]) Remove(e T) {
	var none T
	k := l.LinksOf(e)
	if k.Prev == none {
		l.First = k.Next
	} else {
		l.LinksOf(k.Prev).Next = k.Next
	}
	if k.Next == none {
		l.Last = k.Prev
	} else {
		l.LinksOf(k.Next).Prev = k.Prev
	}
	k.Prev, k.Next = none, none
	l.Len--
}

// Chain is a list of slab references. The zero value is empty, and the fields are read-only. Its
// methods take the neighbors' links as arguments because a callback would prevent inlining.
type Chain[R ~uint32] struct {
	First, Last R
	Len         uint32
}

// ChainLinks is embedded in the elements of a Chain. Reference 0 marks either end.
type ChainLinks[R ~uint32] struct{ Prev, Next R }

// PushBack appends n, whose links are own. last must be the links of c.Last, and is ignored if the
// chain is empty.
func (c *Chain[R]) PushBack(n R, own, last *ChainLinks[R]) {
	*own = ChainLinks[R]{Prev: c.Last}
	if c.Last == 0 {
		c.First = n
	} else {
		last.Next = n
	}
	c.Last = n
	c.Len++
}

// Remove unlinks the element whose links are own. prev and next must be the links of its neighbors,
// and are ignored where there is no neighbor.
func (c *Chain[R]) Remove(own, prev, next *ChainLinks[R]) {
	if own.Prev == 0 {
		c.First = own.Next
	} else {
		prev.Next = own.Next
	}
	if own.Next == 0 {
		c.Last = own.Prev
	} else {
		next.Prev = own.Prev
	}
	*own = ChainLinks[R]{}
	c.Len--
}
