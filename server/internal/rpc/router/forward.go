package router

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

const (
	// maxForwardsInFlight is the number of concurrent batched Forward RPCs. It matches the
	// proposer's pipeline depth, which keeps that pipeline full.
	maxForwardsInFlight = 2
	// maxCallsPerForward bounds the size of one batch. The response to each call can be about 64 KiB,
	// and both nodes hold several copies of the combined response (HF-16.10).
	maxCallsPerForward = 256
	// largeCallBytes is the size from which a call gets its own RPC. The leader may spread a large
	// call over several log entries, and other calls should not wait for that.
	largeCallBytes = 4 << 10
	// maxBatchedOperations is the number of operations above which a call gets its own RPC. Even a
	// tiny operation can have a 32 KiB result.
	maxBatchedOperations = 32
	// lingerDelay is how long a sender waits after sending a batch that may linger on the leader.
	lingerDelay = time.Millisecond
	// forwardTimeout exceeds the leader's own timeout so that its more precise error can arrive.
	forwardTimeout = RequestTimeout + RequestTimeout/4
)

// forwardBatcher combines small calls into Forward RPCs without waiting for a batch to fill. For
// example, if 100 calls arrive within one round trip, the first two are sent individually and the
// other 98 are sent together when one of those RPCs returns.
//
// Large calls bypass the queue. A busy session therefore cannot delay others on a follower, and
// fairness between sessions is left to the leader's proposer.
type forwardBatcher struct {
	router *Router

	mu      sync.Mutex
	queue   []*pendingCall // calls not yet sent, oldest first
	senders int            // running sendLoop goroutines; at least 1 if queue is not empty
}

type pendingCall struct {
	call     *peerv1.Call
	spans    tracing.Forward
	queuedAt time.Time
	sent     bool               // guarded by forwardBatcher.mu
	reply    chan *peerv1.Reply // buffered; receives exactly one reply if the call is sent
}

// forward sends a call to the leader and returns its reply. It makes one attempt.
func (b *forwardBatcher) forward(ctx context.Context, call *peerv1.Call) (reply *peerv1.Reply) {
	spans := b.router.Tracer.StartForward(ctx)
	if len(spans) > 0 {
		defer func() { spans.End(reply.GetError()) }()
		call = proto.CloneOf(call) // Each attempt has its own spans.
		call.Traces = spans.Contexts()
	}
	pending := &pendingCall{call: call, spans: spans, queuedAt: time.Now(), reply: make(chan *peerv1.Reply, 1)}
	if isLarge(call) {
		pending.sent = true
		go b.send([]*pendingCall{pending})
	} else {
		b.enqueue(pending)
	}
	select {
	case reply := <-pending.reply:
		return reply
	case <-ctx.Done():
	}
	if b.removeIfUnsent(pending) {
		return protoconv.ErrorReply(b.router.forwardTimeoutError())
	}
	return protoconv.ErrorReply(OutcomeUnknownError(context.Cause(ctx)))
}

func isLarge(call *peerv1.Call) bool {
	return len(call.GetExecute().GetOperations()) > maxBatchedOperations || proto.Size(call) >= largeCallBytes
}

func (b *forwardBatcher) enqueue(pending *pendingCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = append(b.queue, pending)
	if b.senders < maxForwardsInFlight {
		b.senders++
		go b.sendLoop()
	}
}

// backlog returns the age of the oldest call that does not fit into the next batch, or 0 if all do.
func (b *forwardBatcher) backlog() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.queue) <= maxCallsPerForward {
		return 0
	}
	return time.Since(b.queue[maxCallsPerForward].queuedAt)
}

// removeIfUnsent removes a call from the queue. It returns false if the call was already sent.
func (b *forwardBatcher) removeIfUnsent(pending *pendingCall) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if pending.sent {
		return false
	}
	if i := slices.Index(b.queue, pending); i >= 0 {
		b.queue = slices.Delete(b.queue, i, i+1)
	}
	return true
}

// sendLoop sends batches until the queue is empty.
func (b *forwardBatcher) sendLoop() {
	for batch := b.nextBatch(); len(batch) > 0; batch = b.nextBatch() {
		if mayLinger(batch) {
			go b.send(batch)
			time.Sleep(lingerDelay)
		} else {
			b.send(batch)
		}
	}
}

// mayLinger reports whether a batch consists only of acquires with a wait limit. The leader may
// delay such a batch until a release arrives. That release could be next in this queue, so
// the sender must not wait for the response.
func mayLinger(batch []*pendingCall) bool {
	for _, pending := range batch {
		operations := pending.call.GetExecute().GetOperations()
		if len(operations) == 0 {
			return false
		}
		for _, op := range operations {
			if op.GetAcquire().GetWait().AsDuration() == 0 {
				return false
			}
		}
	}
	return true
}

// nextBatch dequeues up to maxCallsPerForward calls. If the queue is empty, it unregisters the
// calling sender, which must then exit.
func (b *forwardBatcher) nextBatch() []*pendingCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := min(len(b.queue), maxCallsPerForward)
	batch := b.queue[:n:n]
	for _, pending := range batch {
		pending.sent = true
	}
	b.queue = b.queue[n:]
	if n == 0 {
		b.queue = nil
		b.senders--
	}
	return batch
}

// send forwards a batch and delivers each reply.
func (b *forwardBatcher) send(batch []*pendingCall) {
	var traced tracing.Forward
	for _, pending := range batch {
		traced = append(traced, pending.spans...)
	}
	span := b.router.Tracer.StartForwardBatch(traced, len(batch))
	var replies []*peerv1.Reply
	var err *v1.Error
	panicErr := b.router.recoverPanic("send to leader", func() { replies, err = b.router.callForward(batch) })
	err = cmp.Or(panicErr, err)
	span.End(err)
	for i, pending := range batch {
		if err != nil {
			pending.reply <- protoconv.ErrorReply(err)
		} else {
			pending.reply <- replies[i]
		}
	}
}

// callForward makes one Forward RPC and returns one reply per call.
func (r *Router) callForward(batch []*pendingCall) ([]*peerv1.Reply, *v1.Error) {
	req := &peerv1.ForwardRequest{Calls: make([]*peerv1.Call, len(batch)), Delay: r.reportedDelay()}
	for i, pending := range batch {
		req.Calls[i] = pending.call
	}
	r.Observer.Forwarded(len(batch))
	addr := r.remoteLeaderAddr()
	if addr == "" {
		return nil, NoQuorumError()
	}
	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
	defer cancel()
	failpoint.Reach("before-forward")
	resp, err := r.Peers.Client(addr).Forward(r.cancelOnLeaderChange(ctx, addr), req)
	if err == nil && len(resp.GetReplies()) != len(batch) {
		err = fmt.Errorf("got %d replies to %d calls", len(resp.GetReplies()), len(batch))
	}
	if err != nil {
		return nil, r.peerError(err)
	}
	failpoint.Reach("after-forward")
	return resp.GetReplies(), nil
}
