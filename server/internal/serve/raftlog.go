package serve

import (
	"context"
	"errors"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// raftLog adapts raftnode.Node to proposer.Log.
type raftLog struct{ node *raftnode.Node }

func (l raftLog) Propose(e proposer.Entry) proposer.Future {
	return future{l.node.Propose(logcodec.Entry(e))}
}

func (l raftLog) View(f func(proposer.Table)) {
	l.node.View(func(t *locktable.Table) { f(t) })
}

func (l raftLog) Leader() (id, addr string) { return l.node.Leader() }

// future translates raftnode errors to the errors of proposer.Future.
type future struct{ inner *raftnode.Future }

func (f future) Err() error {
	err := f.inner.Err()
	switch {
	case errors.Is(err, raftnode.ErrNotLeader):
		return proposer.ErrLogNotLeader
	case errors.Is(err, raftnode.ErrNotDone):
		return proposer.ErrLogNotDone
	}
	return err
}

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
