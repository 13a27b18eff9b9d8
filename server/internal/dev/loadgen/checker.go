package loadgen

import (
	"context"
	"fmt"
	"slices"
	"sync"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// handle is a held lock: a *holdfast.Handle, or a fake in tests.
type handle interface {
	Token() int64
	Check() error // returns nil unless the lock has been lost
	Release(context.Context) error
}

// maxExamples is the number of violation messages kept for the report.
const maxExamples = 10

// violationLog collects failed correctness checks. It is safe for concurrent use.
type violationLog struct {
	mu       sync.Mutex
	count    int64
	examples []string
}

func (v *violationLog) add(format string, args ...any) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.count++
	if len(v.examples) < maxExamples {
		v.examples = append(v.examples, fmt.Sprintf(format, args...))
	}
}

// lockChecker verifies mutual exclusion and increasing tokens for one lock that only this run uses.
//
// It needs no clock. A holder calls releasing before it sends its release, so a correct server
// cannot grant the lock again while a valid holder is still recorded here.
type lockChecker struct {
	name       string
	violations *violationLog

	mu     sync.Mutex
	holder handle // nil once the holder has started to release
	token  int64
	grants int64
}

// granted records a new holder.
func (c *lockChecker) granted(h handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	token := h.Token()
	if token <= c.token {
		c.violations.add("%s was granted with token %d after token %d", c.name, token, c.token)
	}
	if c.holder != nil && c.holder.Check() == nil {
		c.violations.add("%s was granted with token %d while token %d is still held", c.name, token, c.holder.Token())
	}
	c.holder, c.token = h, max(c.token, token)
	c.grants++
}

// releasing must be called before h is released.
func (c *lockChecker) releasing(h handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.holder != h && c.holder != nil && h.Check() == nil {
		c.violations.add("%s: token %d is about to be released while token %d holds it", c.name, h.Token(), c.holder.Token())
	}
	if c.holder == h {
		c.holder = nil
	}
}

// waiter identifies a queued request.
type waiter struct{ session, request uint64 }

// fifoChecker verifies one lock against the server's events, which arrive in log order. Requests
// must be GRANTED in the order in which they were QUEUED, and each grant must end before the next.
type fifoChecker struct {
	name       string
	violations *violationLog
	complete   bool // no events were missed, so queue and grant are exact

	queue  []waiter
	grant  int64 // ID of the current grant; 0 if the lock is free
	token  int64
	grants int64
}

func (c *fifoChecker) observe(e holdfast.LockEvent) {
	w := waiter{e.SessionID, e.RequestID}
	switch e.Kind {
	case holdfast.EventQueued:
		c.queue = append(c.queue, w)
	case holdfast.EventGranted:
		c.granted(e)
		c.dequeue(w, true)
	case holdfast.EventReleased, holdfast.EventExpired:
		c.ended(e.GrantID)
	case holdfast.EventCancelled, holdfast.EventDeadlock:
		c.dequeue(w, false)
	case holdfast.EventRevoked: // applies to either a grant or a waiter
		if e.GrantID != 0 {
			c.ended(e.GrantID)
		} else {
			c.dequeue(w, false)
		}
	}
}

func (c *fifoChecker) granted(e holdfast.LockEvent) {
	c.grants++
	if e.Token <= c.token {
		c.violations.add("%s: token %d was issued after token %d", c.name, e.Token, c.token)
	}
	if c.grant != 0 {
		c.violations.add("%s: grant %d was issued while grant %d holds it", c.name, e.GrantID, c.grant)
	}
	c.grant, c.token = e.GrantID, max(c.token, e.Token)
}

func (c *fifoChecker) ended(grant int64) {
	if grant != c.grant && (c.complete || c.grant != 0) {
		c.violations.add("%s: grant %d ended while grant %d holds it", c.name, grant, c.grant)
	}
	c.grant = 0
}

// handleGap discards the state that missed events may have invalidated.
func (c *fifoChecker) handleGap() { c.queue, c.grant, c.complete = nil, 0, false }

// dequeue removes a request from the queue. A granted request must be at the head or, if it never
// queued, must find the queue empty.
func (c *fifoChecker) dequeue(w waiter, granted bool) {
	i := slices.Index(c.queue, w)
	switch {
	case i == 0:
		c.queue = c.queue[1:]
	case i > 0:
		if granted {
			c.violations.add("%s was granted to request %d of session %d ahead of %d earlier waiters",
				c.name, w.request, w.session, i)
		}
		c.queue = slices.Delete(c.queue, i, i+1)
	case granted && len(c.queue) > 0 && c.complete:
		c.violations.add("%s was granted to request %d of session %d, bypassing a queue of %d",
			c.name, w.request, w.session, len(c.queue))
	}
}
