package serve

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
)

// Accessors for tests in package serve_test.

func (s *Server) MemoryFull() bool           { return s.metricsState().MemoryFull }
func (s *Server) ClusterTime() time.Duration { return s.metricsState().ClusterTime }

func (c *Config) SetNetwork(n peerport.Network) { c.network = n }
