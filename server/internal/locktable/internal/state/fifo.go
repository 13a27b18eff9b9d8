package state

// Fifo is a first-in, first-out queue that frees memory as it drains. The zero value is empty.
type Fifo[T any] struct {
	items []T
	head  int
}

func (q *Fifo[T]) Len() int { return len(q.items) - q.head }

func (q *Fifo[T]) All() []T { return q.items[q.head:] }

func (q *Fifo[T]) Push(e T) { q.items = append(q.items, e) }

func (q *Fifo[T]) Pop() T {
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

// RemoveAt removes the element at position i of all.
func (q *Fifo[T]) RemoveAt(i int) T {
	all := q.All()
	e := all[i]
	copy(all[1:], all[:i])
	q.Pop()
	return e
}

// Restore returns popped elements to the front, in their original order.
func (q *Fifo[T]) Restore(popped []T) {
	if len(popped) > q.head {
		q.items, q.head = append(popped, q.All()...), 0
		return
	}
	q.head -= len(popped)
	copy(q.items[q.head:], popped)
}
