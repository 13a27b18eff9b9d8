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
	besideLeast    = 32 // operations that a second batch is worth its call for
	lateAtLeast    = time.Millisecond
	windowIDs      = 512 // no id so far above the oldest one without an answer (HF-7.2)
	batchMost      = 1024
	batchBytesMost = 200 << 10 // below the 256 KiB that the server takes
)

// batcher collects operations and sends what has come together. While nothing is in flight an operation
// goes at once. A second batch goes beside the first if there is enough for it or the first is late;
// otherwise what comes meanwhile goes when the first comes back (HF-11.6).
type batcher struct {
	again      []*op // what was sent before, and cancels: these go first
	fresh      []*op // what has no id yet
	inFlight   int
	gathering  bool // a sender is about to take what is there
	paused     bool // until the timer of a failed batch fires
	failures   int
	sentTicks  time.Duration // when the last batch was sent
	hurry      *time.Timer   // looks whether it is late
	hurrying   bool
	lastID     uint64
	waits      map[uint64]*op // those answered QUEUED and nothing else yet
	forgotten  map[uint64]*op // by the service; an event may still tell their outcome
	seeking    bool           // somebody looks for strays
	unanswered opList
	unfinished opList
	awake      []chan struct{} // those to wake when the mutex is unlocked
}

func (b *batcher) init() {
	b.waits, b.forgotten = make(map[uint64]*op), make(map[uint64]*op)
	b.unanswered.links, b.unfinished.links = unansweredLinks, unfinishedLinks
}

// byID is the operation of an id that has no final answer yet.
func (b *batcher) byID(id uint64) *op {
	if o := b.waits[id]; o != nil {
		return o
	}
	return b.unanswered.find(id)
}

// lock and unlock guard everything of the session. Those who are to be woken are woken after the
// mutex is free, or they would wait for it.
func (s *session) lock() { s.mu.Lock() }

func (s *session) unlock() {
	awake := s.awake
	s.awake = nil
	s.mu.Unlock()
	for _, wake := range awake {
		wake <- struct{}{}
	}
}

// wakeLocked wakes the caller of an operation, once.
func (s *session) wakeLocked(o *op) {
	if o.awaited {
		s.awake = append(s.awake, o.gate)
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

// put takes an operation back for its outcome, which is known. Its memory is used again if nobody else has it.
func (p *opPool) put(o *op) (*hold, error) {
	hold, err := o.hold, o.err
	if o.free {
		*o = op{gate: o.gate}
		p.pool.Put(o)
	}
	return hold, err
}

func (s *session) enqueueLocked(o *op) {
	switch {
	case o.pending || o.final:
		return
	case o.id == 0 && o.kind != opCancel:
		s.fresh = append(s.fresh, o)
	default:
		s.again = append(s.again, o)
	}
	o.pending = true
}

// pumpLocked starts a sender if there is something to send and room for it. One at a time begins: it
// takes all there is, and if that is too much it starts the other one.
func (s *session) pumpLocked() {
	waiting := len(s.again) + len(s.fresh)
	switch {
	case waiting == 0, s.inFlight == transport.MaxBatchesInFlight, s.gathering, s.paused, s.ended != nil:
	case len(s.again) == 0 && !s.mayNumberLocked():
	case s.inFlight > 0 && waiting < besideLeast:
		s.hurryLocked()
	default:
		s.startLocked()
	}
}

func (s *session) startLocked() {
	s.inFlight++
	s.gathering = true
	s.c.wg.Go(s.sender)
}

// hurryLocked sees to it that what is too little for a batch of its own goes all the same if the batch
// in flight is late.
func (s *session) hurryLocked() {
	switch {
	case s.hurrying:
		return
	case s.hurry == nil:
		s.hurry = time.AfterFunc(s.untilLateLocked(), s.late)
	default:
		s.hurry.Reset(s.untilLateLocked())
	}
	s.hurrying = true
}

// late starts the second sender if the first one's batch is late and something waits.
func (s *session) late() {
	s.lock()
	defer s.unlock()
	s.hurrying = false
	if s.inFlight != 1 || len(s.again)+len(s.fresh) == 0 || s.gathering || s.paused || s.ended != nil {
		return
	}
	if s.untilLateLocked() > 0 {
		s.hurryLocked()
		return
	}
	s.startLocked()
}

// untilLateLocked is how long until the batch that was sent last has been away for twice the usual time.
func (s *session) untilLateLocked() time.Duration {
	return s.sentTicks + max(lateAtLeast, 2*s.trip) - s.ticks()
}

// sender sends batches as long as there is something to send. Before the next one it lets those speak who
// are ready to: the callers whom the last one has woken, or others who began together with its own. It
// goes on beside another batch only with enough for one.
func (s *session) sender() {
	b := new(batch)
	for first := true; ; first = false {
		runtime.Gosched()
		s.lock()
		s.gathering = false
		if s.inFlight == 1 {
			clear(s.early) // no answer is under way
		}
		switch {
		case s.paused, s.ended != nil:
		case first, s.inFlight == 1, len(s.again)+len(s.fresh) >= besideLeast:
			s.takeLocked(b)
		}
		if len(b.ops) == 0 {
			s.inFlight--
			s.pumpLocked()
			s.unlock()
			return
		}
		s.sentTicks = s.ticks()
		s.pumpLocked()
		s.unlock()
		s.send(b)
		b.reset()
	}
}

// takeLocked takes the next batch and gives ids to those that have none.
func (s *session) takeLocked(b *batch) {
	s.again = b.fill(s.again, func(*op) bool { return true })
	s.fresh = b.fill(s.fresh, s.numberLocked)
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
func (b *batch) fill(queue []*op, mayGo func(*op) bool) []*op {
	b.ops = slices.Grow(b.ops, min(len(queue), batchMost))
	taken := 0
	for _, o := range queue {
		if !o.final {
			size := o.size()
			if b.full || len(b.ops) == batchMost || len(b.ops) > 0 &&
				(o.solo || b.bytes+size > batchBytesMost) || !mayGo(o) {
				break
			}
			o.away++
			b.ops = append(b.ops, o)
			b.bytes += size
			b.full = o.solo
		}
		o.pending = false
		taken++
	}
	rest := queue[:copy(queue, queue[taken:])]
	clear(queue[len(rest):])
	return rest
}

// numberLocked gives the operation its request id, if the window allows another one.
func (s *session) numberLocked(o *op) bool {
	if !s.mayNumberLocked() {
		return false
	}
	s.lastID++
	o.id = s.lastID
	s.unanswered.append(o)
	s.unfinished.append(o)
	return true
}

func (s *session) mayNumberLocked() bool {
	oldest := s.unanswered.first
	return oldest == nil || s.lastID+1 < oldest.id+windowIDs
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
	batch, req := b.ops, b.toProto()
	kind := transport.CallOptions{Pool: transport.BatchPool, Timeout: transport.AttemptTimeout}
	for _, o := range batch {
		kind.BypassBreaker = kind.BypassBreaker || o.kind == opRelease || o.kind == opRenew || o.kind == opCancel
	}
	answer, at, err := callOnce(s.ctx, s.t, kind,
		func(ctx context.Context, svc *transport.Services) (*v1.ExecuteResponse, error) {
			return svc.Lock().Execute(ctx, req)
		})
	if err == nil && len(answer.GetResults()) != len(batch) {
		err = &Error{Reason: ReasonInternal, Message: fmt.Sprintf(
			"%d operations were answered with %d results", len(batch), len(answer.GetResults()))}
	}
	if err != nil {
		s.refused(err)
	} else {
		s.sameHistory(answer.GetCluster())
	}
	s.lock()
	defer s.unlock()
	switch {
	case s.ended != nil: // everything has failed already
	case err == nil:
		s.settleLocked(batch, answer, at)
		s.followLocked()
	case retryable(err):
		s.againLocked(batch, err)
	case len(batch) > 1:
		for _, o := range batch {
			o.solo = true
		}
		s.requeueLocked(batch)
	case batch[0].kind == opRelease || batch[0].kind == opCancel || batch[0].own:
		s.laterLocked(batch[0], err)
	default:
		s.rejectedLocked(batch[0], withoutPath(err))
	}
	s.gathering = true // by the sender that has made this attempt
}

// settleLocked takes the results of a batch.
func (s *session) settleLocked(batch []*op, answer *v1.ExecuteResponse, at transport.Timing) {
	var stamp *v1.Stamp
	for _, r := range answer.GetResults() {
		if st := stampOf(r); st != nil && (stamp == nil || st.GetTimeMs() < stamp.GetTimeMs()) {
			stamp = st
		}
	}
	s.anchorLocked(at, stamp, answer.GetDeadlines())
	s.failures = 0
	s.awake = slices.Grow(s.awake, len(batch))
	for i, o := range batch {
		r := answer.GetResults()[i]
		o.away--
		if e := r.GetError(); e != nil {
			err := fromAPIError(apierror.FromProto(e))
			if retryable(err) {
				s.againLocked([]*op{o}, err)
				continue
			}
			if err.Reason == ReasonSessionExpired {
				s.loseLocked(lostByEnd(err.Ended), err.Message, false)
				return
			}
			if err.Reason == ReasonStaleRequest {
				o.stale++
			}
			if err.Reason != ReasonStaleRequest || !s.willTellLocked(o) {
				s.finishLocked(o, withoutPath(err))
			}
			continue
		}
		s.answerLocked(o, r)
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

// againLocked tries operations again after a pause, in their old places.
func (s *session) againLocked(ops []*op, err error) {
	for _, o := range ops {
		o.failure = err
	}
	s.requeueLocked(ops)
	if s.paused {
		return
	}
	s.failures++
	s.paused = true
	time.AfterFunc(retryDelay(s.failures, err), func() {
		s.lock()
		defer s.unlock()
		s.paused = false
		s.pumpLocked()
	})
}

// laterLocked tries what has to be done again after a pause of its own: whoever stands in between may refuse it for a
// while, and nobody else would do it.
func (s *session) laterLocked(o *op, err error) {
	o.failure = err
	o.refusals++
	time.AfterFunc(retryDelay(o.refusals, err), func() {
		s.lock()
		defer s.unlock()
		s.enqueueLocked(o)
		s.pumpLocked()
	})
}

// rejectedLocked takes the refusal of an operation that was refused with its whole call. It may wait at the
// service, or an earlier attempt may have been carried out: that is cancelled, for which its caller does not wait.
func (s *session) rejectedLocked(o *op, err error) {
	if o.failure == nil && !o.waiting || o.kind == opRenew {
		s.finishLocked(o, err)
		return
	}
	o.err = err
	s.wakeLocked(o)
	s.abandonLocked(o)
}

func (s *session) requeueLocked(ops []*op) {
	var back []*op
	for _, o := range ops {
		if !o.final && !o.pending {
			o.pending = true
			back = append(back, o)
		}
	}
	s.again = append(back, s.again...)
}

// answeredLocked notes that a request id has had an answer, which may move the window.
func (s *session) answeredLocked(o *op) { s.unanswered.remove(o) }

// finishLocked gives an operation its final answer.
func (s *session) finishLocked(o *op, err error) {
	if o.final {
		return
	}
	o.final = true
	if !o.abandoned { // else its caller has had an error
		o.err, o.free = err, !o.pending && o.away == 0
	}
	s.answeredLocked(o)
	s.unfinished.remove(o)
	if o.waiting {
		delete(s.waits, o.id)
	}
	if err != nil && (o.waiting || o.kind == opAcquire) && reasonOf(err) == ReasonStaleRequest {
		s.forgottenLocked(o)
	}
	if o.kind == opRenew && reasonOf(err) == ReasonNotHolder {
		o.hold.endedLocked(asError(err).Ended)
	}
	if o.kind == opCancel && err != nil {
		s.finishLocked(o.target, err) // nobody can say any more what became of it
	}
	if o.kind == opConvert && !o.handsOver {
		o.hold.converting = false
		s.loweredLocked(o)
		o.hold.convert <- struct{}{}
	}
	s.wakeLocked(o)
}

// failAllLocked gives everything that is on its way the same final error.
func (s *session) failAllLocked(err error) {
	queue := append(s.again, s.fresh...)
	s.again, s.fresh = nil, nil
	for _, o := range queue {
		s.finishLocked(o, err)
	}
	for o := s.unfinished.first; o != nil; o = s.unfinished.first {
		s.finishLocked(o, err)
	}
}
