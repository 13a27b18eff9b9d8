package locktable

// fifo is a first-in, first-out queue that frees memory as it drains. The zero value is empty.
type fifo[T any] struct {
	items []T
	head  int
}

func (q *fifo[T]) len() int { return len(q.items) - q.head }

func (q *fifo[T]) all() []T { return q.items[q.head:] }

func (q *fifo[T]) push(e T) { q.items = append(q.items, e) }

func (q *fifo[T]) pop() T {
	var none T
	e := q.items[q.head]
	q.items[q.head] = none
	q.head++
	if q.head > 64 && q.head*2 > len(q.items) {
		q.items = append([]T(nil), q.items[q.head:]...)
		q.head = 0
	}
	return e
}

// removeAt removes the element at position i of all.
func (q *fifo[T]) removeAt(i int) T {
	all := q.all()
	e := all[i]
	copy(all[1:], all[:i])
	q.pop()
	return e
}

// restore returns popped elements to the front, in their original order.
func (q *fifo[T]) restore(popped []T) {
	if len(popped) > q.head {
		q.items, q.head = append(popped, q.all()...), 0
		return
	}
	q.head -= len(popped)
	copy(q.items[q.head:], popped)
}
