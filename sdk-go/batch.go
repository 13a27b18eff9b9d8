package holdfast

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	minSecondBatchOps = 32 // operations that a second batch is worth its call for
	minSlowBatchDelay = time.Millisecond
	requestIDWindow   = 512 // no id so far above the oldest one without an answer (HF-7.2)
	maxBatchOps       = 1024
	maxBatchBytes     = 200 << 10 // below the 256 KiB that the server takes
)

// batcher collects operations and sends what has come together. While nothing is in flight an operation
// goes at once. A second batch goes beside the first if there is enough for it or the first is late;
// otherwise what comes meanwhile goes when the first comes back (HF-11.6).
type batcher struct {
	retryQueue       []*op // what was sent before, and cancels: these go first
	newQueue         []*op // what has no id yet
	senders          int
	collecting       bool // a sender is about to take what is there
	backingOff       bool // until the timer of a failed batch fires
	failures         int
	lastSentAt       time.Duration // when the last batch was sent
	slowTimer        *time.Timer   // looks whether it is late
	slowTimerSet     bool
	lastID           uint64
	waits            map[uint64]*op // those answered QUEUED and nothing else yet
	staleOps         map[uint64]*op // by the service; an event may still tell their outcome
	sweeping         bool           // somebody looks for strays
	awaitingResponse opList
	unfinished       opList
	wakeups          []chan struct{} // those to wake when the mutex is unlocked
}

func (b *batcher) init() {
	b.waits, b.staleOps = make(map[uint64]*op), make(map[uint64]*op)
	b.awaitingResponse.links, b.unfinished.links = awaitingResponseLinks, unfinishedLinks
}

// byID is the operation of an id that has no final answer yet.
func (b *batcher) byID(id uint64) *op {
	if o := b.waits[id]; o != nil {
		return o
	}
	return b.awaitingResponse.find(id)
}

// lock and unlock guard everything of the session. Those who are to be woken are woken after the
// mutex is free, or they would wait for it.
func (s *session) lock() { s.mu.Lock() }

func (s *session) unlock() {
	wakeups := s.wakeups
	s.wakeups = nil
	s.mu.Unlock()
	for _, wake := range wakeups {
		wake <- struct{}{}
	}
}

// wakeLocked wakes the caller of an operation, once.
func (s *session) wakeLocked(o *op) {
	if o.awaited {
		s.wakeups = append(s.wakeups, o.wake)
		o.awaited = false
	}
}

// opPool has operations that nobody has any more, with their gates. It is the client's own, since a
// channel must not leave the synctest bubble it was made in.
type opPool struct{ pool sync.Pool }

func (p *opPool) get() *op {
	if o, ok := p.pool.Get().(*op); ok {
		return o
	}
	return &op{}
}

// recycle takes an operation back for its outcome, which is known. Its memory is used again if nobody else has it.
func (p *opPool) recycle(o *op) (*hold, error) {
	hold, err := o.hold, o.err
	if o.reusable {
		*o = op{wake: o.wake}
		p.pool.Put(o)
	}
	return hold, err
}

func (s *session) enqueueLocked(o *op) {
	switch {
	case o.enqueued || o.finished:
		return
	case o.id == 0 && o.kind != opCancel:
		s.newQueue = append(s.newQueue, o)
	default:
		s.retryQueue = append(s.retryQueue, o)
	}
	o.enqueued = true
}

// flushLocked starts a sender if there is something to send and room for it. One at a time begins: it
// takes all there is, and if that is too much it starts the other one.
func (s *session) flushLocked() {
	queued := len(s.retryQueue) + len(s.newQueue)
	switch {
	case queued == 0, s.senders == transport.MaxBatchesInFlight, s.collecting, s.backingOff, s.ended != nil:
	case len(s.retryQueue) == 0 && !s.windowOpenLocked():
	case s.senders > 0 && queued < minSecondBatchOps:
		s.setSlowTimerLocked()
	default:
		s.startSenderLocked()
	}
}

func (s *session) startSenderLocked() {
	s.senders++
	s.collecting = true
	s.c.wg.Go(s.sendLoop)
}

// setSlowTimerLocked sees to it that what is too little for a batch of its own goes all the same if the batch
// in flight is late.
func (s *session) setSlowTimerLocked() {
	switch {
	case s.slowTimerSet:
		return
	case s.slowTimer == nil:
		s.slowTimer = time.AfterFunc(s.untilSlowLocked(), s.onSlowBatch)
	default:
		s.slowTimer.Reset(s.untilSlowLocked())
	}
	s.slowTimerSet = true
}

// onSlowBatch starts the second sender if the first one's batch is late and something waits.
func (s *session) onSlowBatch() {
	s.lock()
	defer s.unlock()
	s.slowTimerSet = false
	if s.senders != 1 || len(s.retryQueue)+len(s.newQueue) == 0 || s.collecting || s.backingOff || s.ended != nil {
		return
	}
	if s.untilSlowLocked() > 0 {
		s.setSlowTimerLocked()
		return
	}
	s.startSenderLocked()
}

// untilSlowLocked is how long until the batch that was sent last has been away for twice the usual time.
func (s *session) untilSlowLocked() time.Duration {
	return s.lastSentAt + max(minSlowBatchDelay, 2*s.rtt) - s.elapsed()
}

// sendLoop sends batches as long as there is something to send. Before the next one it lets those speak who
// are ready to: the callers whom the last one has woken, or others who began together with its own. It
// goes on beside another batch only with enough for one.
func (s *session) sendLoop() {
	b := new(batch)
	for first := true; ; first = false {
		runtime.Gosched()
		s.lock()
		s.collecting = false
		if s.senders == 1 {
			clear(s.earlyLosses) // no answer is under way
		}
		switch {
		case s.backingOff, s.ended != nil:
		case first, s.senders == 1, len(s.retryQueue)+len(s.newQueue) >= minSecondBatchOps:
			s.fillBatchLocked(b)
		}
		if len(b.ops) == 0 {
			s.senders--
			s.flushLocked()
			s.unlock()
			return
		}
		s.lastSentAt = s.elapsed()
		s.flushLocked()
		s.unlock()
		s.send(b)
		b.reset()
	}
}

// fillBatchLocked takes the next batch and gives ids to those that have none.
func (s *session) fillBatchLocked(b *batch) {
	s.retryQueue = b.fill(s.retryQueue, func(*op) bool { return true })
	s.newQueue = b.fill(s.newQueue, s.assignIDLocked)
	b.session, b.acked = s.id, s.ackedLocked()
}

// batch is a batch that is being filled, and then sent.
type batch struct {
	session, acked uint64

	ops   []*op
	bytes int
	full  bool
}

// reset empties the batch for the next one.
func (b *batch) reset() {
	clear(b.ops)
	*b = batch{ops: b.ops[:0]}
}

// fill takes operations from the front of a queue until the batch is full or one may not go yet, and
// returns the rest.
func (b *batch) fill(queue []*op, admit func(*op) bool) []*op {
	b.ops = slices.Grow(b.ops, min(len(queue), maxBatchOps))
	taken := 0
	for _, o := range queue {
		if !o.finished {
			size := o.size()
			if b.full || len(b.ops) == maxBatchOps || len(b.ops) > 0 &&
				(o.solo || b.bytes+size > maxBatchBytes) || !admit(o) {
				break
			}
			o.inFlight++
			b.ops = append(b.ops, o)
			b.bytes += size
			b.full = o.solo
		}
		o.enqueued = false
		taken++
	}
	rest := queue[:copy(queue, queue[taken:])]
	clear(queue[len(rest):])
	return rest
}

// assignIDLocked gives the operation its request id, if the window allows another one.
func (s *session) assignIDLocked(o *op) bool {
	if !s.windowOpenLocked() {
		return false
	}
	s.lastID++
	o.id = s.lastID
	s.awaitingResponse.append(o)
	s.unfinished.append(o)
	return true
}

func (s *session) windowOpenLocked() bool {
	oldest := s.awaitingResponse.first
	return oldest == nil || s.lastID+1 < oldest.id+requestIDWindow
}

// ackedLocked is the id up to which every request has its final answer.
func (s *session) ackedLocked() uint64 {
	if oldest := s.unfinished.first; oldest != nil {
		return oldest.id - 1
	}
	return s.lastID
}

// send makes one attempt at a batch. What it does not settle goes back to the queue, with the same
// ids.
func (s *session) send(b *batch) {
	ops, req := b.ops, b.toProto()
	opts := transport.CallOptions{Pool: transport.BatchPool, Timeout: transport.AttemptTimeout}
	for _, o := range ops {
		opts.BypassBreaker = opts.BypassBreaker || o.kind == opRelease || o.kind == opRenew || o.kind == opCancel
	}
	resp, timing, err := callOnce(s.ctx, s.transport, opts,
		func(ctx context.Context, svc *transport.Services) (*v1.ExecuteResponse, error) {
			return svc.Lock().Execute(ctx, req)
		})
	if err == nil && len(resp.GetResults()) != len(ops) {
		err = &Error{Reason: ReasonInternal, Message: fmt.Sprintf(
			"%d operations were answered with %d results", len(ops), len(resp.GetResults()))}
	}
	if err != nil {
		s.checkSessionError(err)
	} else {
		s.checkEpoch(resp.GetCluster())
	}
	s.lock()
	defer s.unlock()
	switch {
	case s.ended != nil: // everything has failed already
	case err == nil:
		s.applyResponseLocked(ops, resp, timing)
		s.moveStreamLocked()
	case retryable(err):
		s.retryLocked(ops, err)
	case len(ops) > 1:
		for _, o := range ops {
			o.solo = true
		}
		s.requeueLocked(ops)
	case ops[0].kind == opRelease || ops[0].kind == opCancel || ops[0].internal:
		s.retryAloneLocked(ops[0], err)
	default:
		s.rejectLocked(ops[0], stripBatchPath(err))
	}
	s.collecting = true // by the sender that has made this attempt
}

// applyResponseLocked takes the results of a batch.
func (s *session) applyResponseLocked(ops []*op, resp *v1.ExecuteResponse, timing transport.Timing) {
	var stamp *v1.Stamp
	for _, r := range resp.GetResults() {
		if st := stampOf(r); st != nil && (stamp == nil || st.GetTimeMs() < stamp.GetTimeMs()) {
			stamp = st
		}
	}
	s.anchorLocked(timing, stamp, resp.GetDeadlines())
	s.failures = 0
	s.wakeups = slices.Grow(s.wakeups, len(ops))
	for i, o := range ops {
		r := resp.GetResults()[i]
		o.inFlight--
		if e := r.GetError(); e != nil {
			err := fromAPIError(apierror.FromProto(e))
			if retryable(err) {
				s.retryLocked([]*op{o}, err)
				continue
			}
			if err.Reason == ReasonSessionExpired {
				s.markLostLocked(lostReasonOf(err.Ended), err.Message, false)
				return
			}
			if err.Reason == ReasonStaleRequest {
				o.staleCount++
			}
			if err.Reason != ReasonStaleRequest || !s.expectsEventLocked(o) {
				s.finishLocked(o, stripBatchPath(err))
			}
			continue
		}
		s.applyResultLocked(o, r)
	}
}

// stampOf is the stamp of a result that anchors deadlines; errors anchor none.
func stampOf(r *v1.OperationResult) *v1.Stamp {
	switch r := r.GetResult().(type) {
	case *v1.OperationResult_Acquire:
		return r.Acquire.GetStamp()
	case *v1.OperationResult_Release:
		return r.Release.GetStamp()
	case *v1.OperationResult_Convert:
		return r.Convert.GetStamp()
	case *v1.OperationResult_Renew:
		return r.Renew.GetStamp()
	case *v1.OperationResult_Cancel:
		return r.Cancel.GetStamp()
	}
	return nil
}

// retryLocked tries operations again after a pause, in their old places.
func (s *session) retryLocked(ops []*op, err error) {
	for _, o := range ops {
		o.lastErr = err
	}
	s.requeueLocked(ops)
	if s.backingOff {
		return
	}
	s.failures++
	s.backingOff = true
	time.AfterFunc(retryDelay(s.failures, err), func() {
		s.lock()
		defer s.unlock()
		s.backingOff = false
		s.flushLocked()
	})
}

// retryAloneLocked tries what has to be done again after a pause of its own: whoever stands in between may refuse it for a
// while, and nobody else would do it.
func (s *session) retryAloneLocked(o *op, err error) {
	o.lastErr = err
	o.rejections++
	time.AfterFunc(retryDelay(o.rejections, err), func() {
		s.lock()
		defer s.unlock()
		s.enqueueLocked(o)
		s.flushLocked()
	})
}

// rejectLocked takes the refusal of an operation that was refused with its whole call. It may wait at the
// service, or an earlier attempt may have been carried out: that is cancelled, for which its caller does not wait.
func (s *session) rejectLocked(o *op, err error) {
	if o.lastErr == nil && !o.waiting || o.kind == opRenew {
		s.finishLocked(o, err)
		return
	}
	o.err = err
	s.wakeLocked(o)
	s.abandonLocked(o)
}

func (s *session) requeueLocked(ops []*op) {
	var requeued []*op
	for _, o := range ops {
		if !o.finished && !o.enqueued {
			o.enqueued = true
			requeued = append(requeued, o)
		}
	}
	s.retryQueue = append(requeued, s.retryQueue...)
}

// markRespondedLocked notes that a request id has had an answer, which may move the window.
func (s *session) markRespondedLocked(o *op) { s.awaitingResponse.remove(o) }

// finishLocked gives an operation its final answer.
func (s *session) finishLocked(o *op, err error) {
	if o.finished {
		return
	}
	o.finished = true
	if !o.abandoned { // else its caller has had an error
		o.err, o.reusable = err, !o.enqueued && o.inFlight == 0
	}
	s.markRespondedLocked(o)
	s.unfinished.remove(o)
	if o.waiting {
		delete(s.waits, o.id)
	}
	if err != nil && (o.waiting || o.kind == opAcquire) && reasonOf(err) == ReasonStaleRequest {
		s.trackStaleLocked(o)
	}
	if o.kind == opRenew && reasonOf(err) == ReasonNotHolder {
		o.hold.notHeldLocked(asError(err).Ended)
	}
	if o.kind == opCancel && err != nil {
		s.finishLocked(o.target, err) // nobody can say any more what became of it
	}
	if o.kind == opConvert && !o.passesPermit {
		o.hold.converting = false
		s.endDowngradeLocked(o)
		o.hold.convertPermit <- struct{}{}
	}
	s.wakeLocked(o)
}

// failAllLocked gives everything that is on its way the same final error.
func (s *session) failAllLocked(err error) {
	queue := append(s.retryQueue, s.newQueue...)
	s.retryQueue, s.newQueue = nil, nil
	for _, o := range queue {
		s.finishLocked(o, err)
	}
	for o := s.unfinished.first; o != nil; o = s.unfinished.first {
		s.finishLocked(o, err)
	}
}
