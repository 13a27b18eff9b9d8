package state

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// Timer is a deadline in a TimerHeap. pos is its one-based heap index, or 0 if it is not scheduled.
type Timer struct {
	At   lockcmd.Millis
	Kind TimerKind
	ID   lockcmd.Index // a waiter's log position; for other kinds, id.Entry is the session or grant ID
	Pos  int

	Request *Request // set for WaitTimer
}

// TimerKind identifies what expires. Timers with the same deadline fire in order of kind, then ID
// (HF-2.8).
type TimerKind uint8

const (
	SessionTimer TimerKind = iota
	LeaseTimer
	MaxHoldTimer
	TombstoneTimer
	WaitTimer
)

// HeapEntry duplicates the deadline, so that most comparisons do not dereference the timer.
type HeapEntry struct {
	At lockcmd.Millis
	*Timer
}

func (a HeapEntry) Before(b HeapEntry) bool {
	switch {
	case a.At != b.At:
		return a.At < b.At
	case a.Kind != b.Kind:
		return a.Kind < b.Kind
	default:
		return a.ID.Before(b.ID)
	}
}

// TimerHeap is a 4-ary min-heap.
type TimerHeap []HeapEntry

func (h *TimerHeap) Set(t *Timer, at lockcmd.Millis) {
	t.At = at
	if t.Pos == 0 {
		*h = append(*h, HeapEntry{})
		t.Pos = len(*h)
	}
	h.sift(t.Pos-1, HeapEntry{at, t})
}

func (h *TimerHeap) Remove(t *Timer) {
	if t.Pos == 0 {
		return
	}
	at, last := t.Pos-1, len(*h)-1
	moved := (*h)[last]
	(*h)[last] = HeapEntry{}
	*h = (*h)[:last]
	t.Pos = 0
	if at < last {
		h.sift(at, moved)
	}
}

// sift stores d in the heap, moving up or down from the vacant index i.
func (h TimerHeap) sift(i int, d HeapEntry) {
	for i > 0 && d.Before(h[(i-1)/4]) {
		h.move((i-1)/4, i)
		i = (i - 1) / 4
	}
	for {
		first, from := d, i
		for child := 4*i + 1; child <= 4*i+4 && child < len(h); child++ {
			if h[child].Before(first) {
				first, from = h[child], child
			}
		}
		if from == i {
			break
		}
		h.move(from, i)
		i = from
	}
	h[i], d.Pos = d, i+1
}

func (h TimerHeap) move(from, to int) { h[to], h[from].Pos = h[from], to+1 }

func (st *State) HasDueTimer() bool {
	return len(st.Deadlines) > 0 && st.Deadlines[0].At <= st.Globals.Time
}
