package locktable

// timer is the place of one deadline in the heap of deadlines; pos is 1 more than its index there,
// 0 when it is not in it.
type timer struct {
	at   Millis
	kind timerKind
	id   Index // session, grant: number in Entry; wait limit: arrival
	pos  int

	request *request // of a wait limit
}

// timerKind orders deadlines of the same time (HF-2.8).
type timerKind uint8

const (
	sessionTimer timerKind = iota
	leaseTimer
	maxHoldTimer
	tombstoneTimer
	waitTimer
)

func (i Index) before(j Index) bool {
	return i.Entry < j.Entry || i.Entry == j.Entry && i.Offset < j.Offset
}

// due is a deadline as it stands in the heap, with its time at hand.
type due struct {
	at Millis
	*timer
}

func (a due) before(b due) bool {
	switch {
	case a.at != b.at:
		return a.at < b.at
	case a.kind != b.kind:
		return a.kind < b.kind
	default:
		return a.id.before(b.id)
	}
}

// timers is a heap of deadlines, the earliest first. Each has four below it, which lie side by side.
type timers []due

func (h *timers) set(t *timer, at Millis) {
	t.at = at
	if t.pos == 0 {
		*h = append(*h, due{})
		t.pos = len(*h)
	}
	h.put(t.pos-1, due{at, t})
}

func (h *timers) remove(t *timer) {
	if t.pos == 0 {
		return
	}
	at, last := t.pos-1, len(*h)-1
	moved := (*h)[last]
	(*h)[last] = due{}
	*h = (*h)[:last]
	t.pos = 0
	if at < last {
		h.put(at, moved)
	}
}

// put finds the place of a deadline up or down from one that is free.
func (h timers) put(i int, d due) {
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

func (h timers) move(from, to int) { h[to], h[from].pos = h[from], to+1 }
