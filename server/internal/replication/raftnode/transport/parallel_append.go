package transport

import (
	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// Parallel append
//
// hashicorp/raft writes an entry to the leader's disk and only then replicates it, so a commit
// takes two disk writes in sequence. Parallel append overlaps them. For example, with a
// follower that has acknowledged index 10:
//
//  1. Raft calls StoreLogs with entry 11. Before the write, the node calls SendEarly.
//  2. A sender goroutine sends entry 11. The follower stores it, and Progress.match becomes 11.
//  3. The leader's write finishes, and Raft calls AppendEntries with entry 11.
//  4. beginRequest waits for step 2 if necessary, finds the request redundant, and synthesizes
//     the successful response.
//
// These invariants make it safe:
//
//   - Raft sees no acknowledgement before its own write is durable, so the commit rule is
//     unchanged. If the leader crashes before step 3, entry 11 is an ordinary uncommitted entry.
//   - A synthesized response covers only entries that the follower acknowledged in the same leader
//     term, with no failed append since.
//   - Early entries directly follow Progress.match. Raft alone repairs a lagging follower.
//   - Raft and the sender together have at most one append in flight per follower.
//   - Leadership is checked again after the commit index is read (see runSender).

// maxQueuedEntries bounds the early entries waiting for a busy follower. The proposer normally has
// two entries in flight.
const maxQueuedEntries = 8

// SendEarly starts sending entries that the leader is about to write. prev is the entry before
// them. SendEarly does not block, and does nothing if the follower is behind.
func (t *Transport) SendEarly(to raft.Server, prev Position, logs []*raft.Log) {
	if p := t.Progress(to.ID); p.queueEntries(to.Address, prev, logs) {
		t.Go(func() { t.runSender(p) })
	}
}

// SendCommit notifies a follower that the log is committed up to an entry of the leader's own term.
// It does not block.
func (t *Transport) SendCommit(to raft.Server, committed Position) {
	if p := t.Progress(to.ID); p.queueCommit(to.Address, committed) {
		t.Go(func() { t.runSender(p) })
	}
}

// queueEntries queues logs if they directly follow the queued, in-flight or acknowledged entries.
// It reports whether the caller must start the sender.
func (p *Progress) queueEntries(address raft.ServerAddress, prev Position, logs []*raft.Log) (startSender bool) {
	term := logs[0].Term
	p.mu.Lock()
	defer p.mu.Unlock()
	switch n := len(p.queue); {
	case n > 0 && p.queue[n-1].Index == prev.Index && p.queue[n-1].Term == term && n+len(logs) <= maxQueuedEntries:
		p.queue = append(p.queue, logs...)
	case p.match == Position{prev.Index, term}, p.inFlight && p.sent == Position{prev.Index, term}:
		p.queuePrev, p.queue = prev, append([]*raft.Log(nil), logs...)
	default:
		p.queue = nil // lagging or unreachable: leave it to Raft
		return false
	}
	return p.claimSenderLocked(address)
}

// queueCommit queues a commit notification and reports whether the caller must start the sender.
func (p *Progress) queueCommit(address raft.ServerAddress, committed Position) (startSender bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if committed.Term > p.pendingCommit.Term || committed.Term == p.pendingCommit.Term && committed.Index > p.pendingCommit.Index {
		p.pendingCommit = committed
	}
	return p.claimSenderLocked(address)
}

func (p *Progress) claimSenderLocked(address raft.ServerAddress) (startSender bool) {
	startSender = !p.senderRunning
	p.address, p.senderRunning = address, true
	return startSender
}

// nextRequest waits until no append is in flight, builds a request from the queued work and marks
// it as in flight. If it returns nil, the sender must exit.
func (p *Progress) nextRequest(
	leads func(term uint64, id raft.ServerID, address raft.ServerAddress) bool,
) (*raft.AppendEntriesRequest, raft.ServerAddress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.inFlight {
		p.idle.Wait()
	}
	args := p.entriesRequestLocked()
	if args == nil {
		args = p.commitRequestLocked()
	}
	p.queue, p.pendingCommit = nil, Position{} // either request carries the commit index
	if args == nil || !leads(args.Term, p.id, p.address) {
		p.senderRunning = false
		return nil, ""
	}
	p.inFlight, p.sent = true, Position{lastIndexOf(args), args.Term}
	return args, p.address
}

func (p *Progress) entriesRequestLocked() *raft.AppendEntriesRequest {
	logs, prev := p.queue, p.queuePrev
	for len(logs) > 0 && logs[0].Index <= p.match.Index && p.match.Term == logs[0].Term {
		prev, logs = Position{logs[0].Index, logs[0].Term}, logs[1:]
	}
	if len(logs) == 0 || p.match != (Position{prev.Index, logs[0].Term}) {
		return nil
	}
	return &raft.AppendEntriesRequest{
		Term: logs[0].Term, PrevLogEntry: prev.Index, PrevLogTerm: prev.Term, Entries: logs}
}

// commitRequestLocked returns nil if the follower lacks the entry or knows that it is committed.
func (p *Progress) commitRequestLocked() *raft.AppendEntriesRequest {
	commit := p.pendingCommit
	if p.match.Term != commit.Term || p.match.Index < commit.Index || p.ackedCommit >= commit.Index {
		return nil
	}
	return &raft.AppendEntriesRequest{Term: commit.Term, PrevLogEntry: commit.Index, PrevLogTerm: commit.Term}
}

// runSender sends a follower's queued work until none is left.
func (t *Transport) runSender(p *Progress) {
	for {
		args, address := p.nextRequest(t.node.Leads)
		if args == nil {
			return
		}
		if t.watchdog.Stalled() {
			p.endRequest(args, false)
			continue
		}
		failpoint.Reach("before-early-send")
		t.FillHeader(args)
		// If this node was deposed meanwhile, the commit index just read may be the new leader's.
		// Sending it would commit this node's stale entries on the follower.
		if !t.node.Leads(args.Term, p.id, address) {
			p.endRequest(args, false)
			continue
		}
		var resp raft.AppendEntriesResponse
		err := t.withReconnect(p.id, func() error {
			return t.NetworkTransport.AppendEntries(p.id, DialAddress(p.id, address), args, &resp)
		})
		failpoint.Reach("after-early-send")
		p.endRequest(args, err == nil && resp.Success)
	}
}

// FillHeader sets the RPC header and the commit index of an append that Raft did not build. The
// caller must check afterwards that this node still leads args.Term.
func (t *Transport) FillHeader(args *raft.AppendEntriesRequest) {
	args.RPCHeader = t.Header()
	args.LeaderCommitIndex = min(t.node.CommitIndex(), lastIndexOf(args)) // see AppendEntries
}
