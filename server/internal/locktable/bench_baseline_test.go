package locktable_test

import (
	"fmt"
	"hash/maphash"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// baseline is a minimal stand-in for a lock table. It performs only the memory accesses that any
// implementation needs for an acquire and a release: the session, a deduplication entry, the lock
// and its parent. It has no lock logic.
type baseline struct {
	seed     maphash.Seed
	slots    []baselineSlot // linear probing; the length is a power of two
	locks    []baselineLock
	free     []uint32 // stack of free indexes into locks
	sessions []baselineSession
}

type baselineSlot struct {
	hash uint32
	ref  uint32 // 0 if the slot is free
}

// baselineLock is a lock together with its only grant. Parent locks have no grant.
type baselineLock struct {
	session uint32 // the holder
	parent  uint32
	below   uint32 // number of held children
	slot    uint32
	token   uint64
}

type baselineSession struct {
	deadline lockcmd.Millis
	results  []baselineResult // ring buffer indexed by request ID
}

type baselineResult struct {
	request uint64
	digest  uint64
	token   uint64
}

func newBaseline(held, sessions int) *baseline {
	const parents = 1000
	capacity := 1 // keep the load factor at or below 75%
	for 3*capacity < 4*(held+parents+batchCommands) {
		capacity *= 2
	}
	m := &baseline{seed: maphash.MakeSeed(), slots: make([]baselineSlot, capacity), locks: make([]baselineLock, 1),
		sessions: make([]baselineSession, sessions)}
	for i := range m.sessions {
		m.sessions[i] = baselineSession{tabletest.Day, make([]baselineResult, 2*batchCommands)}
	}
	for i := range parents {
		m.add(fmt.Sprintf("tenants/%d/rows", i), baselineLock{})
	}
	for i := range held {
		m.acquire(i%sessions, 0, fmt.Sprintf("tenants/%d/rows/%d", i%parents, i))
	}
	return m
}

// find returns the slot of a name, or the free slot where it belongs.
func (m *baseline) find(name string) (slot, hash uint32) {
	sum := maphash.String(m.seed, name)
	slot, hash = uint32(sum)&uint32(len(m.slots)-1), uint32(sum>>32)
	for m.slots[slot].ref != 0 && m.slots[slot].hash != hash {
		slot = (slot + 1) & uint32(len(m.slots)-1)
	}
	return slot, hash
}

// add inserts a lock and returns its index, or 0 if the name exists.
func (m *baseline) add(name string, lock baselineLock) uint32 {
	slot, hash := m.find(name)
	if m.slots[slot].ref != 0 {
		return 0
	}
	if len(m.free) == 0 {
		m.free, m.locks = append(m.free, uint32(len(m.locks))), append(m.locks, baselineLock{})
	}
	ref := m.free[len(m.free)-1]
	m.free = m.free[:len(m.free)-1]
	lock.slot = slot
	m.locks[ref], m.slots[slot] = lock, baselineSlot{hash, ref}
	return ref
}

func (m *baseline) acquire(session int, request uint64, name string) uint32 {
	s := &m.sessions[session]
	entry := &s.results[request%uint64(len(s.results))]
	if s.deadline == 0 || request != 0 && entry.request == request {
		return 0
	}
	up, _ := m.find(name[:strings.LastIndexByte(name, '/')])
	parent := m.slots[up].ref
	m.locks[parent].below++
	ref := m.add(name, baselineLock{session: uint32(session), parent: parent, token: request})
	*entry = baselineResult{request, uint64(ref), request}
	return ref
}

func (m *baseline) release(session int, request uint64, ref uint32) {
	s := &m.sessions[session]
	entry, lock := &s.results[request%uint64(len(s.results))], &m.locks[ref]
	if s.deadline == 0 || entry.request == request || lock.session != uint32(session) {
		return
	}
	m.locks[lock.parent].below--
	m.slots[lock.slot] = baselineSlot{}
	*entry = baselineResult{request, uint64(ref), lock.token}
	m.free = append(m.free, ref)
}

// BenchmarkBaseline runs the workload of BenchmarkApplyUncontended on the baseline. Its slowdown
// with more locks estimates the unavoidable cost of cache misses.
func BenchmarkBaseline(b *testing.B) {
	for _, held := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprintf("held=%d", held), func(b *testing.B) {
			m := newBaseline(held, 10_000)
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
					refs[i] = m.acquire(session, request, name)
					if refs[i] == 0 {
						b.Fatalf("%s is already held", name)
					}
				}
				for _, ref := range refs {
					request++
					m.release(session, request, ref)
				}
				round++
			}
			for range 1000 {
				pair()
			}
			b.ResetTimer()
			used := tabletest.CpuTime()
			for n := 0; n < b.N; n += 2 * batchCommands {
				pair()
			}
			b.ReportMetric(float64((tabletest.CpuTime()-used).Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}
