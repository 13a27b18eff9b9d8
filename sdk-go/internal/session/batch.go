package session

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	minSecondBatchOps = 32 // queued operations that justify a second concurrent batch
	minSlowBatchDelay = time.Millisecond
	requestIDWindow   = 512 // max span of IDs from the oldest without a response (HF-7.2)
	maxBatchOps       = 1024
	maxBatchBytes     = 200 << 10 // leaves headroom below the server's limit of 256 KiB
)

// batcher groups the operations of a session into Execute RPCs (HF-11.6). Its fields are guarded by
// Session.mu.
//
// Suppose the round trip is 10ms and an acquire arrives at an idle session. It is sent immediately.
// Operations that arrive next are queued, and are sent together at the earliest of these events:
//
//   - The first batch returns.
//   - 32 operations are queued.
//   - The first batch has been in flight for 20ms, twice the round trip.
//
// At most two batches are in flight. An operation keeps its request ID across retries, so the
// server executes it at most once.
type batcher struct {
	retryQueue       []*op // retries and cancels; sent before newQueue
	newQueue         []*op // operations without a request ID
	senders          int   // running sendLoop goroutines, each with at most one batch
	collecting       bool  // a sender is about to drain the queues, so no other needs to start
	backingOff       bool  // a batch failed, and nothing is sent until its backoff ends
	failures         int
	lastSentAt       time.Duration // Session.elapsed when the last batch was sent
	slowTimer        *time.Timer   // calls onSlowBatch
	slowTimerSet     bool
	lastID           uint64
	waits            map[uint64]*op  // operations queued at the server, by request ID
	staleOps         map[uint64]*op  // failed with STALE_REQUEST; an event may still bring the outcome
	throttled        map[uint64]*op  // unfinished after RATE_LIMITED, and so no longer in awaitingResponse
	sweeping         bool            // sweepOrphans is running
	awaitingResponse opList          // no response at all yet; the oldest bounds the ID window
	unfinished       opList          // no final outcome yet; the oldest bounds the acknowledged ID
	wakeups          []chan struct{} // callers that unlock will wake
}

func (b *batcher) init() {
	b.waits, b.staleOps, b.throttled = make(map[uint64]*op), make(map[uint64]*op), make(map[uint64]*op)
	b.awaitingResponse.links, b.unfinished.links = awaitingResponseLinks, unfinishedLinks
}

// byID returns the unfinished operation with the given request ID, or nil.
func (b *batcher) byID(id uint64) *op {
	if o := cmp.Or(b.waits[id], b.throttled[id]); o != nil {
		return o
	}
	return b.awaitingResponse.find(id)
}

func (s *Session) enqueueLocked(o *op) {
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

// flushLocked starts a sender if queued operations are due. It starts only one; if that sender
// cannot take everything, it calls flushLocked again.
func (s *Session) flushLocked() {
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

func (s *Session) startSenderLocked() {
	s.senders++
	s.collecting = true
	s.cfg.Go(s.sendLoop)
}

// setSlowTimerLocked arranges for a small queue to be sent anyway if the batch in flight is slow.
func (s *Session) setSlowTimerLocked() {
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

// onSlowBatch starts a second sender if operations are queued behind a slow batch.
func (s *Session) onSlowBatch() {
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

// untilSlowLocked returns the time until the last batch has been in flight for twice the usual
// round trip.
func (s *Session) untilSlowLocked() time.Duration {
	return s.lastSentAt + max(minSlowBatchDelay, 2*s.rtt) - s.elapsed()
}

// sendLoop sends batches until the queues are empty, or too short to justify a second sender. It
// yields before each batch so that runnable callers, such as those just woken, can add their
// operations.
func (s *Session) sendLoop() {
	b := new(batch)
	for first := true; ; first = false {
		runtime.Gosched()
		s.lock()
		s.collecting = false
		if s.senders == 1 {
			clear(s.earlyEvents) // no response is in flight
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

// fillBatchLocked moves queued operations into b and assigns request IDs to the new ones.
func (s *Session) fillBatchLocked(b *batch) {
	s.retryQueue = b.fill(s.retryQueue, func(*op) bool { return true })
	s.newQueue = b.fill(s.newQueue, s.assignIDLocked)
	b.session, b.acked, b.deadlineMS = s.id, s.ackedLocked(), s.deadlineMS
}

// batch is the content of one Execute RPC.
type batch struct {
	session, acked uint64
	deadlineMS     int64

	ops   []*op
	bytes int
	full  bool
}

func (b *batch) reset() {
	clear(b.ops)
	*b = batch{ops: b.ops[:0]}
}

// fill adds operations from the front of queue until the batch is full or admit rejects one. It
// drops finished operations and returns the rest of the queue.
func (b *batch) fill(queue []*op, admit func(*op) bool) []*op {
	b.ops = slices.Grow(b.ops, min(len(queue), maxBatchOps))
	taken := 0
	for _, o := range queue {
		if !o.finished {
			size := o.size() + o.trace.size()
			if b.full || len(b.ops) == maxBatchOps || len(b.ops) > 0 &&
				(o.solo || o.isolated != b.ops[0].isolated || b.bytes+size > maxBatchBytes) || !admit(o) {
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

// assignIDLocked assigns the next request ID to o. It returns false if the ID window is full.
func (s *Session) assignIDLocked(o *op) bool {
	if !s.windowOpenLocked() {
		return false
	}
	s.lastID++
	o.id = s.lastID
	s.awaitingResponse.append(o)
	s.unfinished.append(o)
	return true
}

func (s *Session) windowOpenLocked() bool {
	oldest := s.awaitingResponse.first
	return oldest == nil || s.lastID+1 < oldest.id+requestIDWindow
}

// ackedLocked returns the highest ID up to which all requests are finished. The server may drop
// their deduplication entries.
func (s *Session) ackedLocked() uint64 {
	if oldest := s.unfinished.first; oldest != nil {
		return oldest.id - 1
	}
	return s.lastID
}

// send makes one attempt to execute b.
func (s *Session) send(b *batch) {
	ops, req := b.ops, b.toProto()
	opts := transport.CallOptions{Pool: transport.BatchPool, Timeout: transport.AttemptTimeout}
	for _, o := range ops {
		opts.BypassBreaker = opts.BypassBreaker || o.kind == opRelease || o.kind == opRenew || o.kind == opCancel
	}
	resp, timing, err := transport.Once(s.ctx, s.transport, opts,
		func(ctx context.Context, svc *transport.Services) (*v1.ExecuteResponse, error) {
			return svc.Lock().Execute(ctx, req)
		})
	incomplete := err == nil && len(resp.GetResults()) != len(ops) // the server may have executed the batch
	if incomplete {
		err = &apierror.Error{Reason: apierror.Internal, Permanent: true, Message: fmt.Sprintf(
			"sent %d operations but received %d results", len(ops), len(resp.GetResults()))}
	}
	if err != nil {
		s.checkSessionError(err)
	} else {
		s.checkEpoch(resp.GetCluster())
		s.transport.Throttle.Extend(resp.GetThrottleTime().AsDuration())
	}
	s.lock()
	defer s.unlock()
	switch {
	case s.ended != nil: // endLocked has already failed the operations
	case err == nil:
		s.applyResponseLocked(ops, resp, timing)
		s.moveStreamLocked()
	default:
		for _, o := range ops {
			o.uncertain = o.uncertain || incomplete
		}
		s.batchFailedLocked(ops, err)
	}
	s.collecting = true // this sender drains the queues next
}

// applyResponseLocked updates the session's deadline and applies each result to its operation.
func (s *Session) applyResponseLocked(ops []*op, resp *v1.ExecuteResponse, timing transport.Timing) {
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
			err := apierror.FromProto(e)
			if err.Reason == apierror.SessionExpired {
				s.endedByServerLocked(err.Ended, err.Message)
				return
			}
			s.opFailedLocked(o, err)
			continue
		}
		s.applyResultLocked(o, r)
	}
}

// stampOf returns the stamp of a result, or nil for an error.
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
