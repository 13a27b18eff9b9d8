package locktable

import (
	"fmt"
	"hash/maphash"
	"strings"
	"testing"
)

// least is memory like that of a lock table, in which an acquire and its release touch only what any table with these
// promises must touch. It decides nothing, and what a table could put off or leave out is not here: texts of names,
// owners, claims further up than the parent, order, hashes of the state, results.
type least struct {
	seed     maphash.Seed
	slots    []leastSlot // a power of two; a name is at the place its hash says or in the next free one
	locks    []leastLock
	free     []uint32 // places among the locks, the last used first
	sessions []leastSession
}

type leastSlot struct {
	hash uint32
	ref  uint32 // 0: free
}

// leastLock is a lock with its only grant. Without a parent it has none.
type leastLock struct {
	session uint32 // its holder: nobody else can release it
	parent  uint32
	below   uint32 // how many are held below: whoever wants this one must see them
	slot    uint32
	token   uint64
}

type leastSession struct {
	deadline Millis        // it must live
	answers  []leastAnswer // the latest, by request id: a repeated request gets what the first one got
}

type leastAnswer struct {
	request uint64
	digest  uint64 // of the request: another one with its id is refused
	token   uint64
}

func newLeast(held, sessions int) *least {
	const parents = 1000
	room := 1 // three quarters of it are taken at most
	for 3*room < 4*(held+parents+batchCommands) {
		room *= 2
	}
	l := &least{seed: maphash.MakeSeed(), slots: make([]leastSlot, room), locks: make([]leastLock, 1),
		sessions: make([]leastSession, sessions)}
	for i := range l.sessions {
		l.sessions[i] = leastSession{day, make([]leastAnswer, 2*batchCommands)}
	}
	for i := range parents {
		l.add(fmt.Sprintf("tenants/%d/rows", i), leastLock{})
	}
	for i := range held {
		l.acquire(i%sessions, 0, fmt.Sprintf("tenants/%d/rows/%d", i%parents, i))
	}
	return l
}

// find gives the place of a name, or the one where it would be.
func (l *least) find(name string) (slot, hash uint32) {
	sum := maphash.String(l.seed, name)
	slot, hash = uint32(sum)&uint32(len(l.slots)-1), uint32(sum>>32)
	for l.slots[slot].ref != 0 && l.slots[slot].hash != hash {
		slot = (slot + 1) & uint32(len(l.slots)-1)
	}
	return slot, hash
}

// add puts a name into the index, and gives it room. It gives 0 if the name is there.
func (l *least) add(name string, lock leastLock) uint32 {
	slot, hash := l.find(name)
	if l.slots[slot].ref != 0 {
		return 0
	}
	if len(l.free) == 0 {
		l.free, l.locks = append(l.free, uint32(len(l.locks))), append(l.locks, leastLock{})
	}
	ref := l.free[len(l.free)-1]
	l.free = l.free[:len(l.free)-1]
	lock.slot = slot
	l.locks[ref], l.slots[slot] = lock, leastSlot{hash, ref}
	return ref
}

func (l *least) acquire(session int, request uint64, name string) uint32 {
	s := &l.sessions[session]
	answer := &s.answers[request%uint64(len(s.answers))]
	if s.deadline == 0 || request != 0 && answer.request == request {
		return 0
	}
	up, _ := l.find(name[:strings.LastIndexByte(name, '/')])
	parent := l.slots[up].ref
	l.locks[parent].below++
	ref := l.add(name, leastLock{session: uint32(session), parent: parent, token: request})
	*answer = leastAnswer{request, uint64(ref), request}
	return ref
}

func (l *least) release(session int, request uint64, ref uint32) {
	s := &l.sessions[session]
	answer, lock := &s.answers[request%uint64(len(s.answers))], &l.locks[ref]
	if s.deadline == 0 || answer.request == request || lock.session != uint32(session) {
		return
	}
	l.locks[lock.parent].below--
	l.slots[lock.slot] = leastSlot{}
	*answer = leastAnswer{request, uint64(ref), lock.token}
	l.free = append(l.free, ref)
}

// BenchmarkLeast is BenchmarkApplyUncontended for a table that only touches what it must: the same names and sessions, in
// the same batches. What it needs more with more locks, any table does.
func BenchmarkLeast(b *testing.B) {
	for _, held := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprintf("held=%d", held), func(b *testing.B) {
			l := newLeast(held, 10_000)
			var names [batchSets][batchCommands]string
			for i := range batchSets * batchCommands {
				names[i/batchCommands][i%batchCommands] = freeName(i)
			}
			var refs [batchCommands]uint32
			request, round := uint64(0), 0
			pair := func() {
				session := round % 1000
				for i, name := range &names[round%batchSets] {
					request++
					if refs[i] = l.acquire(session, request, name); refs[i] == 0 {
						b.Fatalf("%s is taken", name)
					}
				}
				for _, ref := range refs {
					request++
					l.release(session, request, ref)
				}
				round++
			}
			for range 1000 {
				pair()
			}
			b.ResetTimer()
			used := cpu()
			for n := 0; n < b.N; n += 2 * batchCommands {
				pair()
			}
			b.ReportMetric(float64((cpu()-used).Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}
