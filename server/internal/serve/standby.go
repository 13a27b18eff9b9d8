package serve

import (
	"context"
	"errors"
	"time"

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

// Promoted reports whether err, from Start or Wait, means that a standby has stopped to be promoted.
// The caller must then call Start again, with the returned configuration.
func Promoted(config Config, err error) (next Config, ok bool) {
	config.promotion, ok = errors.AsType[*standby.Promotion](err)
	return config, ok
}

// preparePromotion is called before the node stops because of err, and reports whether err is a
// promotion.
func (s *Server) preparePromotion(err error) bool {
	p, ok := errors.AsType[*standby.Promotion](err)
	if ok {
		s.standby.Prepare(p)
	}
	return ok
}

// stopForPromotion lets in-flight requests finish, and makes Wait return cause.
func (s *Server) stopForPromotion(cause error) {
	s.log.Info("restarting in this process for a promotion")
	ctx, cancel := context.WithTimeout(context.Background(), promotionDrain)
	defer cancel()
	s.stop(ctx, cause)
}
