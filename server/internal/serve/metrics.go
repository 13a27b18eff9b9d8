package serve

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
)

// registerNodeMetrics exports the metrics of Raft, the ports and the data directory.
func (s *Server) registerNodeMetrics() {
	s.metrics.Registry().MustRegister(s.node.Collectors()...)
	s.metrics.Registry().MustRegister(s.members.Collector(), s.doctor)
	s.metrics.RegisterTraffic("client", &s.clientTraffic)
	s.metrics.RegisterTraffic("peer", &s.peerTraffic)
	s.metrics.RegisterDisk("data", s.config.Dir)
}

// registerPortMetrics adds the metrics of the components that serve the ports before the node is open.
func (s *Server) registerPortMetrics() {
	s.metrics.RegisterInsecure(s.config.runsInsecure())
	if s.clientTLS != nil {
		s.metrics.RegisterTLS("client", s.clientTLS.Status)
		s.metrics.RegisterTLS("peer", s.peerTLS.Status)
	}
	if s.tracer != nil {
		s.metrics.Registry().MustRegister(s.tracer.Collector())
	}
	s.metrics.Registry().MustRegister(s.guard.Collector())
	if s.authenticator != nil {
		s.metrics.Registry().MustRegister(s.authenticator.Collectors()...)
	}
}

// sampleSuspectedDeadlocks counts the suspected deadlocks if out is the state of the leader (HF-8.8). It reads
// each namespace in a separate view, so that Apply waits for at most one bounded search.
func sampleSuspectedDeadlocks(readTable func(func(locktable.Table)), out *metrics.State) {
	if !out.Leader {
		return
	}
	var namespaces []string
	readTable(func(t locktable.Table) { namespaces = view.NamespacesWithWaiters(t) })
	for _, namespace := range namespaces {
		var found []view.SuspectedDeadlock
		readTable(func(t locktable.Table) { found, _ = view.SuspectedDeadlocks(t, namespace) })
		for _, d := range found {
			if len(d.Sessions) == 1 {
				out.SuspectedInOneSession++
			} else {
				out.SuspectedBetweenSessions++
			}
		}
	}
}

// metricsState samples the node's state for a metrics scrape.
func (s *Server) metricsState() metrics.State {
	if s.node == nil {
		return metrics.State{}
	}
	p := s.proposer.Stats()
	leader, _ := s.node.Leader()
	out := metrics.State{
		Leader:              p.IsLeader,
		HasLeader:           leader != "",
		Term:                s.node.Term(),
		AppliedIndex:        s.node.AppliedIndex(),
		SnapshotPause:       s.node.SnapshotPause(),
		ProposerQueued:      p.QueuedCommands,
		ProposerQueuedBytes: p.QueuedBytes,
		ProposerInFlight:    p.EntriesInFlight,
		ProposerEntries:     p.Entries,
		ProposerTicks:       p.Ticks,
		ProposerStalls:      p.Stalls,
		ProposerRateLimited: p.RateLimited,
		RequestsShed:        s.budget.Stats().Shed,
	}
	out.ClusterID, out.Ready = s.node.ClusterID(), s.Ready()
	out.CommitIndex, _ = s.node.LogIndexes()
	s.members.Sample(&out)
	connections := s.budget.ConnectionStats()
	out.Connections, out.MaxConnections = connections.Open, admission.MaxClientConnections()
	out.ConnectionAttempts, out.ConnectionsRejected, out.HandshakeFailures = connections.Attempts, connections.Rejected, connections.HandshakeFailures
	out.MemoryUsage = s.config.MemoryInUse()
	sampleSuspectedDeadlocks(s.node.View, &out)
	out.DataKeys, out.DataKeyAge = s.rotator.DataKeys()
	s.node.View(func(t locktable.Table) {
		status := t.Status()
		out.Sessions, out.Grants, out.Waiting = uint64(status.Sessions), uint64(status.Grants), uint64(status.Waiting)
		out.MemoryFull, out.Freezes = status.MemoryFull, status.Freezes
		out.Epoch, out.GraceRemaining = s.node.Incarnation().Epoch, time.Duration(status.GraceRemaining)*time.Millisecond
		out.TokenLead = time.Duration(t.TokenLead(time.Now().UnixMicro())) * time.Millisecond
		out.SemanticsVersion = t.SemanticsVersion()
		out.ClusterTime = time.Duration(t.Time()) * time.Millisecond
	})
	return out
}
