package locktable

// entityRef names an entity: the slab it is in, and its number there.
type entityRef uint32

const placeBits = 30

func (n *entityNode) ref() entityRef { return entityRef(uint32(n.slab)<<placeBits | n.place) }

func (r entityRef) split() (kind slabKind, place uint32) {
	return slabKind(r >> placeBits), uint32(r) & (1<<placeBits - 1)
}

// dirtyMost is how many entities may be dirty after a batch. Most grants and answers are gone again
// soon, and what goes while it is dirty is never encoded. It bounds how long Hash takes: 3 ms.
const dirtyMost = 16384

// dirtyQueue is the entities whose hash is not up to date, in the order in which they were touched.
// Their numbers in it rise and come round again, and leave 0 out.
type dirtyQueue struct {
	refs  []entityRef // 0: it was dropped since
	head  int         // those before it are taken
	first uint32      // number of refs[0]
	holes int         // of those that are not taken, how many were dropped
}

// len counts the entities.
func (q *dirtyQueue) len() int { return len(q.refs) - q.head - q.holes }

// taken is the number of the next entity to be taken; end is that of the next one to come.
func (q *dirtyQueue) taken() uint32 { return q.first + uint32(q.head) }
func (q *dirtyQueue) end() uint32   { return q.first + uint32(len(q.refs)) }

// next gives so many of the first, or all; 0 stands for one that was dropped.
func (q *dirtyQueue) next(n int) []entityRef { return q.refs[q.head:min(len(q.refs), q.head+n)] }

// long tells whether the queue is mostly holes: they go with those before them.
func (q *dirtyQueue) long() bool { return q.holes > 4*dirtyMost }

func (q *dirtyQueue) push(r entityRef) (number uint32) {
	number = q.end()
	if number == 0 {
		q.refs = append(q.refs, 0)
		q.holes++
		number++
	}
	q.refs = append(q.refs, r)
	return number
}

// remove takes out the entity with a number; its place stays until its turn comes.
func (q *dirtyQueue) remove(number uint32) {
	q.refs[number-q.first] = 0
	q.holes++
}

func (q *dirtyQueue) pop() entityRef {
	r := q.refs[q.head]
	q.head++
	if r == 0 {
		q.holes--
	}
	switch {
	case q.head == len(q.refs) && cap(q.refs) > 16*dirtyMost: // after a restore
		*q = dirtyQueue{first: q.first + uint32(q.head)}
	case 2*q.head > len(q.refs) && q.head >= dirtyMost, q.head == len(q.refs):
		q.first += uint32(q.head)
		q.refs = q.refs[:copy(q.refs, q.refs[q.head:])]
		q.head = 0
	}
	return r
}
