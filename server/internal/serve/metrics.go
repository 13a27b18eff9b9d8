package serve

import (
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
)

// registerNodeMetrics exports the metrics of Raft, the ports and the data directory.
func (s *Server) registerNodeMetrics() {
	s.metrics.Registry().MustRegister(s.node.Collectors()...)
	s.metrics.Registry().MustRegister(s.membership.changes)
	s.metrics.RegisterTraffic("client", &s.clientTraffic)
	s.metrics.RegisterTraffic("peer", &s.peerTraffic)
	s.metrics.RegisterDisk("data", s.config.Dir)
}

// sampleResources adds the use of memory and client connections to out.
func (s *Server) sampleResources(out *metrics.State) {
	stats := s.budget.ConnectionStats()
	out.Connections, out.MaxConnections = stats.Open, admission.MaxClientConnections()
	out.ConnectionAttempts, out.ConnectionsRejected, out.HandshakeFailures = stats.Attempts, stats.Rejected, stats.HandshakeFailures
	out.MemoryUsage = s.config.MemoryInUse()
}

// sampleCluster adds this node's view of the cluster to out.
func (s *Server) sampleCluster(out *metrics.State) {
	committed, last := s.node.LogIndexes()
	out.ClusterID, out.Ready, out.CommitIndex = s.node.ClusterID(), s.Ready(), committed
	reachable, voters := members{s}.countReachable("", 0)
	out.Voters, out.FailureTolerance = voters, reachable-(voters/2+1)
	for _, m := range s.node.Members() {
		if m.ID == s.node.ID() {
			continue
		}
		polled, _ := s.peers.get(m.ID)
		p := metrics.Peer{ID: m.ID, Reachable: polled.reachable}
		// A failed append resets the match index. The index from the last poll is then a lower bound.
		if match := max(s.node.MatchIndex(m.ID), polled.GetAppliedIndex()); out.Leader && match > 0 {
			p.Lag = new(last - min(match, last))
		}
		out.Peers = append(out.Peers, p)
	}
}
