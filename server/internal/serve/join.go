package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

// A node joins a cluster in three steps, and resumes at the right step after a restart:
//
//   1. It learns the cluster ID by discovery and persists it.
//   2. It asks the leader to add it as a learner.
//   3. It catches up, and the leader promotes it if it is needed as a voter; see runAutopilot.

// JoinError reports that Start was cancelled while the node was waiting for a cluster.
type JoinError struct{ Err error }

func (e *JoinError) Error() string {
	return fmt.Sprintf("failed to join or bootstrap a cluster: %v", e.Err)
}

func (e *JoinError) Unwrap() error { return e.Err }

// Hint suggests a fix to the operator.
func (e *JoinError) Hint() string {
	return "check that --join lists the peer addresses (client port + 1) of running nodes"
}

// openDir opens the data directory, and first replaces a removed node if Config.Rejoin is set. The new
// node belongs to the old one's cluster from the start, so it can never help to bootstrap another.
func (s *Server) openDir(ctx context.Context, opts datadir.Options) (*datadir.Dir, error) {
	dir, err := datadir.OpenWith(ctx, s.config.Dir, opts)
	if failed, ok := errors.AsType[*datadir.StartError](err); !ok || failed.Failure != datadir.Removed || !s.config.Rejoin {
		return dir, err
	}
	oldID, incarnation, err := datadir.Identify(s.config.Dir)
	if err != nil {
		return nil, err
	}
	opts.Kind = datadir.KindOf(oldID) // a promoted standby may still have its old flags
	movedTo, err := datadir.Install(ctx, s.config.Dir, opts, true, func(d *datadir.Dir) error { return d.JoinIncarnation(incarnation) })
	if err != nil {
		return nil, err
	}
	s.log.Warn("node was removed from the cluster; rejoining as a new member", "old_node", oldID, "old_data", movedTo)
	return datadir.OpenWith(ctx, s.config.Dir, opts)
}

// findCluster runs the bootstrap safety check or, for a node without a cluster, discovery.
func (s *Server) findCluster(ctx context.Context, dir *datadir.Dir) error {
	if s.config.Bootstrap {
		return s.checkSafeToBootstrap(ctx, dir)
	}
	if len(s.config.Join) == 0 || dir.ClusterID() != "" {
		return nil
	}
	return s.discover(ctx, dir)
}

// checkSafeToBootstrap fails if an existing cluster has a member at this node's address. A second
// cluster at that address would grant locks that are already held in the first.
//
// The existing cluster's ID is persisted, so that the check keeps failing after the old member is
// removed and the cluster stops dialing it.
func (s *Server) checkSafeToBootstrap(ctx context.Context, dir *datadir.Dir) error {
	if dir.ClusterID() == "" && s.config.BootstrapWait > 0 {
		select {
		case cluster := <-s.port.ContactedBy():
			if err := dir.Join(cluster); err != nil {
				return err
			}
		case <-time.After(s.config.BootstrapWait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if dir.ClusterID() == "" {
		if err := s.checkStoreUnused(ctx); err != nil {
			return cmp.Or[error](context.Cause(ctx), &ConfigError{"cannot bootstrap: " + err.Error(), usedStoreHint})
		}
	}
	if !dir.JoinPending() {
		return nil
	}
	return &ConfigError{
		fmt.Sprintf("cannot bootstrap: cluster %s expects a member at %s", dir.ClusterID(), s.port.Addr()),
		"if this node has lost its data, start it with --join instead of --bootstrap, and remove the old member; " +
			"to create a new cluster, stop all old nodes and empty the data directory",
	}
}

// checkCluster looks for nodes of another cluster in Config.Join after a restart (HF-10.9). If this
// node knows other members, a mismatch is only logged. Otherwise Start fails, because the node
// would serve as a second cluster alongside the one it is configured to join.
func (s *Server) checkCluster(ctx context.Context, dir *datadir.Dir) error {
	if len(s.memberAddresses()) > 0 {
		if s.config.Bootstrap {
			s.log.Warn("--bootstrap can create a second cluster if this node loses its data; use --bootstrap-expect with --join")
		}
		s.tasks.Go(func() { s.findForeignNodes(s.background) })
		return nil
	}
	if foreign := s.findForeignNodes(ctx); foreign != "" {
		return dir.Join(foreign) // fails, naming both clusters
	}
	if len(s.config.Join) > 0 {
		return ctx.Err() // an interrupted check may have missed the other cluster
	}
	return nil
}

// findForeignNodes logs the nodes in Config.Join that belong to another cluster. It returns the ID of
// one such cluster, or "" if there is none.
func (s *Server) findForeignNodes(ctx context.Context) (foreign string) {
	for _, entry := range s.config.Join {
		for _, address := range resolve(ctx, entry) {
			dial, cancel := context.WithTimeout(ctx, pollTimeout)
			conn, err := s.port.DialContext(dial, "tcp", address)
			cancel()
			var handshakeErr *peerport.HandshakeError
			switch {
			case err == nil:
				_ = conn.Close()
			case !errors.As(err, &handshakeErr) || !handshakeErr.Foreign():
			case s.node.Incarnation().Supersedes(datadir.ParseIncarnation(handshakeErr.Theirs)):
				s.log.Warn("a node in --join is from before the recovery; restart it with an empty data directory", "address", address)
			default:
				s.log.Error("a node in --join belongs to another cluster", "error", err)
				foreign = handshakeErr.Theirs
			}
		}
	}
	return foreign
}

// joinLoop makes this node a member at its current address. It keeps checking after it succeeds,
// because the local Raft configuration may have been stale.
func (s *Server) joinLoop(ctx context.Context) {
	j, lastWarning := joiner{Server: s}, ""
	for backoff := initialJoinBackoff; ; {
		switch done, err := j.nextStep(ctx); {
		case done:
			backoff = pollInterval
		case err != nil:
			level := slog.LevelDebug
			if backoff = min(2*backoff, maxJoinBackoff); backoff == maxJoinBackoff && err.Error() != lastWarning {
				level, lastWarning = slog.LevelWarn, err.Error()
			}
			s.log.Log(ctx, level, "failed to register as a member; retrying", "error", err)
		default:
			backoff = initialJoinBackoff
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return
		}
	}
}

// joiner holds the state of joinLoop.
type joiner struct {
	*Server
	wasMember bool // the node has been a member at some point
}

// nextStep asks the leader to add or move this node, if necessary.
//
// A former member sends no request, because it would undo its own removal. A node whose addition is
// not known to be committed asks to be added again, because a leader change may have discarded it.
func (j *joiner) nextStep(ctx context.Context) (done bool, err error) {
	self, isMember := j.self()
	moved := self.Address != j.port.Addr()
	added := j.node.Added()
	j.wasMember = j.wasMember || isMember || added
	switch {
	case isMember && !moved && (self.Voter || added):
		return true, nil
	case j.wasMember && !isMember:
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

// self returns this node's entry in the local Raft configuration.
func (s *Server) self() (self raftnode.Member, isMember bool) {
	members := s.node.Members()
	i := slices.IndexFunc(members, func(m raftnode.Member) bool { return m.ID == s.node.ID() })
	if i < 0 {
		return raftnode.Member{}, false
	}
	return members[i], true
}

// findLeader returns the leader's peer address. Unless Raft knows a remote leader, it queries
// Config.Join and the other members.
func (s *Server) findLeader(ctx context.Context) (string, error) {
	if id, addr := s.node.Leader(); id != "" && id != s.node.ID() {
		return addr, nil
	}
	errs := []error{errors.New("no known leader")}
	for _, entry := range slices.DeleteFunc(slices.Concat(s.joinAddresses(), s.memberAddresses()), peerport.IsPlaceholder) {
		// A name may cover the whole cluster, and its first address may be this node's own.
		host, port, _ := net.SplitHostPort(entry)
		lookup, cancel := context.WithTimeout(ctx, probeTimeout)
		ips, err := s.config.lookupHost(lookup, host)
		cancel()
		errs = append(errs, err)
		for _, ip := range ips {
			resp, err := s.describePeer(ctx, s.peers.Client(net.JoinHostPort(ip, port)))
			if err == nil && resp.GetLeaderAddress() != "" {
				return resp.GetLeaderAddress(), nil
			}
			errs = append(errs, err)
		}
	}
	return "", errors.Join(errs...)
}
