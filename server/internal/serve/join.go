package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
)

// A node joins a cluster in three steps, each of which is found again after a restart: it learns
// the id of the cluster from a member and notes it, asks the leader to add it as a learner, and,
// once it has caught up, to make it a voter.

// JoinError reports that the start was cancelled while the node was waiting for a cluster.
type JoinError struct{ Err error }

func (e *JoinError) Error() string {
	return fmt.Sprintf("no cluster was joined or founded: %v", e.Err)
}

func (e *JoinError) Unwrap() error { return e.Err }

// Hint says what to do about it.
func (e *JoinError) Hint() string {
	return "check that the addresses given with --join are peer addresses (client port + 1) of running nodes"
}

// findCluster learns which cluster the node joins, if it has none.
func (s *Server) findCluster(ctx context.Context, dir *datadir.Dir) error {
	if s.config.Bootstrap {
		return s.checkUnexpected(ctx, dir)
	}
	if len(s.config.Join) == 0 || dir.ClusterID() != "" {
		return nil
	}
	return s.discover(ctx, dir)
}

// checkUnexpected refuses to make a second cluster where clients expect the first: it would grant them what others hold.
// The directory remembers who has called, since they cease to when the old member is removed.
func (s *Server) checkUnexpected(ctx context.Context, dir *datadir.Dir) error {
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
	if !dir.JoinPending() {
		return nil
	}
	return &ConfigError{
		fmt.Sprintf("cluster %s has looked for a member at %s, so no new cluster is made here", dir.ClusterID(), s.port.Addr()),
		"if this node has lost its data, start it with --join instead of --bootstrap, and remove the old member; " +
			"to begin anew, stop all old nodes and empty the directory",
	}
}

// checkCluster compares the cluster of a restarted node with those of the nodes in Config.Join. A node
// that knows other members only logs a foreign node (HF-10.9). One that knows none refuses to start,
// since it would serve as a second cluster beside the one it was told to join.
func (s *Server) checkCluster(ctx context.Context, dir *datadir.Dir) error {
	if len(s.addresses()) > 0 {
		if s.config.Bootstrap {
			s.log.Warn("--bootstrap can found a second cluster if this node loses its data; use --bootstrap-expect with --join")
		}
		s.tasks.Go(func() { s.findForeignNodes(s.background) })
		return nil
	}
	if foreign := s.findForeignNodes(ctx); foreign != "" {
		return dir.Join(foreign) // fails, naming both clusters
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
			var refused *peerport.HandshakeError
			switch {
			case err == nil:
				_ = conn.Close()
			case errors.As(err, &refused) && refused.Foreign():
				s.log.Error("a node in --join belongs to another cluster", "error", err)
				foreign = refused.Theirs
			}
		}
	}
	return foreign
}

// beVoter asks to be a member, at this node's address, and then a voter. It looks again when all that is so: the log that
// says it may be an old one.
func (s *Server) beVoter(ctx context.Context) {
	j, said := joining{Server: s}, ""
	for pause := joinEvery; ; {
		switch done, err := j.nextStep(ctx); {
		case done:
			pause = pollEvery
		case err != nil:
			level := slog.LevelDebug
			if pause = min(2*pause, joinPauseMost); pause == joinPauseMost && err.Error() != said {
				level, said = slog.LevelWarn, err.Error()
			}
			s.log.Log(ctx, level, "this node is not yet a voter at its address", "error", err)
		default:
			pause = joinEvery
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// joining is a node on its way to be a voter.
type joining struct {
	*Server
	belonged bool // to the cluster, at some time
}

// nextStep takes the next step towards being a voter. A node that was a member and is none any more was
// removed, and is about to end: it must not ask to be added, or its removal would undo itself. One that was never
// added for sure asks for it again: the leader that began to may have been replaced by one that knows nothing of it.
func (j *joining) nextStep(ctx context.Context) (done bool, err error) {
	me, belongs := j.self()
	moved := me.Address != j.port.Addr()
	added := j.node.Added()
	j.belonged = j.belonged || belongs || added
	switch {
	case belongs && me.Voter && !moved:
		return true, nil
	case j.belonged && !belongs:
		return false, nil
	}
	request, here := &peerv1.AdminRequest{}, &v1.AddMemberRequest{NodeId: j.node.ID(), PeerAddress: j.port.Addr()}
	switch {
	case !added:
		request.Call = &peerv1.AdminRequest_AddMember{AddMember: here}
	case moved: // and perhaps removed while it was away
		request.Call = &peerv1.AdminRequest_MoveMember{MoveMember: here}
	default:
		request.Call = &peerv1.AdminRequest_PromoteMember{PromoteMember: &v1.PromoteMemberRequest{NodeId: j.node.ID()}}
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

// self is this node among the members that it knows.
func (s *Server) self() (me raftnode.Member, belongs bool) {
	members := s.node.Members()
	i := slices.IndexFunc(members, func(m raftnode.Member) bool { return m.ID == s.node.ID() })
	if i < 0 {
		return raftnode.Member{}, false
	}
	return members[i], true
}

// findLeader finds the peer address of the leader: what Raft knows, else what members say.
func (s *Server) findLeader(ctx context.Context) (string, error) {
	if id, addr := s.node.Leader(); id != "" && id != s.node.ID() {
		return addr, nil
	}
	addrs := s.config.Join
	for _, m := range s.node.Members() {
		if m.ID != s.node.ID() {
			addrs = append(addrs[:len(addrs):len(addrs)], s.port.AddressOf(m.ID, m.Address))
		}
	}
	errs := []error{errors.New("no leader is known")}
	for _, addr := range addrs {
		answer, err := s.ask(ctx, s.peers.Client(addr))
		if err == nil && answer.GetLeaderAddress() != "" {
			return answer.GetLeaderAddress(), nil
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}
