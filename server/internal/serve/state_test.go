package serve

import "time"

// Accessors for tests in package serve_test.

func (s *Server) Full() bool          { return s.state().MemoryFull }
func (s *Server) Time() time.Duration { return s.state().ClusterTime }
