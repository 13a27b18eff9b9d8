package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// Two incarnations of a cluster would grant the same locks, so one of them stops when their nodes meet in a
// handshake (HF-23.6, HF-23.9). The later one normally wins, because its tokens are higher. The
// exception is a restored or recovered node that no other node has joined. It is probably a mistake if the
// old cluster still has a quorum, so it yields.
//
// For example, n3 loses its disk and the operator restores a backup there:
//
//   - If n1 and n2 are running, or start while n3 waits, n3 yields before it has served a client.
//   - If they are cut off from n3, both sides serve until the partition heals. Then n3 yields.
//   - If they are down until n3 serves, they stop as obsolete when they start, before they serve.

const (
	// listenWait is how long a recovered node listens for a cluster that its --join does not lead to. It covers
	// the slowest regular dial, which is that of a promoted standby to the old region; see watchIncarnations.
	listenWait = 2 * pollInterval
	// unreachableWait is how long a recovered node waits for unreachable addresses in --join. It covers a
	// supervisor that starts the old nodes a little later, and ends within the default timeout of clients.
	unreachableWait = 6 * time.Second
	// electionWait is how long a node that has lost its leader is not displaced by a provisional one.
	electionWait = 5 * time.Second
)

// Referee decides whether this node stops because of a node of another cluster or incarnation. It exists
// from the opening of the peer port, and is safe for concurrent use.
type Referee struct {
	dir     *datadir.Dir
	empty   bool // when the directory was opened
	waiting atomic.Bool
	manager atomic.Pointer[Manager] // nil until Raft is open

	waitingFor atomic.Pointer[error]     // see WaitingFor
	oldCaller  atomic.Pointer[oldCaller] // the last old node that dialed this one
}

type oldCaller struct {
	node string
	at   time.Time
}

// NewReferee returns the Referee of the node in dir, which must not have opened Raft yet.
func NewReferee(dir *datadir.Dir) *Referee {
	r := &Referee{dir: dir, empty: dir.ClusterID() == "" || dir.Joining()}
	r.waiting.Store(dir.Provisional() && dir.Bootstrapping())
	if r.waiting.Load() {
		r.waitingFor.Store(new(errListening))
	}
	return r
}

// Attach lets r observe the Raft node.
func (r *Referee) Attach(m *Manager) { r.manager.Store(m) }

// Standing implements peerport.Config.Standing.
func (r *Referee) Standing() peerport.Standing {
	// A gateway or standby cannot know whether the only regular member is provisional.
	standing := peerport.Standing{Empty: r.empty, Waiting: r.waiting.Load(), Provisional: r.dir.Provisional() || r.kind() != datadir.Regular}
	if m := r.manager.Load(); m != nil {
		standing.Empty = !m.node.Added()
		standing.Provisional = standing.Provisional && !m.hasSecondRegular()
		standing.Quorum = m.caughtUp.Load() && m.config.IsLeader()
	}
	return standing
}

func (r *Referee) kind() datadir.Kind { return datadir.KindOf(r.dir.NodeID()) }

// hasSecondRegular reports whether the cluster has more than one regular member.
func (m *Manager) hasSecondRegular() bool {
	return len(slices.DeleteFunc(m.node.Members(), func(member raftnode.Member) bool { return member.Kind() != datadir.Regular })) > 1
}

// Rejoin is the error with which a node that has no state of its own stops in order to join a later
// incarnation. The caller must pass it to OpenDir.
type Rejoin struct {
	incarnation datadir.Incarnation
	address     string
}

func (*Rejoin) Error() string { return "the node stopped to join its recovered cluster" }

// Judge returns the error with which this node must stop after an encounter, or nil. If the data directory
// must not be used again, Judge has marked it, so that the node cannot restart.
func (r *Referee) Judge(e peerport.Encounter) error {
	ours, theirs := datadir.ParseIncarnation(e.Self.Cluster), datadir.ParseIncarnation(e.Other.Cluster)
	m, other := r.manager.Load(), fmt.Sprintf("node %s at %s", e.Other.Node, e.Addr)
	if ours.ClusterID != theirs.ClusterID {
		// This node has taken a member's address, most likely because it restarted with --bootstrap (HF-10.9).
		if e.Raft && !e.Dialed && e.Other.Quorum && m != nil && len(m.node.Members()) == 1 && !e.Self.Empty {
			evidence := fmt.Sprintf("%s expects a member of cluster %s at this address", other, theirs.ClusterID)
			if len(m.config.Join) > 0 && !m.config.Bootstrap { // a member's flags with the wrong directory, which must stay usable
				return &datadir.StartError{Failure: datadir.WrongCluster, Dir: r.dir.Path(),
					Problem: "belongs to cluster " + ours.ClusterID, Err: errors.New(evidence)}
			}
			return r.dir.MarkYielded(evidence)
		}
		return nil
	}
	if !e.Dialed && isOldVoter(e.Other) {
		r.oldCaller.Store(&oldCaller{e.Other.Node, time.Now()})
	}
	switch {
	case e.Other.Quorum && (e.Self.Waiting || e.Self.Provisional && r.kind() == datadir.Regular && ours.Supersedes(theirs)):
		return r.dir.MarkYielded(fmt.Sprintf("%s serves epoch %d, and this node was restored or recovered to epoch %d", other, theirs.Epoch, ours.Epoch))
	case !e.Dialed: // a later incarnation that dials in may be a rehearsal
		return nil
	case !theirs.Supersedes(ours), e.Other.Empty, e.Other.Waiting && !e.Self.Waiting:
		return nil
	case e.Other.Provisional && m != nil && m.caughtUp.Load() && m.node.Leaderless() < electionWait:
		return nil
	case e.Self.Empty || r.kind() == datadir.Gateway:
		return &Rejoin{theirs, e.Addr}
	case theirs.Epoch == ours.Epoch:
		return r.dir.MarkSuperseded(fmt.Sprintf("%s comes from a separate recovery to epoch %d", other, theirs.Epoch))
	}
	return r.dir.MarkSuperseded(fmt.Sprintf("%s is in epoch %d, and this node is in epoch %d", other, theirs.Epoch, ours.Epoch))
}

// isOldVoter reports whether a node of another incarnation could become part of a quorum.
func isOldVoter(p peerport.Peer) bool {
	return datadir.KindOf(p.Node) == datadir.Regular && !p.Empty && !p.Waiting
}

var errListening = errors.New("listening for nodes from before the restore or recovery")

// WaitingFor returns the reason why a restored or recovered node does not serve yet, or nil.
func (r *Referee) WaitingFor() error {
	if reason := r.waitingFor.Load(); reason != nil {
		return *reason
	}
	return nil
}

// AwaitOldCluster blocks the first start of a restored or recovered node until the old cluster seems to be
// gone (HF-23.9). The errors of Judge must be sent to fatal, from which this method takes and returns them.
func (r *Referee) AwaitOldCluster(ctx context.Context, config DiscoveryConfig, fatal <-chan error) error {
	surveyor := recovery.Surveyor{Prober: config.Port, LookupHost: config.LookupHost}
	started, logged := time.Now(), ""
	for {
		reason := r.objection(surveyor.Survey(ctx, config.Join), time.Since(started))
		select {
		case err := <-fatal:
			return err
		default:
		}
		if ctx.Err() != nil {
			return &JoinError{r.WaitingFor()}
		}
		if reason == nil {
			if err := r.dir.CheckFresh(); err != nil {
				return err
			}
			r.waitingFor.Store(nil)
			r.waiting.Store(false)
			return nil
		}
		r.waitingFor.Store(&reason)
		if time.Since(started) > discoveryWarnAfter && reason.Error() != logged {
			logged = reason.Error()
			config.Logger.Warn("waiting to start the recovered cluster", "reason", reason)
		}
		sleep.For(ctx, initialJoinBackoff)
	}
}

// objection returns the reason to keep waiting after a survey of --join, or nil.
func (r *Referee) objection(found []recovery.Sighting, waited time.Duration) error {
	const advice = "if the old cluster can regain its quorum, start its other nodes; otherwise stop that one, and start it with an empty data directory"
	if caller := r.oldCaller.Load(); caller != nil && time.Since(caller.at) < 2*pollInterval {
		return fmt.Errorf("node %s still has the old cluster's data; %s", caller.node, advice)
	}
	var reason error
	if waited < listenWait {
		reason = errListening
	}
	for _, s := range found {
		switch {
		case !s.Listening():
			if waited < unreachableWait {
				reason = fmt.Errorf("%s may be a node of the old cluster that is starting; waiting up to %v for it", s.Address, unreachableWait)
			}
		case s.Err != nil:
			return fmt.Errorf("%s may be a node of the old cluster, and cannot be asked; resume or stop it, or correct the TLS settings: %w", s.Address, s.Err)
		case s.In(r.dir.ClusterID()) && s.Cluster != r.dir.Incarnation().String() && isOldVoter(s.Peer):
			return fmt.Errorf("node %s still has the old cluster's data; %s", s.Node, advice)
		}
	}
	return reason
}
