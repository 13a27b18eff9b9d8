// Package raftlog adapts raftnode.Node to proposer.Log, so that neither package imports the other.
package raftlog

import (
	"errors"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// New returns the log of a node.
func New(node *raftnode.Node) proposer.Log { return raftLog{node} }

type raftLog struct{ node *raftnode.Node }

func (l raftLog) Propose(e proposer.Entry) proposer.Future {
	return future{l.node.Propose(logcodec.Entry(e))}
}

func (l raftLog) View(f func(proposer.Table)) {
	l.node.View(func(t locktable.Table) { f(t) })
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
