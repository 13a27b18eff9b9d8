package raftnode

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// maxQueuedProposals bounds the proposals waiting to be submitted to Raft.
const maxQueuedProposals = 64

// Future is the outcome of a proposal. It is safe for concurrent use.
type Future struct {
	entry    []byte
	deadline time.Time
	done     chan struct{}
	once     sync.Once
	err      error
}

// Err blocks until the proposal resolves. It returns nil if the entry was applied, ErrNotDone if it
// never will be, and ErrUnknown otherwise. It normally returns within Timing.Propose; see submit
// for the exception.
func (f *Future) Err() error {
	<-f.done
	return f.err
}

// Done returns a channel that is closed when the proposal resolves.
func (f *Future) Done() <-chan struct{} { return f.done }

func (f *Future) resolve(err error) {
	f.once.Do(func() {
		f.err = err
		close(f.done)
	})
}

func resolvedFuture(err error) *Future {
	f := &Future{done: make(chan struct{})}
	f.resolve(err)
	return f
}

// ownProposals tracks the range of proposal IDs that this process has used. Only their results are
// sent to clients, so other entries can skip computing blockers.
type ownProposals struct {
	mu              sync.Mutex
	nonEmpty        bool
	lowest, highest uint64 // IDs increase from a random start
}

func (p *ownProposals) add(id uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.nonEmpty {
		p.nonEmpty, p.lowest, p.highest = true, id, id
	}
	p.lowest, p.highest = min(p.lowest, id), max(p.highest, id)
}

// contains may return false positives, which only cost CPU time.
func (p *ownProposals) contains(id uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nonEmpty && p.lowest <= id && id <= p.highest
}

// Propose appends an entry to the log, in call order, without blocking. Config.Consumer receives
// the results before the future succeeds.
func (n *Node) Propose(e logcodec.Entry) *Future {
	frame, err := logcodec.Encode(e)
	if err != nil {
		return resolvedFuture(fmt.Errorf("%w: %w", ErrNotDone, err))
	}
	if n.raft.State() != raft.Leader {
		return resolvedFuture(ErrNotLeader)
	}
	n.fsm.own.add(e.Proposal)
	f := &Future{entry: frame, deadline: time.Now().Add(n.timing.Propose), done: make(chan struct{})}
	select {
	case <-n.stopped:
		f.resolve(fmt.Errorf("%w: %w", ErrNotDone, ErrStopped))
	case n.proposals <- f:
		select {
		case <-n.stopped: // runProposals may already have exited
			n.rejectQueuedProposals()
		default:
		}
	default:
		f.resolve(fmt.Errorf("%w: proposal queue is full (%d entries)", ErrNotDone, maxQueuedProposals))
	}
	return f
}

// runProposals submits proposals from a single goroutine to preserve their order.
func (n *Node) runProposals() {
	for {
		select {
		case f := <-n.proposals:
			n.submit(f)
		case <-n.stopped:
			n.rejectQueuedProposals()
			return
		}
	}
}

// submit passes a proposal to Raft and starts the goroutines that resolve its future.
func (n *Node) submit(f *Future) {
	if !n.gate.enter(n.stopped) {
		f.resolve(fmt.Errorf("%w: %w", ErrNotDone, ErrStopped))
		return
	}
	remaining := time.Until(f.deadline)
	if remaining <= 0 {
		n.gate.leave()
		f.resolve(fmt.Errorf("%w: %w", ErrNotDone, raft.ErrEnqueueTimeout))
		return
	}
	failpoint.Reach("before-propose")
	applying := n.raft.Apply(f.entry, remaining)
	f.entry = nil
	go func() {
		err := applying.Error()
		failpoint.Reach("after-commit")
		n.gate.leave()
		if _, ok := applying.Response().(appliedResponse); err == nil && !ok {
			err = ErrStopped // committed, but this node stopped before it applied it
		}
		f.resolve(classify(err))
	}()
	remaining = time.Until(f.deadline)
	if remaining <= 0 {
		// The enqueue timed out, and the goroutine above is about to report ErrNotDone. A timer
		// could win the race with ErrUnknown, and the proposer would then wait for this entry for
		// the rest of the term. If Raft accepted the entry at the last moment, the future resolves
		// on commit or on loss of leadership.
		return
	}
	n.goroutines.Go(func() {
		timer := time.NewTimer(remaining)
		defer timer.Stop()
		select {
		case <-f.done:
		case <-timer.C:
			f.resolve(fmt.Errorf("%w: not committed within %v", ErrUnknown, n.timing.Propose))
		case <-n.stopped:
			f.resolve(fmt.Errorf("%w: %w", ErrUnknown, ErrStopped))
		}
	})
}

func (n *Node) rejectQueuedProposals() {
	for {
		select {
		case f := <-n.proposals:
			f.resolve(fmt.Errorf("%w: %w", ErrNotDone, ErrStopped))
		default:
			return
		}
	}
}
