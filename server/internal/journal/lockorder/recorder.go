// Package lockorder finds locks that clients acquire in inconsistent orders, whether or not that has caused
// a deadlock yet (HF-29.3). Like lockdep in Linux, it groups locks into classes, records which class was
// requested while which was held, and reports the cycles among these dependencies.
//
// Each node derives the dependencies from the entries that it applies. They are not replicated.
package lockorder

import (
	"bytes"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	minNamespaces    = 16  // see recent
	minDependencies  = 512 // per namespace
	maxMetadataBytes = 256
	retention        = 24 * time.Hour
)

// Dependency records that clients requested locks of one class while they held locks of another, or of the
// same class.
type Dependency struct {
	lockcmd.LockOrder         // the first occurrence
	HeldClass, RequestedClass string
	Count                     uint64
	First, Last               time.Time

	direction direction // set if the classes are equal
}

// Recorder keeps dependencies in bounded memory. The zero value is ready, and is safe for concurrent use.
type Recorder struct {
	journal.NopConsumer

	mu         sync.Mutex
	namespaces recent[recent[Dependency]]
	key        []byte // scratch space
}

// Applied records the lock orders of an entry.
func (r *Recorder) Applied(e *journal.Entry) {
	orders := e.Effects.Orders
	if len(orders) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range orders {
		r.record(e.Appended.Round(0), &orders[i])
	}
}

func (r *Recorder) record(now time.Time, o *lockcmd.LockOrder) {
	r.key = append(r.key[:0], o.Namespace...)
	dependencies := r.namespaces.ensure(r.key, minNamespaces)

	key := appendClass(r.key[:0], o.Held.Name)
	split := len(key)
	key = appendClass(append(key, 0), o.Requested.Name)
	held, requested := key[:split], key[split+1:]
	var dir direction
	if bytes.Equal(held, requested) {
		dir = directionOf(o.Held.Name, o.Requested.Name)
	}
	var verdict byte
	switch {
	case o.Rejected:
		verdict = 'r'
	case o.HeldRank != 0:
		verdict = 'w'
	case o.Held.Name == o.Requested.Name:
		return
	}
	key = append(key, byte(modeOf(o.Held)), byte(modeOf(o.Requested)), byte(dir), verdict)
	r.key = key

	d := dependencies.ensure(key, minDependencies)
	if d.Count == 0 || now.Sub(d.Last).Abs() > retention {
		*d = Dependency{LockOrder: *o, HeldClass: string(held), RequestedClass: string(requested), First: now, direction: dir}
		d.Held.Name, d.Requested.Name = strings.Clone(o.Held.Name), strings.Clone(o.Requested.Name)
		d.SessionMetadata = strings.Clone(strings.ToValidUTF8(o.SessionMetadata[:min(len(o.SessionMetadata), maxMetadataBytes)], ""))
	}
	d.Count++
	d.Last = now
}

// modeOf treats permits as exclusive, because their holders can make each other wait.
func modeOf(c lockcmd.Claim) lockcmd.Mode {
	if c.Take > 0 {
		return lockcmd.X
	}
	return c.Mode
}

// recent is a map that keeps its n most recently used entries, and at most twice as many. Unlike in an LRU
// list, a hit neither allocates nor writes.
type recent[V any] struct {
	current, previous map[string]*V
	evicted           bool
}

// ensure returns the value for a key, and adds a zero value if there is none.
func (r *recent[V]) ensure(key []byte, n int) *V {
	if v := r.current[string(key)]; v != nil {
		return v
	}
	v := r.previous[string(key)]
	if v == nil {
		v = new(V)
	}
	delete(r.previous, string(key))
	if r.current == nil || len(r.current) == n {
		r.evicted = r.evicted || len(r.previous) > 0
		r.current, r.previous = map[string]*V{}, r.current
	}
	r.current[string(key)] = v
	return v
}
