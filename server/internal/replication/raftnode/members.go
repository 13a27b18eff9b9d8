package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const (
	// maxPromotionLag is how many entries a learner may be behind when it is promoted.
	maxPromotionLag   = 256
	membershipTimeout = 5 * time.Second
)

// NotCaughtUpError is returned by Promote for a learner that is too far behind.
type NotCaughtUpError struct {
	ID     string
	Behind uint64
}

func (e *NotCaughtUpError) Error() string {
	return fmt.Sprintf("node %s is %d entries behind", e.ID, e.Behind)
}

// ErrNotMember means that the configuration has no node with the given ID.
var ErrNotMember = errors.New("no such member of the cluster")

// ErrLastVoter is returned by Remove for the only voter.
var ErrLastVoter = errors.New("the last voter cannot be removed")

// ErrUnresponsive is returned by Promote for a learner that has stopped responding.
var ErrUnresponsive = errors.New("node is not responding")

// ErrNonVoting is returned by Promote for a gateway or standby.
var ErrNonVoting = errors.New("node is a permanent non-voter")

// ErrStillLeader is returned by Remove if the leader failed to step down for its own removal.
var ErrStillLeader = errors.New("node is the leader and could not transfer leadership")

// AddLearner adds a node as a learner, or updates the address of an existing member. Like all
// membership changes, it must be called on the leader.
func (n *Node) AddLearner(ctx context.Context, id, address string) error {
	failpoint.Reach("before-learner")
	return n.changeMembership(ctx, func(timeout time.Duration) error {
		return classify(n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, timeout).Error())
	})
}

// Move changes a member's address. It returns ErrNotMember instead of adding an unknown node.
func (n *Node) Move(ctx context.Context, id, address string) error {
	return n.changeMember(ctx, id, func(s raft.Server, timeout time.Duration) raft.IndexFuture {
		return n.raft.AddNonvoter(s.ID, raft.ServerAddress(address), 0, timeout) // does not demote a voter
	})
}

// Promote makes a learner a voter. The learner must be responsive and at most 256 entries behind,
// because the larger quorum could otherwise be out of reach.
func (n *Node) Promote(ctx context.Context, id string) error {
	s, ok := n.member(id)
	if !ok {
		return fmt.Errorf("%w: %s", ErrNotMember, id)
	}
	if s.Suffrage == raft.Voter {
		return nil
	}
	if datadir.KindOf(id) != datadir.Regular {
		return ErrNonVoting
	}
	if n.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	if err := n.CheckCaughtUp(id); err != nil {
		return err
	}
	failpoint.Reach("before-voter")
	return n.changeMember(ctx, id, func(s raft.Server, timeout time.Duration) raft.IndexFuture {
		return n.raft.AddVoter(s.ID, s.Address, 0, timeout)
	})
}

// Responsive reports whether a member has responded to this leader within the heartbeat timeout.
func (n *Node) Responsive(id string) bool {
	return time.Since(n.transport.Progress(raft.ServerID(id)).LastResponse()) <= n.timing.Heartbeat
}

// CheckCaughtUp returns ErrUnresponsive or a *NotCaughtUpError unless another member is responding to
// this leader and is at most 256 entries behind.
func (n *Node) CheckCaughtUp(id string) error {
	progress := n.transport.Progress(raft.ServerID(id))
	if !progress.LastResponse().IsZero() && !n.Responsive(id) {
		return ErrUnresponsive
	}
	last, match := n.raft.LastIndex(), progress.Match(n.raft.CurrentTerm())
	if match+maxPromotionLag < last || match == 0 {
		return &NotCaughtUpError{ID: id, Behind: last - min(match, last)}
	}
	return nil
}

// Demote makes a voter a learner. The caller must check that the other voters have a quorum. A leader
// does not demote itself, for the reason given at Remove.
func (n *Node) Demote(ctx context.Context, id string) error {
	if id == n.ID() {
		return fmt.Errorf("%w: a node cannot demote itself", ErrNotDone)
	}
	return n.changeMember(ctx, id, func(s raft.Server, timeout time.Duration) raft.IndexFuture {
		return n.raft.DemoteVoter(s.ID, 0, timeout)
	})
}

// Remove permanently removes a member.
//
// A leader does not write its own removal, which would make it a non-voter with uncommitted entries
// (see hooks.MustWithhold). It transfers leadership and returns ErrNotLeader, so that the caller
// retries on the new leader.
func (n *Node) Remove(ctx context.Context, id string) error {
	s, ok := n.member(id)
	if !ok {
		return fmt.Errorf("%w: %s", ErrNotMember, id)
	}
	if isVoter(s) && n.voterCount() == 1 {
		return ErrLastVoter
	}
	if id == n.ID() {
		if err := n.TransferLeadership(ctx, ""); err != nil && n.raft.State() == raft.Leader {
			return fmt.Errorf("%w: %w", ErrStillLeader, err)
		}
		return ErrNotLeader
	}
	var index uint64
	err := n.changeMember(ctx, id, func(s raft.Server, timeout time.Duration) raft.IndexFuture {
		f := n.raft.RemoveServer(s.ID, 0, timeout)
		if f.Error() == nil {
			index = f.Index()
		}
		return f
	})
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, removalNoticeTimeout)
		defer cancel()
		_ = n.await(ctx, func() error { n.notifyRemoved(ctx, s, index); return nil })
	}
	return err
}

const (
	removalNoticeTimeout  = time.Second // a member that misses the notice finds out by polling
	removalNoticeInterval = 50 * time.Millisecond
)

// notifyRemoved tells a member that its removal at index is committed. Raft stops replicating to
// the member before that point, which would leave it campaigning forever.
func (n *Node) notifyRemoved(ctx context.Context, to raft.Server, index uint64) {
	term := n.raft.CurrentTerm()
	prev := index // lowered if the member's log is shorter
	for ctx.Err() == nil {
		request, err := n.removalNotice(term, prev, index)
		if err != nil || n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term {
			return
		}
		var resp raft.AppendEntriesResponse
		err = n.transport.AppendOnce(to, request, &resp)
		if err == nil && resp.Success {
			return
		}
		if err == nil && resp.LastLog < prev {
			prev = resp.LastLog
			continue
		}
		select {
		case <-time.After(removalNoticeInterval):
		case <-ctx.Done():
			return
		case <-n.stopped:
			return
		}
	}
}

// removalNotice builds an append of the entries in (prev, index] that also commits them.
func (n *Node) removalNotice(term, prev, index uint64) (*raft.AppendEntriesRequest, error) {
	if index-prev > maxAppendEntries {
		return nil, fmt.Errorf("the member is %d entries behind", index-prev)
	}
	entries := make([]*raft.Log, 0, index-prev+1)
	for i := prev; i <= index; i++ {
		l := &raft.Log{}
		if err := n.logs.GetLog(i, l); err != nil {
			return nil, err
		}
		entries = append(entries, l)
	}
	return &raft.AppendEntriesRequest{
		RPCHeader: n.transport.Header(),
		Term:      term, LeaderCommitIndex: index,
		PrevLogEntry: prev, PrevLogTerm: entries[0].Term, Entries: entries[1:],
	}, nil
}

// changeMember runs do if id is still a member once earlier changes have finished. Without this
// check, Raft would add a concurrently removed member back.
func (n *Node) changeMember(ctx context.Context, id string, do func(raft.Server, time.Duration) raft.IndexFuture) error {
	return n.changeMembership(ctx, func(timeout time.Duration) error {
		s, ok := n.member(id)
		if !ok {
			return fmt.Errorf("%w: %s", ErrNotMember, id)
		}
		return classify(do(s, timeout).Error())
	})
}

// changeMembership serializes membership changes.
func (n *Node) changeMembership(ctx context.Context, do func(timeout time.Duration) error) error {
	select {
	case n.membershipLock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrNotDone, context.Cause(ctx))
	case <-n.stopped:
		return fmt.Errorf("%w: %w", ErrNotDone, ErrStopped)
	}
	timeout := membershipTimeout
	if d, ok := ctx.Deadline(); ok {
		timeout = min(timeout, max(time.Until(d), time.Millisecond))
	}
	return n.await(ctx, func() error {
		defer func() { <-n.membershipLock }()
		if !n.gate.enter(n.stopped) {
			return fmt.Errorf("%w: %w", ErrNotDone, ErrStopped)
		}
		defer n.gate.leave()
		return do(timeout)
	})
}

// await runs a blocking Raft call in a goroutine. It returns ErrUnknown if ctx is done or the node
// stops first.
func (n *Node) await(ctx context.Context, do func() error) error {
	result := make(chan error, 1)
	go func() { result <- do() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnknown, context.Cause(ctx))
	case <-n.stopped:
		return fmt.Errorf("%w: %w", ErrUnknown, ErrStopped)
	}
}

func (n *Node) voterCount() int {
	voters := 0
	for _, s := range n.configuration().Servers {
		if isVoter(s) {
			voters++
		}
	}
	return voters
}

// membership tracks committed configurations to detect this node's removal.
type membership struct {
	self  raft.ServerID
	added bool // the node was already a member at startup

	mu           sync.Mutex
	lastIncluded uint64 // index of the latest configuration that included this node
	latest       raft.Configuration
	latestIndex  uint64

	removeOnce sync.Once
}

func (m *membership) observe(index uint64, c raft.Configuration) { m.detectRemoval(index, c) }

// detectRemoval records c and reports whether it omits this node although an earlier configuration
// included it. Calls can be out of order, because a snapshot's configuration arrives while older
// entries are still being applied.
func (m *membership) detectRemoval(index uint64, c raft.Configuration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index >= m.latestIndex {
		m.latest, m.latestIndex = c, index
	}
	for _, s := range c.Servers {
		if s.ID == m.self {
			m.lastIncluded = max(m.lastIncluded, index)
			return false
		}
	}
	return m.lastIncluded > 0 && m.lastIncluded < index
}

// onConfiguration is called for every committed configuration.
func (n *Node) onConfiguration(index uint64, c raft.Configuration) {
	if n.members.detectRemoval(index, c) {
		n.Removed()
		return
	}
	if n.Added() {
		if err := n.dir.MarkAdded(); err != nil {
			n.log.Error("failed to record membership in the data directory", "error", err)
		}
	}
}

// Added reports whether a committed configuration has ever included this node.
func (n *Node) Added() bool {
	n.members.mu.Lock()
	defer n.members.mu.Unlock()
	return n.members.added || n.members.lastIncluded > 0
}

// Has reports whether id is in the latest committed configuration that this node has applied.
func (n *Node) Has(id string) bool {
	n.members.mu.Lock()
	defer n.members.mu.Unlock()
	return slices.ContainsFunc(n.members.latest.Servers, func(s raft.Server) bool { return string(s.ID) == id })
}

// ErrRemoved is returned by Node.Err after the node was removed from its cluster.
var ErrRemoved = errors.New("this node was removed from its cluster")

// Removed records that this node was removed, and stops it permanently. Call it when the leader reports
// that the node was removed while it was offline. It does nothing if the node has already stopped,
// because the directory may then be unlocked.
func (n *Node) Removed() {
	n.members.removeOnce.Do(func() {
		select {
		case <-n.stopped:
			return
		default:
		}
		if err := n.dir.MarkRemoved(); err != nil {
			n.log.Error("failed to record removal in the data directory", "error", err)
		}
		n.stop(ErrRemoved)
	})
}

func hasVote(c raft.Configuration, id raft.ServerID) bool {
	return slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == id && isVoter(s) })
}

func isVoter(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID != "" }
