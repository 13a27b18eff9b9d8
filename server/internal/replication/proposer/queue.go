package proposer

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// quantum is the credit, in bytes, that a session receives per round.
const quantum = 4 << 10

type callState uint8

const (
	callQueued   callState = iota // no command has been proposed
	callProposed                  // some or all commands have been proposed
	callDone                      // the response or error is final
)

// flushPolicy determines when a queued call triggers an entry. Once an entry is triggered, it takes
// queued calls regardless of their policy.
type flushPolicy uint8

const (
	immediate       flushPolicy = iota // as soon as the pipeline allows
	lingerIfBlocked                    // undecided until Proposer.resolveUndecided checks the table
	linger                             // at queue.lingerDeadline
)

// call tracks one Submit. Invariant: applied <= proposed <= len(Commands).
type call struct {
	Batch
	key          queueKey
	size         int // estimated bytes of the commands that are still queued
	policy       flushPolicy
	shedsLoad    bool // may exceed the node-wide queue limits; see Proposer.admit
	sessionQueue *sessionQueue
	next         *call // next call in sessionQueue
	queued       bool  // the call is linked into sessionQueue

	state       callState
	proposed    int       // commands added to entries
	inFlight    int       // in-flight entries that contain part of this call
	applied     int       // commands that have results
	throttledAt time.Time // when the lock table first throttled one of its commands
	done        chan struct{}
	response    Response
	err         error
}

// newCall returns a call for b. It may linger only if all its commands have the same flush policy.
func newCall(b Batch) *call {
	c := &call{Batch: b, key: queueKey{session: b.Session}, policy: immediate, done: make(chan struct{})}
	for i, command := range b.Commands {
		c.size += command.Size()
		policy, shedsLoad := classify(command)
		if i == 0 {
			c.key.principal, _ = command.Sender()
			c.policy, c.shedsLoad = policy, shedsLoad && len(b.Commands) == 1
		} else if policy != c.policy {
			c.policy = immediate
		}
	}
	if c.policy == lingerIfBlocked && len(b.Commands) > maxUndecided {
		c.policy = immediate
	}
	return c
}

// classify returns a command's flush policy, and whether operators or the leader use the command to
// end an overload.
func classify(command lockcmd.Command) (policy flushPolicy, shedsLoad bool) {
	switch c := command.(type) {
	case *lockcmd.RenewSession:
		return linger, false
	case *lockcmd.Acquire:
		if c.WaitLimit >= minLingerWaitLimit {
			return lingerIfBlocked, false
		}
		return immediate, false
	case *lockcmd.RecordAction, *lockcmd.RevokeSession, *lockcmd.RevokeGrant, *lockcmd.SetLimits, *lockcmd.SetMemoryFull,
		*lockcmd.SetCapacity, *lockcmd.SetPolicy, *lockcmd.RevokeToken:
		return immediate, true
	case *lockcmd.EnableSharding, *lockcmd.AttachDirectory, *lockcmd.SetPlacement, *lockcmd.Reconcile,
		*lockcmd.UpdateDirectory, *lockcmd.SyncTokens, *lockcmd.ImportTombstones:
		return immediate, true // a move is a remedy for an overloaded cluster
	case *lockcmd.RequestRelease, *lockcmd.ClearTombstone, *lockcmd.Freeze, *lockcmd.Thaw,
		*lockcmd.OpenSession, *lockcmd.CloseSession, *lockcmd.Release, *lockcmd.Convert, *lockcmd.CreateToken,
		*lockcmd.Renew, *lockcmd.Cancel, *lockcmd.Bootstrap, *lockcmd.SetSemantics, *lockcmd.Recover,
		*lockcmd.BeginTerm, *lockcmd.EndGrace:
		return immediate, false
	}
	panic(fmt.Sprintf("proposer: unclassified command %T", command))
}

// weight returns the number of queued commands. A read barrier counts as one, so that the queue
// limits also apply to reads.
func (c *call) weight() int { return max(len(c.Commands)-c.proposed, 1) }

// complete wakes the caller, unless the call is already done. It requires Proposer.mu.
func (c *call) complete(err error) {
	if c.state != callDone {
		c.state, c.err = callDone, err
		close(c.done)
	}
}

// queueKey identifies a session's queue. It includes the sender, because only Apply checks who owns
// a session, and another principal must not be able to fill its queue (HF-15.2).
type queueKey struct {
	session   lockcmd.SessionID
	principal string
}

// sessionQueue is the FIFO of one session's calls.
type sessionQueue struct {
	key         queueKey
	first, last *call
	commands    int // sum of the calls' weights
	bytes       int
	credit      int           // deficit counter: bytes that the session may still dequeue
	credited    bool          // the quantum for the current round has been added
	prev, next  *sessionQueue // neighbors in round-robin order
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
	sessions       map[queueKey]*sessionQueue // excludes queues with session 0
	head, tail     *sessionQueue              // round-robin list; head is served next
	commands       int
	bytes          int
	byPolicy       [linger + 1]int // number of calls with each flushPolicy
	lingerDeadline time.Time       // valid only if byPolicy[linger] > 0
	undecided      []*call         // the lingerIfBlocked calls; at most maxUndecided
}

func (q *queue) empty() bool { return q.head == nil }

// push appends c to its session's queue. The deadline applies only if c's policy is linger.
func (q *queue) push(c *call, deadline time.Time) {
	sq := q.sessions[c.key]
	if sq == nil {
		sq = &sessionQueue{key: c.key}
		if c.Session != 0 {
			q.sessions[c.key] = sq
		}
		q.appendSession(sq)
	}
	c.sessionQueue = sq
	if sq.last == nil {
		sq.first = c
	} else {
		sq.last.next = c
	}
	sq.last = c
	c.queued = true
	switch {
	case c.policy == linger:
		q.updateLingerDeadline(deadline)
	case c.policy == lingerIfBlocked && len(q.undecided) == maxUndecided:
		c.policy = immediate
	case c.policy == lingerIfBlocked:
		q.undecided = append(q.undecided, c)
	}
	q.account(c, 1)
}

// updateLingerDeadline keeps the earliest deadline. It must run before the new call is counted in
// byPolicy.
func (q *queue) updateLingerDeadline(deadline time.Time) {
	if q.byPolicy[linger] == 0 || deadline.Before(q.lingerDeadline) {
		q.lingerDeadline = deadline
	}
}

// setPolicy resolves an undecided call, unless it has left the queue in the meantime.
func (q *queue) setPolicy(c *call, policy flushPolicy, deadline time.Time) {
	if !c.queued {
		return
	}
	q.removeUndecided(c)
	if policy == linger {
		q.updateLingerDeadline(deadline)
	}
	q.account(c, -1)
	c.policy = policy
	q.account(c, 1)
}

func (q *queue) removeUndecided(c *call) {
	if c.policy == lingerIfBlocked {
		i := slices.Index(q.undecided, c)
		q.undecided = slices.Delete(q.undecided, i, i+1)
	}
}

// account adds c to the totals (sign 1) or subtracts it (sign -1).
func (q *queue) account(c *call, sign int) {
	n, size := sign*c.weight(), sign*c.size
	c.sessionQueue.commands += n
	c.sessionQueue.bytes += size
	q.commands += n
	q.bytes += size
	q.byPolicy[c.policy] += sign
}

// remove dequeues c if it is queued.
func (q *queue) remove(c *call) {
	if !c.queued {
		return
	}
	var prev *call
	for cur := c.sessionQueue.first; cur != nil; prev, cur = cur, cur.next {
		if cur == c {
			q.unlink(prev, c)
			return
		}
	}
}

// unlink dequeues c, whose predecessor is prev, and deletes the session's queue if it becomes
// empty.
func (q *queue) unlink(prev, c *call) {
	sq := c.sessionQueue
	q.account(c, -1)
	q.removeUndecided(c)
	if prev == nil {
		sq.first = c.next
	} else {
		prev.next = c.next
	}
	if sq.last == c {
		sq.last = prev
	}
	c.next, c.queued = nil, false
	if sq.first == nil {
		q.removeSession(sq)
		delete(q.sessions, sq.key)
	}
}

// appendSession adds sq to the tail of the round-robin list.
func (q *queue) appendSession(sq *sessionQueue) {
	sq.prev, sq.next = q.tail, nil
	if q.tail == nil {
		q.head = sq
	} else {
		q.tail.next = sq
	}
	q.tail = sq
}

// removeSession removes sq from the round-robin list.
func (q *queue) removeSession(sq *sessionQueue) {
	if sq.prev == nil {
		q.head = sq.next
	} else {
		sq.prev.next = sq.next
	}
	if sq.next == nil {
		q.tail = sq.prev
	} else {
		sq.next.prev = sq.prev
	}
	sq.prev, sq.next = nil, nil
}

// fill moves calls into e until e is full or the queue is empty. A session whose call does not fit
// stays at the head and keeps its credit. A call is split only if it exceeds an empty entry.
func (q *queue) fill(e *entry) {
	for q.head != nil {
		sq := q.head
		if !sq.credited {
			sq.credited = true
			sq.credit += quantum
		}
		for sq.first != nil && sq.first.size <= sq.credit {
			c := sq.first
			if !e.fits(c) && len(e.parts) > 0 {
				return
			}
			q.moveToEntry(e, c)
			if c.queued {
				return // c was split and e is full
			}
		}
		if sq.first != nil {
			sq.credited = false
			q.removeSession(sq)
			q.appendSession(sq)
		}
	}
}

// moveToEntry moves as much of c as fits into e. The call must be first in its session's queue.
func (q *queue) moveToEntry(e *entry, c *call) {
	n, size := e.add(c)
	c.inFlight++
	if c.state == callQueued {
		c.state = callProposed
	}
	c.sessionQueue.credit -= size
	if c.proposed+n == len(c.Commands) {
		q.unlink(nil, c)
		c.proposed += n
		return
	}
	q.account(c, -1)
	c.proposed += n
	c.size -= size
	q.account(c, 1)
}

// drain removes every call and passes it to f.
func (q *queue) drain(f func(*call)) {
	for q.head != nil {
		c := q.head.first
		q.unlink(nil, c)
		f(c)
	}
}
