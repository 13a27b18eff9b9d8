// Package admission limits the memory, CPU time and file descriptors that clients can consume on a
// node (HF-10.6). Budget accounts for memory, Limiter bounds CPU-heavy work,
// ConnectionLimit bounds open connections, and Throttle keeps bursts from starving
// Raft. All are safe for concurrent use.
package admission

import (
	"cmp"
	"container/list"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Estimated memory use, including goroutine stacks and buffers.
const (
	connectionBytes = 36 << 10 // an HTTP/2 connection; HTTP/1.1 needs about half
	// CallBytes is the estimated memory use of one RPC, excluding its messages.
	CallBytes = 24 << 10
)

// Limits in percent of the node's memory. The first three apply to the same counter, Budget.reserved.
// Connections have the higher limit so that clients can still connect and renew their sessions
// when streams have used up their share.
const (
	longLivedPercent      = 50 // no new streams or blocking calls above this
	connectionPercent     = 60 // no new connections above this
	bufferPercent         = 70 // a connection whose buffers grow above this is closed
	batchPercent          = 20 // responses to large batches, until they are encoded
	inFlightPercent       = 10 // request and response bodies in flight
	authenticationPercent = 10 // requests that are blocked in authentication
	burstPercent          = 20 // concurrent calls on one HTTP/2 connection
)

// MaxStreams is the upper bound on concurrent calls per HTTP/2 connection. It is far above the
// usual few hundred because a blocked acquire keeps its stream open, and a proxy may multiplex all
// the clients of a site onto one connection.
const MaxStreams = 10_000

// Budget bounds the memory that a node spends on clients. It has two policies.
//
// Connections, streams and blocking calls are long-lived. When their share is used up, new ones are
// rejected.
//
// Request and response bodies are normally in flight only briefly. When their share is used up, the
// oldest transfer is evicted, because it most likely belongs to a stalled client. For example, with
// space for two transfers and stalled uploads A and B, a new request C evicts A and proceeds.
// Rejecting C instead would let A and B lock out all other clients.
type Budget struct {
	// Throttle shares the CPU between clients and the node's own work.
	Throttle Throttle

	// closeIdle closes one idle connection and reports whether it found one. It is nil, or set by
	// NewConnectionLimit before the first request.
	closeIdle func() bool
	// maxConnections is set together with closeIdle.
	maxConnections func() int64

	onePercent int64        // of the memory limit, in bytes
	reserved   atomic.Int64 // bytes for connections, long-lived calls and large headers
	shed       atomic.Uint64

	connections connectionCounters

	longLived, batches usage
	pinned             usage        // connections with a long-lived call, which are never idle
	authenticating     atomic.Int64 // bytes

	mu            sync.Mutex // never held while calling closeIdle or interrupt
	inFlight      list.List  // of *transfer, oldest first
	inFlightBytes int64      // sum of transfer.bytes over inFlight
}

// NewBudget returns the budget for a node with the given memory limit in bytes. 0 means unlimited.
func NewBudget(memoryLimit int64) *Budget {
	return &Budget{onePercent: cmp.Or(memoryLimit, math.MaxInt64) / 100}
}

// Stats is a snapshot of a Budget's counters.
type Stats struct {
	ReservedBytes int64 // connections, long-lived calls and large headers
	InFlight      int   // number of transfers in flight
	InFlightBytes int64
	Shed          uint64 // total calls rejected or evicted because of overload
}

// Stats returns the current counters.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Stats{
		ReservedBytes: b.reserved.Load(),
		InFlight:      b.inFlight.Len(),
		InFlightBytes: b.inFlightBytes,
		Shed:          b.shed.Load(),
	}
}

// addConnections accounts for opened (+1) or closed (-1) connections and reports whether the total
// is within the budget.
func (b *Budget) addConnections(delta int64) bool {
	b.connections.open.Add(delta)
	return b.reserved.Add(delta*connectionBytes) <= connectionPercent*b.onePercent
}

// maxStreamsPerConnection scales the HTTP/2 stream limit with memory, because a client can open all
// its streams before the first one is rejected.
func (b *Budget) maxStreamsPerConnection() int {
	return int(min(max(burstPercent*b.onePercent/CallBytes, MaxStreams/10), MaxStreams))
}

// reclaim closes idle connections until at most limit bytes are reserved, and reports whether it
// succeeded. Closing just one is not enough. Keepalive connections are reopened, so streams would
// gradually take over the share that is set aside for connections.
func (b *Budget) reclaim(limit int64) bool {
	for b.reserved.Load() > limit {
		if b.closeIdle == nil || !b.closeIdle() {
			return false
		}
	}
	return true
}

// overloaded counts a shed call and returns its error.
func (b *Budget) overloaded(format string, args ...any) *v1.Error {
	b.shed.Add(1)
	return apierror.New(apierror.RateLimited, "server overloaded: "+fmt.Sprintf(format, args...))
}

// transfer is a request or response body in flight.
type transfer struct {
	// interrupt unblocks the goroutine that owns the transfer.
	interrupt func()

	// The remaining fields are guarded by Budget.mu.
	element *list.Element // nil unless the transfer is in Budget.inFlight
	bytes   int64
	evicted chan struct{} // nil until eviction; closed after interrupt has returned
}

// track starts a transfer or updates its size, and evicts the oldest transfers if the budget is
// exceeded. It returns false if t itself was evicted. The caller must call untrack in either case.
func (b *Budget) track(t *transfer, size int) bool {
	b.mu.Lock()
	if t.evicted != nil {
		b.mu.Unlock()
		return false
	}
	if t.element == nil {
		t.element = b.inFlight.PushBack(t)
	}
	b.inFlightBytes += CallBytes + int64(size) - t.bytes
	t.bytes = CallBytes + int64(size)
	var victims []*transfer
	// A single transfer may exceed the budget; otherwise it could never complete.
	for b.inFlightBytes > inFlightPercent*b.onePercent && b.inFlight.Len() > 1 {
		oldest := b.inFlight.Front().Value.(*transfer)
		b.removeLocked(oldest)
		oldest.evicted = make(chan struct{})
		victims = append(victims, oldest)
	}
	admitted := t.evicted == nil
	b.mu.Unlock()
	for _, victim := range victims {
		victim.interrupt()
		close(victim.evicted)
	}
	return admitted
}

// untrack ends a transfer and returns RATE_LIMITED if it was evicted. t.interrupt is never called
// after untrack returns.
func (b *Budget) untrack(t *transfer) *v1.Error {
	if !b.remove(t) {
		return nil
	}
	return b.overloaded("in-flight data exceeds %d%% of the memory limit; oldest request dropped", inFlightPercent)
}

// remove is like untrack, but only reports whether the transfer was evicted.
func (b *Budget) remove(t *transfer) bool {
	b.mu.Lock()
	b.removeLocked(t)
	evicted := t.evicted
	b.mu.Unlock()
	if evicted != nil {
		<-evicted
	}
	return evicted != nil
}

func (b *Budget) removeLocked(t *transfer) {
	if t.element != nil {
		b.inFlight.Remove(t.element)
		b.inFlightBytes -= t.bytes
		t.element, t.bytes = nil, 0
	}
}
