package cache

import (
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// maxLocalWait bounds how long remote requests can pass a local waiter (HF-32.12).
const maxLocalWait = time.Second

// action is what an acquire does next.
type action uint8

const (
	sendOrdinary action = iota
	sendCached          // the caller has made the key busy, and must call Cache.request
	hit                 // its reference is bound
)

// turn is the decision about one acquire.
type turn struct {
	action action
	grant  *Grant // for hit
}

// waiter is an acquire in a local queue. Waiters are pooled, so that passing a grant on allocates nothing.
type waiter struct {
	ref        *session.Reference
	prev, next *waiter
	queued     bool
	turn       chan turn // capacity 1; receives one turn when another goroutine dequeues the waiter
	timer      *time.Timer
}

func newWaiter() any {
	w := &waiter{turn: make(chan turn, 1), timer: time.NewTimer(maxLocalWait)}
	w.timer.Stop()
	return w
}

// queue is an intrusive first-in, first-out list. Cache.mu guards it and the links of its waiters.
type queue struct{ first, last *waiter }

func (q *queue) push(w *waiter) {
	w.prev, w.queued = q.last, true
	if q.last == nil {
		q.first = w
	} else {
		q.last.next = w
	}
	q.last = w
}

func (q *queue) remove(w *waiter) {
	if w.prev == nil {
		q.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		q.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	w.prev, w.next, w.queued = nil, nil, false
}

// wakeFirst dequeues the first waiter, which must exist.
func (q *queue) wakeFirst(t turn) {
	w := q.first
	q.remove(w)
	w.turn <- t
}

// flush sends all waiters to the server as ordinary acquires.
func (q *queue) flush() {
	for q.first != nil {
		q.wakeFirst(turn{action: sendOrdinary})
	}
}

// await blocks until w has its turn, or has waited for limit. It returns false if done is closed first.
func (c *Cache) await(q *queue, w *waiter, done <-chan struct{}, limit time.Duration) (t turn, ok bool) {
	w.timer.Reset(limit)
	defer func() {
		w.timer.Stop()
		w.ref = nil
		c.waiters.Put(w)
	}()
	select {
	case t := <-w.turn:
		return t, true
	case <-w.timer.C:
		ok = true
	case <-done:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !w.queued {
		return <-w.turn, true
	}
	q.remove(w)
	return turn{action: sendOrdinary}, ok
}
