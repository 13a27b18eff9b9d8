package locktable

// links are the neighbours of an element of a list.
type links[T comparable] struct{ prev, next T }

// list is a doubly linked list whose elements carry their links.
type list[T comparable] struct {
	first, last T
	size        int
	links       func(T) *links[T]
}

func (l *list[T]) pushBack(e T) {
	l.insertAfter(l.last, e)
}

// insertAfter puts e behind at, or first if at is the zero value.
func (l *list[T]) insertAfter(at, e T) {
	var none T
	k := l.links(e)
	k.prev = at
	if at == none {
		k.next, l.first = l.first, e
	} else {
		a := l.links(at)
		k.next, a.next = a.next, e
	}
	if k.next == none {
		l.last = e
	} else {
		l.links(k.next).prev = e
	}
	l.size++
}

func (l *list[T]) remove(e T) {
	var none T
	k := l.links(e)
	if k.prev == none {
		l.first = k.next
	} else {
		l.links(k.prev).next = k.next
	}
	if k.next == none {
		l.last = k.prev
	} else {
		l.links(k.next).prev = k.prev
	}
	k.prev, k.next = none, none
	l.size--
}

// chain is a doubly linked list of values in a slab.
type chain[R ~uint32] struct {
	first, last R
	size        uint32
}

// chainLinks are the neighbours of a value in a chain.
type chainLinks[R ~uint32] struct{ prev, next R }

// push puts a value at the end, by its links and those of the last one; 0 has some too, which nobody writes to. A function
// that gave them would not be inlined.
func (c *chain[R]) push(n R, its, last *chainLinks[R]) {
	*its = chainLinks[R]{prev: c.last}
	if c.last == 0 {
		c.first = n
	} else {
		last.next = n
	}
	c.last = n
	c.size++
}

// remove takes a value out, by its links and those of its neighbours.
func (c *chain[R]) remove(its, prev, next *chainLinks[R]) {
	if its.prev == 0 {
		c.first = its.next
	} else {
		prev.next = its.next
	}
	if its.next == 0 {
		c.last = its.prev
	} else {
		next.prev = its.prev
	}
	*its = chainLinks[R]{}
	c.size--
}
