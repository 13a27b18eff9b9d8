package rpc

import (
	"cmp"
	"container/list"
	"math"
	"sync"
	"sync/atomic"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// What a connection and a call take, with their goroutines and buffers.
const (
	connectionBytes = 36 << 10 // of HTTP/2; one of HTTP/1.1 has half
	callBytes       = 24 << 10
)

// Shares of the memory of a node, in percent. Connections count together with the calls that stay, and have more: where
// streams have taken all they may, there is room to come and ask for a lock.
const (
	stayingPercent    = 50
	connectionPercent = 60
	underWayPercent   = 10
	burstPercent      = 20
)

// Budget bounds the memory that a node spends on its callers (HF-10.6, ADR 27).
//
// Connections, streams and waits stay for long, and one too many is refused. Requests and answers are under way for a moment,
// unless their caller is slow or there are too many; then the one that has been so for longest is given up, which is
// hardly ever that of a caller who behaves.
type Budget struct {
	// CloseIdle, if set before any call comes, closes a connection that nobody uses, and tells whether there was one.
	CloseIdle func() bool

	percent int64 // one percent of the memory, in bytes
	staying atomic.Int64
	shed    atomic.Uint64

	mu       sync.Mutex
	underWay list.List // of *transfer, the oldest first
	bytes    int64     // of all these
}

// NewBudget gives the budget of a node that may have so many bytes; 0 means any number.
func NewBudget(memory int64) *Budget { return &Budget{percent: cmp.Or(memory, math.MaxInt64) / 100} }

// Connections is called with +1 for each connection of a client, and with -1 when it has ended. It tells whether there is room for all.
func (b *Budget) Connections(delta int64) bool {
	return b.staying.Add(delta*connectionBytes) <= connectionPercent*b.percent
}

// CallsOfAConnection is how many a connection of HTTP/2 may have. They can all begin at once, before any is refused.
func (b *Budget) CallsOfAConnection() int {
	return int(min(max(burstPercent*b.percent/callBytes, streamsMax/10), streamsMax))
}

// Shed tells how many calls were refused or given up for lack of memory or time.
func (b *Budget) Shed() uint64 { return b.shed.Load() }

// stay lets in a stream or a wait, if need be in the place of idle connections, or tells why not. Who was let in has to leave.
// One connection for each would not do: those that renew sessions come back, and streams would get their room as well.
func (b *Budget) stay(bytes int64) *v1.Error {
	for b.staying.Add(bytes); b.staying.Load() > stayingPercent*b.percent; {
		if b.CloseIdle == nil || !b.CloseIdle() {
			b.leave(bytes)
			return b.refuse("the node has as many connections, streams and waits as half of its memory holds")
		}
	}
	return nil
}

func (b *Budget) leave(bytes int64) { b.staying.Add(-bytes) }

func (b *Budget) refuse(why string) *v1.Error {
	b.shed.Add(1)
	return fail(v1.ErrorReason_ERROR_REASON_RATE_LIMITED, why)
}

// transfer is a request or an answer that is under way.
type transfer struct {
	of interface{ interrupt() } // makes its goroutine come back from whatever that waits for

	// Under the lock of the budget:
	place   *list.Element // nil: not under way
	bytes   int64
	givenUp chan struct{} // closed when it has been interrupted; nil if it goes on
}

// hold begins a transfer, or notes that it has grown, and gives up older ones for it. It tells whether this one goes on.
// Either way it is to be released.
func (b *Budget) hold(t *transfer, bytes int) bool {
	b.mu.Lock()
	if t.givenUp != nil {
		b.mu.Unlock()
		return false
	}
	if t.place == nil {
		t.place = b.underWay.PushBack(t)
	}
	b.bytes += callBytes + int64(bytes) - t.bytes
	t.bytes = callBytes + int64(bytes)
	var oldest []*transfer
	for b.bytes > underWayPercent*b.percent && b.underWay.Len() > 1 { // one alone may be of any size
		old := b.underWay.Front().Value.(*transfer)
		b.remove(old)
		old.givenUp = make(chan struct{})
		oldest = append(oldest, old)
	}
	goesOn := t.givenUp == nil
	b.mu.Unlock()
	for _, old := range oldest {
		old.of.interrupt()
		close(old.givenUp)
	}
	return goesOn
}

// release ends a transfer, and gives the error for its caller if it was given up. Nobody interrupts it afterwards.
func (b *Budget) release(t *transfer) *v1.Error {
	b.mu.Lock()
	b.remove(t)
	givenUp := t.givenUp
	b.mu.Unlock()
	if givenUp == nil {
		return nil
	}
	<-givenUp
	return b.refuse("more requests and answers are under way than a tenth of the node's memory holds, and this was the oldest")
}

func (b *Budget) remove(t *transfer) {
	if t.place != nil {
		b.underWay.Remove(t.place)
		b.bytes -= t.bytes
		t.place, t.bytes = nil, 0
	}
}
