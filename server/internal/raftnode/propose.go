package raftnode

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// proposalsMax bounds the entries that wait for Raft to take them.
const proposalsMax = 64

// Future is the fate of a proposed entry.
type Future struct {
	entry    []byte
	deadline time.Time
	done     chan struct{}
	once     sync.Once
	err      error
}

// Err blocks until the entry was applied (nil), surely has no effect (ErrNotDone, ErrNotLeader),
// or its fate is unknown (ErrUnknown), which it is after Timing.Propose (but see the end of hand).
func (f *Future) Err() error {
	<-f.done
	return f.err
}

// Done is closed when Err does not block any more.
func (f *Future) Done() <-chan struct{} { return f.done }

func (f *Future) resolve(err error) {
	f.once.Do(func() {
		f.err = err
		close(f.done)
	})
}

func resolved(err error) *Future {
	f := &Future{done: make(chan struct{})}
	f.resolve(err)
	return f
}

// ownProposals knows the entries that this process has proposed: only of those is anybody told the results.
type ownProposals struct {
	mu          sync.Mutex
	some        bool
	least, most uint64 // of their numbers, which rise from a random one
}

func (p *ownProposals) add(number uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.some {
		p.some, p.least, p.most = true, number, number
	}
	p.least, p.most = min(p.least, number), max(p.most, number)
}

// has may take that of another for one of ours, which costs only time.
func (p *ownProposals) has(number uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.some && p.least <= number && number <= p.most
}

// Propose puts an entry into the log, after those proposed before it. It does not block. Results
// come through Observer.Applied, before Err returns.
func (n *Node) Propose(e Entry) *Future {
	frame, err := Encode(e)
	if err != nil {
		return resolved(fmt.Errorf("%w: %w", ErrNotDone, err))
	}
	if n.raft.State() != raft.Leader {
		return resolved(ErrNotLeader)
	}
	n.fsm.own.add(e.Proposal)
	f := &Future{entry: frame, deadline: time.Now().Add(n.timing.Propose), done: make(chan struct{})}
	select {
	case <-n.stopped:
		f.resolve(fmt.Errorf("%w: %w", ErrNotDone, ErrStopped))
	case n.proposals <- f:
		select {
		case <-n.stopped: // nobody may be left to take it
			n.refuseProposals()
		default:
		}
	default:
		f.resolve(fmt.Errorf("%w: %d entries are waiting", ErrNotDone, proposalsMax))
	}
	return f
}

// runProposals hands entries to Raft one after the other, which keeps their order, and lets
// somebody else wait for each.
func (n *Node) runProposals() {
	for {
		select {
		case f := <-n.proposals:
			n.hand(f)
		case <-n.stopped:
			n.refuseProposals()
			return
		}
	}
}

func (n *Node) hand(f *Future) {
	if !n.gate.enter(n.stopped) {
		f.resolve(fmt.Errorf("%w: %w", ErrNotDone, ErrStopped))
		return
	}
	left := time.Until(f.deadline)
	if left <= 0 {
		n.gate.leave()
		f.resolve(fmt.Errorf("%w: %w", ErrNotDone, raft.ErrEnqueueTimeout))
		return
	}
	failpoint.Reach("before-propose")
	applying := n.raft.Apply(f.entry, left)
	f.entry = nil
	go func() {
		err := applying.Error()
		failpoint.Reach("after-commit")
		n.gate.leave()
		if _, ok := applying.Response().(done); err == nil && !ok {
			err = ErrStopped // committed, but this node stopped before it applied it
		}
		f.resolve(classify(err))
	}()
	if left = time.Until(f.deadline); left <= 0 {
		// Raft has not taken it in time, and says so at once. "Unknown" must not come first: the proposer would wait for the
		// entry for as long as the node leads. One that it took in the very last moment ends with its commit or the reign.
		return
	}
	n.running.Go(func() {
		late := time.NewTimer(left)
		defer late.Stop()
		select {
		case <-f.done:
		case <-late.C:
			f.resolve(fmt.Errorf("%w: not committed within %v", ErrUnknown, n.timing.Propose))
		case <-n.stopped:
			f.resolve(fmt.Errorf("%w: %w", ErrUnknown, ErrStopped))
		}
	})
}

func (n *Node) refuseProposals() {
	for {
		select {
		case f := <-n.proposals:
			f.resolve(fmt.Errorf("%w: %w", ErrNotDone, ErrStopped))
		default:
			return
		}
	}
}
