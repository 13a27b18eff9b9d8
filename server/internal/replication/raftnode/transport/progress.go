package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxResponseAge is how recently a follower must have responded for a response to be
	// synthesized. Raft counts every response towards the leader's lease.
	maxResponseAge = 100 * time.Millisecond
	// commitResendInterval is how often an unchanged commit index is sent again.
	commitResendInterval = time.Second
)

// Position is a log index paired with a term. The zero value means unknown.
type Position struct{ Index, Term uint64 }

// Progress is this node's view of a peer's replication state. It is safe for concurrent use.
//
// The terms in sent, match and snapshot are the leader's term at the time of the request, not the
// term of the entry.
type Progress struct {
	id               raft.ServerID
	voteRejectedTerm atomic.Uint64 // last term in which the peer denied this node its vote

	mu       sync.Mutex // guards the fields below
	idle     *sync.Cond // signaled when inFlight becomes false
	inFlight bool       // an append other than a heartbeat is outstanding
	sent     Position   // last index of that append

	// match is the last index that the follower acknowledged. A failed append resets it to zero.
	match        Position
	lastResponse time.Time // last success in match.Term, including heartbeats

	// ackedCommit is the commit index that the follower is known to have. Followers forget it on
	// restart, so a network error resets it to zero.
	ackedCommit   uint64
	ackedCommitAt time.Time

	// snapshot is the last index of the snapshot being sent. It stays set until the next append ends.
	snapshot Position

	// Work for the sender goroutine; see parallel_append.go.
	address       raft.ServerAddress
	queue         []*raft.Log // consecutive entries of one term
	queuePrev     Position    // the entry before queue[0]
	pendingCommit Position    // commit index to announce
	senderRunning bool
}

func newProgress(id raft.ServerID) *Progress {
	p := &Progress{id: id}
	p.idle = sync.NewCond(&p.mu)
	return p
}

// beginRequest waits until no append is in flight and marks args as in flight; the caller must then
// call endRequest. If args is or becomes redundant, it fills in resp and returns true instead.
func (p *Progress) beginRequest(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (synthesized bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if p.isRedundant(args) {
			*resp = raft.AppendEntriesResponse{
				RPCHeader: args.RPCHeader, Term: args.Term, LastLog: p.match.Index, Success: true}
			return true
		}
		if !p.inFlight {
			p.inFlight, p.sent = true, Position{lastIndexOf(args), args.Term}
			return false
		}
		p.idle.Wait()
	}
}

// isRedundant reports whether the follower responded recently and would learn nothing from args. A
// request without entries carries only the commit index. Raft sends one every few milliseconds even
// when the index is unchanged. The caller must hold mu.
func (p *Progress) isRedundant(args *raft.AppendEntriesRequest) bool {
	if p.match.Term != args.Term || p.match.Index < lastIndexOf(args) || time.Since(p.lastResponse) >= maxResponseAge {
		return false
	}
	return len(args.Entries) > 0 || p.ackedCommit >= args.LeaderCommitIndex && time.Since(p.ackedCommitAt) < commitResendInterval
}

// endRequest records the result of the in-flight append.
func (p *Progress) endRequest(args *raft.AppendEntriesRequest, acked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if acked {
		p.recordAck(args)
	} else {
		// The follower may have been restored from an older disk image, so forget its progress.
		p.match, p.queue = Position{}, nil
	}
	p.inFlight, p.snapshot = false, Position{}
	p.idle.Broadcast()
}

func (p *Progress) recordAck(args *raft.AppendEntriesRequest) {
	match, now := Position{lastIndexOf(args), args.Term}, time.Now()
	if p.match.Term != match.Term {
		p.ackedCommit = 0
	} else {
		match.Index = max(match.Index, p.match.Index) // Raft's request may trail an early one
	}
	if commit := min(args.LeaderCommitIndex, lastIndexOf(args)); commit >= p.ackedCommit {
		p.ackedCommit, p.ackedCommitAt = commit, now
	}
	p.match, p.lastResponse = match, now
}

// recordHeartbeat records a successful heartbeat.
func (p *Progress) recordHeartbeat(term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.match.Term == term {
		p.lastResponse = time.Now()
	}
}

// resetAckedCommit is called after a network error, since the follower may have restarted.
func (p *Progress) resetAckedCommit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ackedCommit = 0
}

func lastIndexOf(args *raft.AppendEntriesRequest) uint64 {
	return args.PrevLogEntry + uint64(len(args.Entries))
}

// Match returns the last index that the follower acknowledged in the given leader term, or 0.
func (p *Progress) Match(term uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.match.Term == term {
		return p.match.Index
	}
	return 0
}

// RejectedVote reports whether the peer denied this node its vote in term.
func (p *Progress) RejectedVote(term uint64) bool { return p.voteRejectedTerm.Load() == term }

// LastResponse returns the time of the last successful response, or zero if there was none.
func (p *Progress) LastResponse() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastResponse
}

// ResumeIndex returns the index after which replication continues in the given leader term, or 0 if
// the follower is unresponsive.
func (p *Progress) ResumeIndex(term uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.snapshot.Term == term:
		return p.snapshot.Index
	case p.match.Term == term && time.Since(p.lastResponse) < Timeout:
		return p.match.Index
	}
	return 0
}

// SetSnapshot records the last index of the snapshot being sent. The zero Position clears it.
func (p *Progress) SetSnapshot(snapshot Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.snapshot = snapshot
}
