package serve

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/standby"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
)

// promotionDrain lets the response to the promotion reach its caller before the node stops.
const promotionDrain = 2 * time.Second

// openStandby sets s.standby and returns it. It returns nil unless this node is a standby.
func (s *Server) openStandby() rpc.Standby {
	if s.Kind() != datadir.Standby {
		if s.config.Kind == datadir.Standby {
			s.log.Warn("this node is not a standby; after a promotion, remove --standby and list the promoted nodes in --join")
		}
		return nil
	}
	s.standby = standby.New(standby.Config{
		Node: s.node, Members: s.members, Peers: s.peers, Dir: s.config.Dir, Failure: s.promotionFailure,
		OnElected: func(p *standby.Promotion) { s.fail(p) },
	})
	return s.standby
}

// Restart reports whether err, from Start or Wait, means that the node has stopped to enter a new incarnation:
// it is a standby that is promoted, or it has no state and its cluster was recovered. The caller must then
// call Start again, with the returned configuration.
func Restart(config Config, err error) (next Config, ok bool) {
	config.promotion, _ = errors.AsType[*standby.Promotion](err)
	config.follow, _ = errors.AsType[*membership.Rejoin](err)
	return config, config.promotion != nil || config.follow != nil
}

// prepareRestart is called before the node stops because of err, and reports whether Restart accepts err.
func (s *Server) prepareRestart(err error) bool {
	next, ok := Restart(s.config, err)
	if next.promotion != nil {
		s.standby.Prepare(next.promotion)
	}
	return ok
}

// stopForRestart lets in-flight requests finish, and makes Wait return cause.
func (s *Server) stopForRestart(cause error) {
	s.log.Info("restarting in this process", "reason", cause)
	ctx, cancel := context.WithTimeout(context.Background(), promotionDrain)
	defer cancel()
	s.stop(ctx, cause)
}
