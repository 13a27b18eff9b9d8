package serve

import "time"

// What the gauges of a node show, for tests outside of this package.

func (s *Server) Full() bool          { return s.state().Full }
func (s *Server) Time() time.Duration { return s.state().ClusterTime }
