package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// A node joins a cluster in three steps, and resumes at the right step after a restart:
//
//   1. It learns the cluster ID by discovery and persists it.
//   2. It asks the leader to add it as a learner.
//   3. It catches up, and the leader promotes it if it is needed as a voter; see runAutopilot.

// OpenDir opens the data directory. It first replaces the node if it has stopped with follow, which may be nil,
// or if it was removed and rejoin is set (HF-26.7). The new node belongs to the old one's cluster from the
// start, so it can never help to bootstrap another.
func OpenDir(ctx context.Context, path string, opts datadir.Options, rejoin bool, follow *Rejoin, log *slog.Logger) (*datadir.Dir, error) {
	if follow == nil {
		dir, err := datadir.OpenWith(ctx, path, opts)
		if failed, ok := errors.AsType[*datadir.StartError](err); !ok || failed.Failure != datadir.Removed || !rejoin {
			return dir, err
		}
	}
	oldID, incarnation, err := datadir.Identify(path)
	if err != nil {
		return nil, err
	}
	opts.Kind = datadir.KindOf(oldID) // a promoted standby may still have its old flags
	message, peers := "node was removed from the cluster; rejoining as a new member", []string(nil)
	if follow != nil {
		message, incarnation, peers = "the cluster was recovered; rejoining as a new member", follow.incarnation, []string{follow.address}
	}
	movedTo, err := recovery.Rejoin(ctx, path, opts, incarnation, peers...)
	if err != nil {
		return nil, err
	}
	log.Warn(message, "old_node", oldID, "old_data", movedTo)
	return datadir.OpenWith(ctx, path, opts)
}

// joinLoop makes this node a member at its current address. It keeps checking after it succeeds,
// because the local Raft configuration may have been stale.
func (m *Manager) joinLoop(ctx context.Context) {
	j, lastWarning := joiner{Manager: m}, ""
	for backoff := initialJoinBackoff; ; {
		switch done, err := j.nextStep(ctx); {
		case done:
			backoff = pollInterval
		case err != nil:
			level := slog.LevelDebug
			backoff = min(2*backoff, maxJoinBackoff)
			if backoff == maxJoinBackoff && err.Error() != lastWarning {
				level, lastWarning = slog.LevelWarn, err.Error()
			}
			m.log.Log(ctx, level, "failed to register as a member; retrying", "error", err)
		default:
			backoff = initialJoinBackoff
		}
		if !sleep.For(ctx, backoff) {
			return
		}
	}
}

// joiner holds the state of joinLoop.
type joiner struct {
	*Manager
	wasMember bool // the node has been a member at some point
}

// nextStep asks the leader to add or move this node, if necessary.
//
// A former member sends no request, because it would undo its own removal. A node whose addition is
// not known to be committed asks to be added again, because a leader change may have discarded it.
func (j *joiner) nextStep(ctx context.Context) (done bool, err error) {
	self, isMember := j.member(j.node.ID())
	moved := self.Address != j.port.Addr()
	added := j.node.Added()
	j.wasMember = j.wasMember || isMember || added
	switch {
	case isMember && !moved && (self.Voter || added):
		return true, nil
	case j.wasMember && !isMember, j.node.Rollback().CopyAt() != "":
		return false, nil
	}
	request := &peerv1.AdminRequest{Identity: guard.NodeIdentity(j.node.ID())}
	registration := &v1.AddMemberRequest{NodeId: j.node.ID(), PeerAddress: j.port.Addr()}
	if added { // unlike AddMember, this fails if the node was removed while offline
		request.Call = &peerv1.AdminRequest_MoveMember{MoveMember: registration}
	} else {
		request.Call = &peerv1.AdminRequest_AddMember{AddMember: registration}
	}
	leader, err := j.findLeader(ctx)
	if err != nil {
		return false, err
	}
	response, err := j.peers.Client(leader).Admin(ctx, request)
	if err != nil {
		return false, err
	}
	if detail := response.GetError(); detail != nil {
		return false, errors.New(detail.GetMessage())
	}
	return false, nil
}

// findLeader returns the leader's peer address. Unless Raft knows a remote leader, it queries
// Config.Join and the other members.
func (m *Manager) findLeader(ctx context.Context) (string, error) {
	if id, addr := m.node.Leader(); id != "" && id != m.node.ID() {
		return addr, nil
	}
	errs := []error{errors.New("no known leader")}
	for _, entry := range slices.DeleteFunc(slices.Concat(m.joinAddresses(), m.memberAddresses()), peerport.IsPlaceholder) {
		// A name may cover the whole cluster, and its first address may be this node's own.
		host, port, _ := net.SplitHostPort(entry)
		lookup, cancel := context.WithTimeout(ctx, probeTimeout)
		ips, err := m.config.LookupHost(lookup, host)
		cancel()
		errs = append(errs, err)
		for _, ip := range ips {
			resp, err := m.describePeer(ctx, m.peers.Client(net.JoinHostPort(ip, port)))
			if err == nil && resp.GetLeaderAddress() != "" {
				return resp.GetLeaderAddress(), nil
			}
			errs = append(errs, err)
		}
	}
	return "", errors.Join(errs...)
}

// watchRemoval stops a node that was removed while it was offline. The leader no longer contacts
// such a node, so a node that has no leader asks whether it is still a member.
func (m *Manager) watchRemoval(ctx context.Context) {
	for sleep.For(ctx, pollInterval) {
		if m.node.Leaderless() < pollInterval || !m.node.Added() {
			continue
		}
		leader, err := m.findLeader(ctx)
		if m.port.WasRemoved() { // its certificate is revoked, so it cannot ask
			m.node.Removed()
		}
		if err != nil {
			continue
		}
		resp, err := m.peers.Client(leader).Removed(ctx, &peerv1.RemovedRequest{NodeId: m.node.ID()})
		if err == nil && resp.GetRemoved() {
			m.node.Removed()
		}
	}
}

// joinAddresses returns Config.Join, preceded by any addresses that recovery.Rejoin saved.
func (m *Manager) joinAddresses() []string {
	saved, _ := os.ReadFile(filepath.Join(m.config.Dir.Path(), datadir.PromotionPeersFile)) // exists only on a node that has rejoined
	return slices.Concat(strings.Fields(string(saved)), m.config.Join)
}
