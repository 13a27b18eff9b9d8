package session

import (
	"context"
	"sync"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

type opKind uint8

const (
	opAcquire opKind = iota
	opRelease
	opConvert
	opRenew
	opCancel
)

// op is one operation of a session, from submission to its final outcome:
//
//	newQueue -> batch in flight -> waiting at the server (optional) -> finished
//	               |      ^
//	               v      |
//	              retryQueue
//
// The first group of fields is immutable once the op has an ID. The others are guarded by
// Session.mu, but the caller may read the result without it once the op has finished.
type op struct {
	kind    opKind
	owner   *Owner
	label   string             // for error messages
	claims  []Claim            // opAcquire
	cfg     *Options           // opAcquire, opRenew
	grant   int64              // opRelease, opRenew
	unused  bool               // opRelease: the application never received the grant (HF-11.26)
	convert *v1.ConvertRequest // opConvert
	target  *op                // opCancel
	trace   *Trace             // nil unless the operation is sampled
	sentAt  time.Duration      // opAcquire with Options.Cached: when it was submitted, on Session.clock

	id        uint64
	wait      time.Duration // opAcquire: the wait limit to send; changes only while the op is parked
	waitEnd   time.Duration // when the caller's wait limit expires, in Session.elapsed time; 0 means never
	wake      chan struct{} // capacity 1; receives at most one wake-up per submission
	awaited   bool          // the caller is waiting and has not been woken
	deadline  time.Duration // the caller's timeout, in Session.elapsed time; 0 means none
	warnAt    time.Duration // when warnIfBlockedLocked examines it, in Session.elapsed time; 0 means never
	timedOut  bool          // the caller was woken because deadline passed
	solo      bool          // is sent alone, to find the cause of a rejected batch
	isolated  bool          // is sent without acquires, which could get its batch throttled
	parked    bool          // backing off, and none of its attempts was applied
	uncertain bool          // an attempt failed without a guarantee that it had no effect
	enqueued  bool          // is in newQueue or retryQueue
	inFlight  int           // number of batches that contain it and have had no response
	waiting   bool          // the server responded QUEUED
	reported  bool          // an event brought its outcome, so it was queued even if that response is still in flight
	abandoned bool          // the caller has stopped waiting
	internal  bool          // issued by the session itself, and retried even if its RPC is rejected
	// passesPermit is set on a conversion whose permit passes to a chained downgrade.
	passesPermit bool
	finished     bool
	reusable     bool   // only the caller references it, so it may return to the pool
	queuedAt     uint64 // log index of the QUEUED response
	links        [2]link
	queue        Queue
	lastErr      error // error of the last attempt; nil after a response
	unknownErr   error // error of the first attempt that may have been executed (HF-11.7)
	rejections   int   // number of calls of retryLaterLocked, whose timer references it
	staleCount   int   // number of STALE_REQUEST responses

	hold       *hold      // opAcquire: the result; opConvert, opRenew: the target; opRelease: the hold that it ends, if known
	created    bool       // opAcquire: the hold is new, and was not re-entered
	oldMode    v1.Mode    // opConvert: the mode to roll back to
	viaSIX     bool       // a conversion between S and IX, which first upgrades to SIX
	targetMode v1.Mode    // with viaSIX: the requested mode
	downgrade  *downgrade // with viaSIX: the second step, once it has started
	err        error
}

// link is an operation's node in one opList.
type link struct {
	prev, next *op
}

// Indexes into op.links. An operation can be in both lists at the same time.
const (
	awaitingResponseLinks = iota
	unfinishedLinks
)

// opList is an intrusive doubly linked list of operations, ordered by request ID.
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

// remove unlinks o. It does nothing if o is not in the list.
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

// find returns the operation with the given ID, or nil. It is used only on a list that
// requestIDWindow keeps short.
func (l *opList) find(id uint64) *op {
	for o := l.last; o != nil && o.id >= id; o = o.links[l.links].prev {
		if o.id == id {
			return o
		}
	}
	return nil
}

// elapsed returns the session's age on Go's monotonic clock. Call timeouts use it; lock deadlines
// use s.clock.
func (s *Session) elapsed() time.Duration { return time.Since(s.start) }

// execute submits o and waits for it. It calls no method of ctx in between, so that a panic there
// cannot leave a request without a caller.
func (s *Session) execute(ctx context.Context, o *op, timeout time.Duration) error {
	done := ctx.Done()
	s.lock()
	err := s.submitLocked(o, timeout)
	s.unlock()
	if err != nil {
		return err
	}
	return s.wait(done, o)
}

// submitLocked queues o for sending; the caller must then wait for it. A timeout of 0 means none.
func (s *Session) submitLocked(o *op, timeout time.Duration) error {
	if s.ended != nil {
		return s.ended
	}
	if !s.admitsLocked(o) {
		return errClosed()
	}
	if o.kind == opAcquire && !o.cfg.Background {
		o.warnAt = s.elapsed() + blockedWarningDelay
	}
	if o.kind == opAcquire && o.cfg.WaitLimit > 0 {
		o.waitEnd = s.elapsed() + o.wait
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

// setTimeoutLocked sets the deadline of o. checkDeadlines enforces it, which saves a timer per
// operation.
func (s *Session) setTimeoutLocked(o *op, timeout time.Duration) {
	o.deadline = s.elapsed() + timeout
	if o.deadline < s.nextCheckElapsed {
		s.checkTimer.Reset(0)
	}
}

// timeOutOpsLocked wakes the callers whose deadline has passed. It returns the next deadline, or 0.
func (s *Session) timeOutOpsLocked(now time.Duration) (next time.Duration) {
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

// wait returns nil once the result of o is in o.err. If done is closed or the timeout expires first,
// it abandons o and returns an *Interrupted.
func (s *Session) wait(done <-chan struct{}, o *op) error {
	woken := true
	if done == nil {
		<-o.wake // cheaper than a select
	} else {
		select {
		case <-o.wake:
		case <-done:
			woken = s.stopWaiting(o)
		}
	}
	if woken && !o.timedOut {
		return nil
	}
	return s.abandon(o)
}

// abandon abandons o and returns the error for its caller. It returns nil if o has finished in the
// meantime.
func (s *Session) abandon(o *op) error {
	s.lock()
	defer s.unlock()
	if o.finished {
		return nil
	}
	err := o.interruptedLocked(o.label)
	s.abandonLocked(o)
	return err
}

// interruptedLocked describes o to a caller that stops waiting for it.
func (o *op) interruptedLocked(label string) *Interrupted {
	err := &Interrupted{Label: label, TimedOut: o.timedOut, Last: o.lastErr}
	switch {
	case o.waiting:
		err.Queue = new(o.queue)
	case o.kind != opAcquire: // the session undoes an acquire, so its outcome does not matter
		err.Unknown, err.UnknownErr = o.unknownErr != nil || o.inFlight > 0, o.unknownErr
	}
	return err
}

// awaitSignal reports whether it received from signal before ctx was done.
func awaitSignal(ctx context.Context, signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	case <-ctx.Done():
		return false
	}
}

// stopWaiting withdraws the caller of o and reports whether it had already been woken. Afterwards
// o.wake is empty and stays so.
func (s *Session) stopWaiting(o *op) (woken bool) {
	s.lock()
	woken, o.awaited = !o.awaited, false
	s.unlock()
	if woken {
		<-o.wake
	}
	return woken
}

// abandonLocked cancels an operation whose caller has stopped waiting. If it is granted anyway,
// applyGrantLocked undoes that (HF-7.5).
func (s *Session) abandonLocked(o *op) {
	o.abandoned = true
	switch {
	case o.id == 0 || o.parked: // the server has no trace of it
		s.finishLocked(o, &apierror.Error{Reason: apierror.Cancelled, Message: o.label})
	case o.kind == opAcquire || o.kind == opConvert:
		if o.kind == opConvert && o.downgrades() {
			s.beginDowngradeLocked(o.hold.id) // it may take effect before the cancel does
		}
		s.enqueueLocked(&op{kind: opCancel, owner: o.owner, label: o.label, target: o, trace: o.trace})
		s.flushLocked()
	}
}

// opPool reuses operations and their channels. Each session has its own pool, because a channel must
// not leave the synctest bubble in which it was created.
type opPool struct{ pool sync.Pool }

func (p *opPool) get() *op {
	if o, ok := p.pool.Get().(*op); ok {
		return o
	}
	return &op{}
}

// recycle returns the error of a finished operation, which the caller must not use afterwards.
func (p *opPool) recycle(o *op) error {
	err := o.err
	if o.reusable {
		*o = op{wake: o.wake}
		p.pool.Put(o)
	}
	return err
}

// wakeLocked schedules the caller of o to be woken, at most once.
func (s *Session) wakeLocked(o *op) {
	if o.awaited {
		s.wakeups = append(s.wakeups, o.wake)
		o.awaited = false
	}
}

// markRespondedLocked records that o has had a response, which may advance the ID window.
func (s *Session) markRespondedLocked(o *op) { s.awaitingResponse.remove(o) }

// finishLocked records the final outcome of o and wakes its caller. Later calls do nothing.
func (s *Session) finishLocked(o *op, err error) {
	if o.finished {
		return
	}
	o.finished = true
	if !o.abandoned { // otherwise the caller has already received an error
		o.err, o.reusable = err, !o.enqueued && o.inFlight == 0 && o.rejections == 0
	}
	s.markRespondedLocked(o)
	s.unfinished.remove(o)
	delete(s.throttled, o.id)
	if o.waiting {
		delete(s.waits, o.id)
	}
	if err != nil && (o.waiting || o.kind == opAcquire) && reasonOf(err) == apierror.StaleRequest {
		s.trackStaleLocked(o)
	}
	if o.kind == opRenew && reasonOf(err) == apierror.NotHolder {
		o.hold.notHeldLocked(asError(err).Ended)
	}
	if o.kind == opRelease && o.hold != nil {
		o.hold.endedLocked()
	}
	if o.kind == opCancel && err != nil {
		s.finishLocked(o.target, err) // the target's outcome can no longer be determined
	}
	if o.kind == opConvert && !o.passesPermit {
		o.hold.converting = false
		s.endDowngradeLocked(o)
		o.hold.convertPermit <- struct{}{}
	}
	s.notifyCloseLocked()
	s.wakeLocked(o)
}

// failAllLocked finishes every queued and unfinished operation with err.
func (s *Session) failAllLocked(err error) {
	queue := append(s.retryQueue, s.newQueue...)
	s.retryQueue, s.newQueue = nil, nil
	for _, o := range queue {
		s.finishLocked(o, err)
	}
	for o := s.unfinished.first; o != nil; o = s.unfinished.first {
		s.finishLocked(o, err)
	}
}
