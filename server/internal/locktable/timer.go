package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// timer is a deadline in a timerHeap. pos is its one-based heap index, or 0 if it is not scheduled.
type timer struct {
	at   lockcmd.Millis
	kind timerKind
	id   lockcmd.Index // a waiter's log position; for other kinds, id.Entry is the session or grant ID
	pos  int

	request *request // set for waitTimer
}

// timerKind identifies what expires. Timers with the same deadline fire in order of kind, then ID
// (HF-2.8).
type timerKind uint8

const (
	sessionTimer timerKind = iota
	leaseTimer
	maxHoldTimer
	tombstoneTimer
	waitTimer
)

// heapEntry duplicates the deadline, so that most comparisons do not dereference the timer.
type heapEntry struct {
	at lockcmd.Millis
	*timer
}

func (a heapEntry) before(b heapEntry) bool {
	switch {
	case a.at != b.at:
		return a.at < b.at
	case a.kind != b.kind:
		return a.kind < b.kind
	default:
		return a.id.Before(b.id)
	}
}

// timerHeap is a 4-ary min-heap.
type timerHeap []heapEntry

func (h *timerHeap) set(t *timer, at lockcmd.Millis) {
	t.at = at
	if t.pos == 0 {
		*h = append(*h, heapEntry{})
		t.pos = len(*h)
	}
	h.sift(t.pos-1, heapEntry{at, t})
}

func (h *timerHeap) remove(t *timer) {
	if t.pos == 0 {
		return
	}
	at, last := t.pos-1, len(*h)-1
	moved := (*h)[last]
	(*h)[last] = heapEntry{}
	*h = (*h)[:last]
	t.pos = 0
	if at < last {
		h.sift(at, moved)
	}
}

// sift stores d in the heap, moving up or down from the vacant index i.
func (h timerHeap) sift(i int, d heapEntry) {
	for i > 0 && d.before(h[(i-1)/4]) {
		h.move((i-1)/4, i)
		i = (i - 1) / 4
	}
	for {
		first, from := d, i
		for child := 4*i + 1; child <= 4*i+4 && child < len(h); child++ {
			if h[child].before(first) {
				first, from = h[child], child
			}
		}
		if from == i {
			break
		}
		h.move(from, i)
		i = from
	}
	h[i], d.pos = d, i+1
}

func (h timerHeap) move(from, to int) { h[to], h[from].pos = h[from], to+1 }
