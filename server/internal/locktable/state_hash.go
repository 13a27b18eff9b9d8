package locktable

import "github.com/cespare/xxhash/v2"

// Hash is the hash of the whole state (HF-10.5). It is no view: what changed since the last time is
// brought in now.
func (t *Table) Hash() uint64 {
	t.es.settle(0)
	return t.es.hash
}

func (es *entities) mark(n *entityNode) {
	if n.dirty == 0 {
		n.dirty = es.dirty.push(n.ref())
	}
}

// settle brings the hash up to date with what was touched, the first touched first, until no more
// than so many entities are left.
func (es *entities) settle(left int) {
	for es.dirty.len() > left || es.dirty.long() {
		if es.dirty.taken()%aheadCommands == 0 {
			es.readAhead(es.dirty.next(aheadCommands))
		}
		if r := es.dirty.pop(); r != 0 {
			es.count(r)
		}
	}
}

// count counts the present hash of an entity instead of that it had; also in the open snapshot, if the
// entity is still as it was when that began.
func (es *entities) count(r entityRef) {
	e := es.at(r)
	n := e.node()
	es.scratch = e.encode(es.scratch[:0])
	is, was := xxhash.Sum64(es.scratch), uint64(0)
	if n.counted {
		was = n.hash
	}
	n.hash, n.counted, n.dirty = is, true, 0
	es.hash += is - was
	if es.open != nil && n.era != es.era {
		es.open.hash += is - was
	}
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
