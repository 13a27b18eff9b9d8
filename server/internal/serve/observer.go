package serve

import (
	"errors"

	"github.com/holdfast-dev/holdfast/server/internal/journal/waiters"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// observers fans out notifications from the Raft node. The proposer must come before waiters: it
// parks the calls that an entry queues, and events in the same entry may complete them.
type observers struct {
	proposer           *proposer.Proposer
	waiters            *waiters.Waiters
	tracer             *tracing.Tracer
	hub                *watch.Hub
	metrics            *metrics.Metrics
	stats              statsObserver
	history            lockHistory
	authState          *authState
	onLeadershipChange func(leads bool)
	announce           func() // raftnode.Node.Announce; set before this node proposes
}

func (o *observers) Applied(a raftnode.Applied) {
	if a.Effects.Auth != nil { // before any response or event, so that the change applies to whatever follows it
		o.authState.publish(a.Effects.Auth)
	}
	defer o.history.applied(&a) // last, so that it does not delay responses
	if a.Restored {
		o.waiters.Restored()
		o.stats.restored()
		o.tracer.InterruptWaits()
		o.hub.Restored(watch.Incarnation{ClusterID: a.ClusterID, Epoch: a.Epoch}, a.Effects.Index)
		return
	}
	applied := proposer.Applied{Proposal: a.Proposal, Commands: a.Commands, Effects: a.Effects}
	o.proposer.Applied(applied)
	o.tracer.Applied(applied)
	o.waiters.Applied(applied)
	o.hub.Applied(applied)
	// SkipBlockers is false only on the node that proposed the entry.
	if !a.SkipBlockers && o.hub.HasRemoteOutcome(a.Effects.Events) {
		// Followers normally learn of a commit with the next entry. On a contended lock, that entry
		// is the release by the client that is still waiting for this outcome.
		o.announce()
	}
	o.stats.applied(&a)
	o.metrics.Applied(len(a.Commands))
}

func (o *observers) Leading(term uint64) {
	o.proposer.Leading(term)
	o.waiters.Leading(term)
	o.hub.Leading(term)
	o.onLeadershipChange(true)
}

func (o *observers) Following() {
	o.proposer.Following()
	o.waiters.Following()
	o.hub.Following()
	o.onLeadershipChange(false)
}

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
