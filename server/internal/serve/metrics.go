package serve

import (
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
)

// registerNodeMetrics exports the metrics of Raft, the ports and the data directory.
func (s *Server) registerNodeMetrics() {
	s.metrics.Registry().MustRegister(s.node.Collectors()...)
	s.metrics.Registry().MustRegister(s.members.Collector())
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
