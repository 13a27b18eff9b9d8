package serve

import (
	"context"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// leadership implements raftnode.Observer.
type leadership struct{ *Server }

func (s leadership) Leading(term uint64) {
	s.proposer.Leading(term)
	s.log.Info("became leader")
	s.peers.PollSoon()
}

func (s leadership) Following() {
	s.proposer.Following()
	s.waiters.Following()
	s.log.Info("no longer leader")
	s.peers.PollSoon()
}

// submit proposes a command on the node's own behalf and waits until it is applied.
func (s *Server) submit(ctx context.Context, command lockcmd.Command) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	_, err := s.proposer.Submit(ctx, proposer.Batch{Commands: []lockcmd.Command{command}})
	return err
}
