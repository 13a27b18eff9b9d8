package proposer

import (
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// quantum is the credit, in bytes, that a session receives per round.
const quantum = 4 << 10

type callState uint8

const (
	callWaiting  callState = iota // no command has been proposed
	callProposed                  // some or all commands have been proposed
	callDone                      // the response or error is final
)

// flushPolicy determines when a queued call triggers an entry. Once an entry is triggered, it takes
// queued calls regardless of their policy.
type haste uint8

const (
	atOnce    haste = iota // as soon as the pipeline allows
	unless                 // undecided until Proposer.resolveUndecided checks the table
	inCompany              // at queue.lingerDeadline
)

// call tracks one Submit. Invariant: applied <= proposed <= len(Commands).
type call struct {
	Batch
	size   int // estimated bytes of the commands that are still queued
	haste  haste
	line   *line
	next   *call // next call in sessionQueue
	queued bool  // the call is linked into sessionQueue

	state  callState
	taken  int // commands added to entries
	flying int // in-flight entries that contain part of this call
	landed int // commands that have results
	done   chan struct{}
	answer Response
	err    error
}

func newCall(b Batch) *call {
	c := &call{Batch: b, done: make(chan struct{})}
	renewals, waits := 0, 0
	for _, command := range b.Commands {
		c.size += command.Size()
		switch command := command.(type) { //nolint:gochecksumtype // all other commands are flushed immediately
		case *locktable.RenewSession:
			renewals++
		case *locktable.Acquire:
			if command.WaitLimit >= patientLimit {
				waits++
			}
		}
	}
	switch n := len(b.Commands); {
	case n == 0:
	case renewals == n:
		c.haste = inCompany
	case waits == n && n <= doubtsMax:
		c.haste = unless
	}
	return c
}

// shedsLoad reports whether the call is one with which an operator or the leader ends an overload.
func (c *call) shedsLoad() bool {
	if len(c.Commands) != 1 {
		return false
	}
	switch c.Commands[0].(type) { //nolint:gochecksumtype // an allowlist
	case *locktable.RevokeSession, *locktable.RevokeGrant, *locktable.SetLimits, *locktable.SetMemoryFull:
		return true
	default:
		return false
	}
}

// weight returns the number of queued commands. A read barrier counts as one, so that the queue
// limits also apply to reads.
func (c *call) weight() int { return max(len(c.Commands)-c.taken, 1) }

// complete wakes the caller, unless the call is already done. It requires Proposer.mu.
func (c *call) end(err error) {
	if c.state != callDone {
		c.state, c.err = callDone, err
		close(c.done)
	}
}

// sessionQueue is the FIFO of one session's calls.
type line struct {
	session     locktable.SessionID
	first, last *call
	commands    int // sum of the calls' weights
	bytes       int
	credit      int   // deficit counter: bytes that the session may still dequeue
	turn        bool  // the quantum for the current round has been added
	prev, next  *line // neighbors in round-robin order
}

// queue schedules sessions by deficit round-robin. The session at the head receives a quantum of
// credit, dequeues calls while the credit covers them, and moves to the tail with the remainder.
//
// For example, session A queues calls A1 to A4 of 3 KiB each, and then session B queues B1 of 1
// KiB:
//
//	round  session  credit  dequeues  remainder
//	1      A        4 KiB   A1        1 KiB
//	1      B        4 KiB   B1        discarded, because B is empty
//	2      A        5 KiB   A2        2 KiB
//	3      A        6 KiB   A3, A4    0
//
// Invariants: every sessionQueue in the list is non-empty, and commands, bytes and byPolicy are
// sums over the queued calls. Proposer.mu guards all fields.
type queue struct {
	lines      map[locktable.SessionID]*line // excludes queues with session 0
	head, tail *line                         // round-robin list; head is served next
	commands   int
	bytes      int
	waiting    [inCompany + 1]int // number of calls with each flushPolicy
	due        time.Time          // valid only if byPolicy[linger] > 0
	doubts     []*call            // the lingerIfBlocked calls; at most maxUndecided
}

func (q *queue) empty() bool { return q.head == nil }

// push appends c to its session's queue. The deadline applies only if c's policy is linger.
func (q *queue) push(c *call, due time.Time) {
	l := q.lines[c.Session]
	if l == nil {
		l = &line{session: c.Session}
		if c.Session != 0 {
			q.lines[c.Session] = l
		}
		q.enter(l)
	}
	c.line = l
	if l.last == nil {
		l.first = c
	} else {
		l.last.next = c
	}
	l.last = c
	c.queued = true
	switch {
	case c.haste == inCompany:
		q.expect(due)
	case c.haste == unless && len(q.doubts) == doubtsMax:
		c.haste = atOnce
	case c.haste == unless:
		q.doubts = append(q.doubts, c)
	}
	q.count(c, 1)
}

// updateLingerDeadline keeps the earliest deadline. It must run before the new call is counted in
// byPolicy.
func (q *queue) expect(due time.Time) {
	if q.waiting[inCompany] == 0 || due.Before(q.due) {
		q.due = due
	}
}

// setPolicy resolves an undecided call, unless it has left the queue in the meantime.
func (q *queue) decide(c *call, h haste, due time.Time) {
	if !c.queued {
		return
	}
	q.undoubt(c)
	if h == inCompany {
		q.expect(due)
	}
	q.count(c, -1)
	c.haste = h
	q.count(c, 1)
}

func (q *queue) undoubt(c *call) {
	if c.haste == unless {
		i := slices.Index(q.doubts, c)
		q.doubts = slices.Delete(q.doubts, i, i+1)
	}
}

// account adds c to the totals (sign 1) or subtracts it (sign -1).
func (q *queue) count(c *call, sign int) {
	n, size := sign*c.weight(), sign*c.size
	c.line.commands += n
	c.line.bytes += size
	q.commands += n
	q.bytes += size
	q.waiting[c.haste] += sign
}

// remove dequeues c if it is queued.
func (q *queue) remove(c *call) {
	if !c.queued {
		return
	}
	var before *call
	for at := c.line.first; at != nil; before, at = at, at.next {
		if at == c {
			q.unlink(before, c)
			return
		}
	}
}

// unlink dequeues c, whose predecessor is prev, and deletes the session's queue if it becomes
// empty.
func (q *queue) unlink(before, c *call) {
	l := c.line
	q.count(c, -1)
	q.undoubt(c)
	if before == nil {
		l.first = c.next
	} else {
		before.next = c.next
	}
	if l.last == c {
		l.last = before
	}
	c.next, c.queued = nil, false
	if l.first == nil {
		q.leave(l)
		delete(q.lines, l.session)
	}
}

// appendSession adds sq to the tail of the round-robin list.
func (q *queue) enter(l *line) {
	l.prev, l.next = q.tail, nil
	if q.tail == nil {
		q.head = l
	} else {
		q.tail.next = l
	}
	q.tail = l
}

// removeSession removes sq from the round-robin list.
func (q *queue) leave(l *line) {
	if l.prev == nil {
		q.head = l.next
	} else {
		l.prev.next = l.next
	}
	if l.next == nil {
		q.tail = l.prev
	} else {
		l.next.prev = l.prev
	}
	l.prev, l.next = nil, nil
}

// fill moves calls into e until e is full or the queue is empty. A session whose call does not fit
// stays at the head and keeps its credit. A call is split only if it exceeds an empty entry.
func (q *queue) fill(e *entry) {
	for q.head != nil {
		l := q.head
		if !l.turn {
			l.turn = true
			l.credit += quantum
		}
		for l.first != nil && l.first.size <= l.credit {
			c := l.first
			if !e.fits(c) && len(e.parts) > 0 {
				return
			}
			if q.take(e, c); c.queued {
				return // c was split and e is full
			}
		}
		if l.first != nil {
			l.turn = false
			q.leave(l)
			q.enter(l)
		}
	}
}

// moveToEntry moves as much of c as fits into e. The call must be first in its session's queue.
func (q *queue) take(e *entry, c *call) {
	n, size := e.add(c)
	if c.flying++; c.state == callWaiting {
		c.state = callProposed
	}
	c.line.credit -= size
	if c.taken+n == len(c.Commands) {
		q.unlink(nil, c)
		c.taken += n
		return
	}
	q.count(c, -1)
	c.taken += n
	c.size -= size
	q.count(c, 1)
}

// drain removes every call and passes it to f.
func (q *queue) drain(f func(*call)) {
	for q.head != nil {
		c := q.head.first
		q.unlink(nil, c)
		f(c)
	}
}
