package rpc

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

const (
	// forwardsInFlight is how many merged calls are on their way at a time: as many as the
	// proposer has entries in flight, so that its pipeline stays full.
	forwardsInFlight = 2
	// forwardCallsMax bounds one merged call.
	forwardCallsMax = 1024
	// forwardAlone is how many bytes a call has that travels alone. The leader may take it in several turns,
	// for which others should not wait, and a way of its own costs little beside it.
	forwardAlone = 4 << 10
	// forwardOperations is how many operations a call has at most that travels with others. One of a few bytes may
	// have an answer of 32 KiB.
	forwardOperations = 32
	// forwardPause is how long others stay behind calls that the leader may keep waiting on purpose.
	forwardPause = time.Millisecond
)

// lane merges small calls on their way to the leader: what accumulated while the calls before were in
// flight travels together. Nothing waits for company. Large calls go at once, so that no session can keep
// others waiting here: at the leader they take turns.
type lane struct {
	services *Services

	mu      sync.Mutex
	waiting []*forwarded
	senders int
}

// forwarded is a call in a lane.
type forwarded struct {
	call  *peerv1.Call
	sent  bool               // under the lane's lock
	reply chan *peerv1.Reply // gets exactly one
}

func newLane(s *Services) *lane { return &lane{services: s} }

// forward brings a call to the leader and gives its reply. It tries once.
func (l *lane) forward(ctx context.Context, call *peerv1.Call) *peerv1.Reply {
	f := &forwarded{call: call, reply: make(chan *peerv1.Reply, 1)}
	if len(call.GetExecute().GetOperations()) > forwardOperations || proto.Size(call) >= forwardAlone {
		f.sent = true
		go l.carry([]*forwarded{f})
	} else {
		l.join(f)
	}
	select {
	case reply := <-f.reply:
		return reply
	case <-ctx.Done():
	}
	if l.takeBack(f) {
		return errorReply(l.services.notForwarded())
	}
	return errorReply(unknownOutcome(context.Cause(ctx)))
}

// join has a call travel with others.
func (l *lane) join(f *forwarded) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, f)
	if l.senders < forwardsInFlight {
		l.senders++
		go l.send()
	}
}

// takeBack removes a call that has not been sent yet.
func (l *lane) takeBack(f *forwarded) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.sent {
		return false
	}
	for i, other := range l.waiting {
		if other == f {
			l.waiting = append(l.waiting[:i], l.waiting[i+1:]...)
			break
		}
	}
	return true
}

// send sends what waits until nothing does.
func (l *lane) send() {
	runtime.Gosched() // after a change of leaders all calls come at once, and should travel at once
	for batch := l.take(); len(batch) > 0; batch = l.take() {
		if slices.ContainsFunc(batch, (*forwarded).inHaste) {
			l.carry(batch)
			continue
		}
		go l.carry(batch)
		time.Sleep(forwardPause)
	}
}

// inHaste tells all calls but those of nothing but acquires that wait. These the leader may keep until something frees
// their locks (docs/adr/0017), and that may be behind them here.
func (f *forwarded) inHaste() bool {
	operations := f.call.GetExecute().GetOperations()
	return len(operations) == 0 || slices.ContainsFunc(operations, func(op *v1.Operation) bool {
		return op.GetAcquire().GetWait().AsDuration() == 0
	})
}

// carry brings calls to the leader together, and each its reply.
func (l *lane) carry(batch []*forwarded) {
	var replies []*peerv1.Reply
	if internal := l.services.recovered("send to leader", func() { replies = l.services.sendForward(batch) }); internal != nil {
		replies = sameReply(internal, len(batch))
	}
	for i, reply := range replies {
		batch[i].reply <- reply
	}
}

// take takes as many calls as may travel together. If there is none, the sender ends.
func (l *lane) take() []*forwarded {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := min(len(l.waiting), forwardCallsMax)
	batch := l.waiting[:n:n]
	for _, f := range batch {
		f.sent = true
	}
	l.waiting = l.waiting[n:]
	if n == 0 {
		l.waiting = nil
		l.senders--
	}
	return batch
}

// sendForward sends one merged call, and gives a reply for each call in it.
func (s *Services) sendForward(batch []*forwarded) []*peerv1.Reply {
	request := &peerv1.ForwardRequest{Calls: make([]*peerv1.Call, len(batch))}
	for i, f := range batch {
		request.Calls[i] = f.call
	}
	s.Observer.Forwarded(len(batch))
	_, addr := s.otherLeader()
	if addr == "" {
		return sameReply(noQuorum(), len(batch))
	}
	// The leader gives up after its own patience; a little more, so that its word arrives.
	ctx, cancel := context.WithTimeout(context.Background(), patience+patience/4)
	defer cancel()
	failpoint.Reach("before-forward")
	response, err := s.Peers.Client(addr).Forward(s.whileLeading(ctx, addr), request)
	if err == nil && len(response.GetReplies()) != len(batch) {
		err = fmt.Errorf("%d replies to %d calls", len(response.GetReplies()), len(batch))
	}
	if err != nil {
		return sameReply(s.peerError(err), len(batch))
	}
	failpoint.Reach("after-forward")
	return response.GetReplies()
}

// lastWord is the time that a leader has to say what became of a call, once another is known to lead.
const lastWord = 50 * time.Millisecond

// whileLeading gives a context, for a call to the leader, that ends also when another node leads: a
// leader that hangs does not hold up what the next one could do.
func (s *Services) whileLeading(ctx context.Context, addr string) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(lastWord, func() { // mostly the call has ended by then
		for ctx.Err() == nil {
			news := s.Node.News()
			if _, now := s.otherLeader(); now != "" && now != addr || s.Proposer.Leads() {
				time.AfterFunc(lastWord, cancel)
				return
			}
			select {
			case <-news:
			case <-ctx.Done():
			}
		}
	})
	return ctx
}

func sameReply(detail *v1.Error, n int) []*peerv1.Reply {
	replies := make([]*peerv1.Reply, n)
	for i := range replies {
		replies[i] = errorReply(detail)
	}
	return replies
}

// ErrNotSent is in the chain of an error if a peer could not be connected to, so that surely
// nothing was done there.
var ErrNotSent = errors.New("no connection")

// peerError gives the error for a call to a peer that broke: the leader's own word if there is
// one, not done if there was no connection, else unknown (HF-7.3).
func (s *Services) peerError(err error) *v1.Error {
	if errors.Is(err, ErrNotSent) {
		return s.notLeader()
	}
	var failed *connect.Error
	if errors.As(err, &failed) {
		for _, d := range failed.Details() {
			if value, err := d.Value(); err == nil {
				if detail, ok := value.(*v1.Error); ok {
					return detail
				}
			}
		}
	}
	return fail(v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN, "the connection to the leader broke")
}
