package serve

import (
	"time"
)

// Accessors for tests in package serve_test.

func (s *Server) MemoryFull() bool           { return s.metricsState().MemoryFull }
func (s *Server) ClusterTime() time.Duration { return s.metricsState().ClusterTime }
