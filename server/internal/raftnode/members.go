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
)

// State of a node in its cluster.
type State string

// The states.
const (
	Leader    State = "leader"
	Follower  State = "follower"
	Candidate State = "candidate"
	Stopped   State = "stopped"
)

// Member of the cluster.
type Member struct {
	ID      string
	Address string // of its peer port
	Voter   bool   // otherwise it learns: it gets the log, but neither votes nor counts
	Leader  bool
}

const (
	// caughtUp entries behind the leader a learner may be when it is made a voter.
	caughtUp      = 256
	memberTimeout = 5 * time.Second
)

// NotCaughtUpError says that a learner cannot become a voter yet.
type NotCaughtUpError struct {
	ID     string
	Behind uint64
}

func (e *NotCaughtUpError) Error() string {
	return fmt.Sprintf("node %s is %d entries behind", e.ID, e.Behind)
}

// ErrNotMember says that there is no such member.
var ErrNotMember = errors.New("no such member of the cluster")

// ErrLastVoter says that a cluster cannot lose its last voter.
var ErrLastVoter = errors.New("the last voter cannot be removed")

// ErrNoAnswer says that a learner cannot become a voter, because it does not answer the leader.
var ErrNoAnswer = errors.New("it does not answer")

// ErrStillLeads says that a leader was not removed, because it could not hand over.
var ErrStillLeads = errors.New("it leads, and cannot hand over")

// State of this node.
func (n *Node) State() State {
	switch n.raft.State() {
	case raft.Leader:
		return Leader
	case raft.Candidate:
		return Candidate
	case raft.Shutdown:
		return Stopped
	}
	return Follower
}

// Term is the current term.
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// Leader is the leader as this node knows it, both empty if it knows none.
func (n *Node) Leader() (nodeID, peerAddr string) {
	addr, id := n.raft.LeaderWithID()
	return string(id), string(addr)
}

// Leaderless is for how long this node has known no leader, since its start if it never knew one;
// zero if it knows one.
func (n *Node) Leaderless() time.Duration {
	if id, _ := n.Leader(); id != "" {
		return 0
	}
	return time.Since(*n.leaderLost.Load())
}

// sawLeader is called by Raft, on its main loop, with everything that it lets observers know.
func (n *Node) sawLeader(o *raft.Observation) bool {
	if _, changed := o.Data.(raft.RaftState); changed {
		n.trans.forfeited.Store(0)
	}
	if seen, ok := o.Data.(raft.LeaderObservation); ok {
		if seen.LeaderID == "" {
			n.loseLeader()
		}
		n.news.tell()
	}
	return false // there is no channel to send it to
}

// News gives a channel that is closed when another leader is known, or none, and when this node begins
// to lead or ceases to.
func (n *Node) News() <-chan struct{} { return n.news.wait() }

func (n *Node) loseLeader() {
	now := time.Now()
	n.leaderLost.Store(&now)
}

// Members of the cluster as this node knows them; the latest change may not be committed yet.
func (n *Node) Members() []Member {
	leader, _ := n.Leader()
	servers := n.configuration().Servers
	members := make([]Member, len(servers))
	for i, s := range servers {
		members[i] = Member{
			ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter, Leader: string(s.ID) == leader}
	}
	return members
}

func (n *Node) configuration() raft.Configuration { return n.raft.GetConfiguration().Configuration() }

func (n *Node) member(id string) (raft.Server, bool) {
	for _, s := range n.configuration().Servers {
		if string(s.ID) == id {
			return s, true
		}
	}
	return raft.Server{}, false
}

// leads tells whether this node leads that term and id is a member at that address.
func (n *Node) leads(term uint64, id raft.ServerID, address raft.ServerAddress) bool {
	s, ok := n.member(string(id))
	return ok && s.Address == address && n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term
}

// withholds tells whether the leader of a term has to keep the entries up to an index from a node for now. One that is no voter
// gets only what is committed, its own removal too. It does not stand for election, but some may still or already need its vote,
// and it would refuse them for a log that is longer than theirs.
func (n *Node) withholds(term uint64, id raft.ServerID, index uint64) bool {
	members := n.configuration()
	if newest := n.trans.members.Load(); newest != nil && newest.term == term {
		members = newest.Configuration
	}
	return index > n.raft.CommitIndex() && !hasVote(members, id)
}

// AddLearner adds a node that has no vote yet, or changes the address of a member. Only the leader
// can, as with all below.
func (n *Node) AddLearner(ctx context.Context, id, address string) error {
	failpoint.Reach("before-learner")
	return n.change(ctx, func(timeout time.Duration) error {
		return classify(n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, timeout).Error())
	})
}

// Move changes the address of a member, and adds nobody.
func (n *Node) Move(ctx context.Context, id, address string) error {
	return n.changeMember(ctx, id, func(s raft.Server, timeout time.Duration) raft.IndexFuture {
		return n.raft.AddNonvoter(s.ID, raft.ServerAddress(address), 0, timeout) // a voter stays one
	})
}

// Promote gives a learner its vote, provided that it answers and has nearly all of the log: otherwise the
// cluster could lose its majority by gaining a member.
func (n *Node) Promote(ctx context.Context, id string) error {
	s, ok := n.member(id)
	if !ok {
		return fmt.Errorf("%w: %s", ErrNotMember, id)
	}
	if s.Suffrage == raft.Voter {
		return nil
	}
	if n.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	learner := n.trans.follower(s.ID)
	if at := learner.lastAnswer(); !at.IsZero() && time.Since(at) > n.timing.Heartbeat {
		return ErrNoAnswer
	}
	last, has := n.raft.LastIndex(), learner.confirmed(n.raft.CurrentTerm())
	if has+caughtUp < last || has == 0 {
		return &NotCaughtUpError{ID: id, Behind: last - min(has, last)}
	}
	failpoint.Reach("before-voter")
	return n.changeMember(ctx, id, func(s raft.Server, timeout time.Duration) raft.IndexFuture {
		return n.raft.AddVoter(s.ID, s.Address, 0, timeout)
	})
}

// Remove takes a member out of the cluster for good. A leader does not remove itself, for the reason of withholds: it
// hands over, and returns ErrNotLeader so that the next one is asked.
func (n *Node) Remove(ctx context.Context, id string) error {
	s, ok := n.member(id)
	if !ok {
		return fmt.Errorf("%w: %s", ErrNotMember, id)
	}
	if isVoter(s) && n.voters() == 1 {
		return ErrLastVoter
	}
	if id == n.ID() {
		if err := n.TransferLeadership(ctx, ""); err != nil && n.raft.State() == raft.Leader {
			return fmt.Errorf("%w: %w", ErrStillLeads, err)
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
		ctx, cancel := context.WithTimeout(ctx, goodbyeFor)
		defer cancel()
		_ = n.await(ctx, func() error { n.sayGoodbye(ctx, s, index); return nil })
	}
	return err
}

const (
	goodbyeFor   = time.Second // a member that has not heard it by then finds out by asking
	goodbyeEvery = 50 * time.Millisecond
)

// sayGoodbye tells a removed member that its removal is committed. Raft stops sending to it before
// that, and so leaves it asking for votes that nobody gives it.
func (n *Node) sayGoodbye(ctx context.Context, to raft.Server, index uint64) {
	term := n.raft.CurrentTerm()
	after := index // the entry after which the member's log is to be continued
	for ctx.Err() == nil {
		request, err := n.goodbye(term, after, index)
		if err != nil || n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term {
			return
		}
		var resp raft.AppendEntriesResponse
		err = n.trans.NetworkTransport.AppendEntries(to.ID, at(to.ID, to.Address), request, &resp)
		if err == nil && resp.Success {
			return
		}
		if err == nil && resp.LastLog < after {
			after = resp.LastLog
			continue
		}
		select {
		case <-time.After(goodbyeEvery):
		case <-ctx.Done():
			return
		case <-n.stopped:
			return
		}
	}
}

// goodbye is an append of the entries after one index up to another, which is committed.
func (n *Node) goodbye(term, after, index uint64) (*raft.AppendEntriesRequest, error) {
	if index-after > appendMax {
		return nil, fmt.Errorf("the member is %d entries behind", index-after)
	}
	entries := make([]*raft.Log, 0, index-after+1)
	for i := after; i <= index; i++ {
		l := &raft.Log{}
		if err := n.logs.GetLog(i, l); err != nil {
			return nil, err
		}
		entries = append(entries, l)
	}
	self := []byte(n.trans.LocalAddr())
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.ID()), Addr: self},
		Term:      term, LeaderCommitIndex: index,
		PrevLogEntry: after, PrevLogTerm: entries[0].Term, Entries: entries[1:],
	}, nil
}

// changeMember changes a node that is still a member when the changes before are over. Raft would add it again.
func (n *Node) changeMember(ctx context.Context, id string, do func(raft.Server, time.Duration) raft.IndexFuture) error {
	return n.change(ctx, func(timeout time.Duration) error {
		s, ok := n.member(id)
		if !ok {
			return fmt.Errorf("%w: %s", ErrNotMember, id)
		}
		return classify(do(s, timeout).Error())
	})
}

// change makes one change of the members at a time.
func (n *Node) change(ctx context.Context, do func(timeout time.Duration) error) error {
	select {
	case n.changing <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrNotDone, context.Cause(ctx))
	case <-n.stopped:
		return fmt.Errorf("%w: %w", ErrNotDone, ErrStopped)
	}
	timeout := memberTimeout
	if d, ok := ctx.Deadline(); ok {
		timeout = min(timeout, max(time.Until(d), time.Millisecond))
	}
	return n.await(ctx, func() error {
		defer func() { <-n.changing }()
		if !n.gate.enter(n.stopped) {
			return fmt.Errorf("%w: %w", ErrNotDone, ErrStopped)
		}
		defer n.gate.leave()
		return do(timeout)
	})
}

// await runs something of Raft that may block, at most until ctx or the node ends.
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

func (n *Node) voters() int {
	voters := 0
	for _, s := range n.configuration().Servers {
		if isVoter(s) {
			voters++
		}
	}
	return voters
}

// membership notices when this node is removed.
type membership struct {
	self  raft.ServerID
	added bool // before the node was started

	mu     sync.Mutex
	had    uint64 // index of the latest configuration that had this node
	latest raft.Configuration
	since  uint64 // index of latest

	leave sync.Once
}

func (m *membership) saw(index uint64, c raft.Configuration) { m.gone(index, c) }

// gone tells whether a configuration is without this node although an earlier one had it. A snapshot
// brings a configuration while older ones are still being applied, so their order is told by the index.
func (m *membership) gone(index uint64, c raft.Configuration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index >= m.since {
		m.latest, m.since = c, index
	}
	for _, s := range c.Servers {
		if s.ID == m.self {
			m.had = max(m.had, index)
			return false
		}
	}
	return m.had > 0 && m.had < index
}

// configured is told every configuration that is committed.
func (n *Node) configured(index uint64, c raft.Configuration) {
	if n.members.gone(index, c) {
		n.leaveForGood()
		return
	}
	if n.Added() {
		if err := n.dir.added(); err != nil {
			n.log.Error("cannot note the membership in the data directory", "error", err)
		}
	}
}

// Added tells whether the node was ever a member of its cluster for sure: Members also shows what is not committed, and
// may be forgotten when another node leads.
func (n *Node) Added() bool {
	n.members.mu.Lock()
	defer n.members.mu.Unlock()
	return n.members.added || n.members.had > 0
}

// Has tells whether a node is a member by the latest configuration that is committed, as far as this node has applied
// the log.
func (n *Node) Has(id string) bool {
	n.members.mu.Lock()
	defer n.members.mu.Unlock()
	return slices.ContainsFunc(n.members.latest.Servers, func(s raft.Server) bool { return string(s.ID) == id })
}

// ErrRemoved is why a node ends that was removed from its cluster.
var ErrRemoved = errors.New("this node was removed from its cluster")

// Removed ends this node, which has heard from the leader that it was removed while it was away.
func (n *Node) Removed() { n.leaveForGood() }

// leaveForGood ends a node that was removed, unless it has ended: its directory may be closed then.
func (n *Node) leaveForGood() {
	n.members.leave.Do(func() {
		select {
		case <-n.stopped:
			return
		default:
		}
		if err := n.dir.removed(); err != nil {
			n.log.Error("cannot note the removal in the data directory", "error", err)
		}
		n.end(ErrRemoved)
	})
}

func hasVote(c raft.Configuration, id raft.ServerID) bool {
	return slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == id && isVoter(s) })
}

func isVoter(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID != "" }
