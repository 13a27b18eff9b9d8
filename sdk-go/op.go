package holdfast

import (
	"context"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

type opKind uint8

const (
	opAcquire opKind = iota
	opRelease
	opConvert
	opRenew
	opCancel
)

// op is one operation on its way. What it asks for is not changed after it has an id. Everything from
// id on is guarded by the session's mutex, and may be read by its caller after the wake-up. Once nobody
// else has it the caller gives it back, to be used again.
type op struct {
	kind    opKind
	owner   *owner
	label   string             // names it in messages
	claims  []Claim            // of an acquire
	cfg     *acquireConfig     // of an acquire
	wait    time.Duration      // of an acquire: its wait limit
	grant   int64              // of a release or renewal
	convert *v1.ConvertRequest // of a conversion
	target  *op                // of a cancel

	id        uint64
	wake      chan struct{} // its caller waits here
	awaited   bool          // and has not been woken yet
	deadline  time.Duration // when its caller's patience ends; 0 means never
	timedOut  bool          // the caller's patience has ended
	solo      bool          // goes in a batch of its own, to find out whose fault a refusal is
	enqueued  bool          // is in the queue
	inFlight  int           // batches that have it and were not answered
	waiting   bool          // was answered QUEUED
	abandoned bool          // its caller has gone
	internal  bool          // nobody but the session itself has asked for it, and it has to be done
	// passesPermit is set on a conversion that a lowering follows: the lowering takes the hold's token to convert.
	passesPermit  bool
	finished      bool
	reusable      bool   // nobody but its caller has it any more
	queuedAt      uint64 // index of the answer QUEUED
	links         [2]link
	position      uint32 // as last heard
	blockersTotal uint32
	blockers      []*v1.Blocker
	lastErr       error // of the last attempt to send it
	rejections    int   // how often it was refused alone, with all of its call
	staleCount    int   // how often it was answered STALE_REQUEST

	hold       *hold      // where a grant goes; of the handle that is converted or renewed
	oldMode    Mode       // of a conversion: the mode to go back to
	viaSIX     bool       // a conversion between S and IX, which first raises the mode to SIX
	targetMode Mode       // with viaSIX: the requested mode
	downgrade  *downgrade // with viaSIX: the second step, once it has started
	err        error
}

// link is the place of an operation in one list.
type link struct {
	prev, next *op
}

// The lists that an operation can be in at the same time.
const (
	awaitingResponseLinks = iota
	unfinishedLinks
)

// opList is a list of operations in order of their ids, with its links in the operations.
type opList struct {
	links       int
	first, last *op
	len         int
}

func (l *opList) append(o *op) {
	o.links[l.links] = link{prev: l.last}
	if l.last == nil {
		l.first = o
	} else {
		l.last.links[l.links].next = o
	}
	l.last = o
	l.len++
}

// remove takes an operation out, if it is in.
func (l *opList) remove(o *op) {
	links := o.links[l.links]
	if links.prev == nil && l.first != o {
		return
	}
	if links.prev == nil {
		l.first = links.next
	} else {
		links.prev.links[l.links].next = links.next
	}
	if links.next == nil {
		l.last = links.prev
	} else {
		links.next.links[l.links].prev = links.prev
	}
	o.links[l.links] = link{}
	l.len--
}

func (l *opList) next(o *op) *op { return o.links[l.links].next }

// find looks for an id. The lists it is asked of are short: see windowIDs.
func (l *opList) find(id uint64) *op {
	for o := l.last; o != nil && o.id >= id; o = o.links[l.links].prev {
		if o.id == id {
			return o
		}
	}
	return nil
}

// elapsed is the time by which patience is measured.
func (s *session) elapsed() time.Duration { return time.Since(s.start) }

// submit puts an operation on its way, whose outcome is then waited for. A patience of 0 has no end.
func (s *session) submit(o *op, timeout time.Duration) error {
	s.lock()
	defer s.unlock()
	return s.submitLocked(o, timeout)
}

func (s *session) submitLocked(o *op, timeout time.Duration) error {
	if s.ended != nil {
		return s.ended
	}
	if o.wake == nil {
		o.wake = make(chan struct{}, 1)
	}
	o.awaited = true
	if timeout > 0 {
		s.setTimeoutLocked(o, timeout)
	}
	s.enqueueLocked(o)
	s.flushLocked()
	return nil
}

// setTimeoutLocked has the caller woken when its patience ends.
func (s *session) setTimeoutLocked(o *op, timeout time.Duration) {
	o.deadline = s.elapsed() + timeout
	if o.deadline < s.nextCheckElapsed {
		s.checkTimer.Reset(0)
	}
}

// timeOutOpsLocked wakes the callers whose patience has ended, and says when the next one's does.
func (s *session) timeOutOpsLocked(now time.Duration) (next time.Duration) {
	visit := func(o *op) {
		switch {
		case o.deadline == 0 || !o.awaited:
		case o.deadline <= now:
			o.timedOut = true
			s.wakeLocked(o)
		case next == 0 || o.deadline < next:
			next = o.deadline
		}
	}
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		visit(o)
	}
	for _, o := range s.newQueue {
		visit(o)
	}
	return next
}

// wait waits for the outcome of an operation. If ctx ends first, or patience runs out, it is
// abandoned: the wait is cancelled, and a grant that came first is given back (HF-7.5).
func (s *session) wait(ctx context.Context, o *op) error {
	woken := true
	if ctx.Done() == nil {
		<-o.wake // costs less than a select
	} else {
		woken = awaitSignal(ctx, o.wake) || s.stopWaiting(o)
	}
	if woken && !o.timedOut {
		return nil
	}
	return s.abandon(ctx, o)
}

// abandon abandons an operation, unless its outcome has come meanwhile.
func (s *session) abandon(ctx context.Context, o *op) error {
	s.lock()
	defer s.unlock()
	if o.finished {
		return nil
	}
	var err error
	if ctx.Err() != nil {
		err = contextError(ctx, o.label, o.lastErr)
	} else {
		err = &Error{Reason: ReasonUnavailable, Message: o.label + ": no answer in time",
			cause: o.lastErr}
	}
	if e := asError(err); e != nil && e.Reason == ReasonCancelled && o.waiting {
		o.describeBlockers(e)
	}
	s.abandonLocked(o)
	return err
}

// awaitSignal waits for a wake-up, and says whether it came before the end of ctx.
func awaitSignal(ctx context.Context, signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	case <-ctx.Done():
		return false
	}
}

// stopWaiting stops waiting for the wake-up, and says whether it came at the last moment. After it nobody
// sends on the gate any more.
func (s *session) stopWaiting(o *op) (woken bool) {
	s.lock()
	woken, o.awaited = !o.awaited, false
	s.unlock()
	if woken {
		<-o.wake
	}
	return woken
}

// abandonLocked cancels an operation whose caller has gone.
func (s *session) abandonLocked(o *op) {
	o.abandoned = true
	switch {
	case o.id == 0: // it was never sent
		s.finishLocked(o, &Error{Reason: ReasonCancelled, Message: o.label})
	case o.kind == opAcquire || o.kind == opConvert:
		if o.kind == opConvert && o.downgrades() {
			s.beginDowngradeLocked(o.hold.id) // it will be known soon whether it did
		}
		s.enqueueLocked(&op{kind: opCancel, owner: o.owner, label: o.label, target: o})
		s.flushLocked()
	}
}

// size is what an operation takes up in a batch at most.
func (o *op) size() int {
	const fixedBytes = 256 // everything of bounded length
	switch o.kind {
	case opAcquire:
		size := fixedBytes + len(o.cfg.metadata) + parentBytes*len(o.cfg.parents)
		for _, c := range o.claims {
			size += claimOverheadBytes + len(c.Name)
		}
		return size
	case opConvert:
		return fixedBytes + len(o.convert.GetName()) + parentBytes*len(o.convert.GetParents())
	}
	return 64
}

// claimOverheadBytes is what a claim takes up besides its name.
const claimOverheadBytes = 16

// parentBytes is the maximum encoded size of one parent.
const parentBytes = 25
