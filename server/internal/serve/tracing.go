package serve

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// traceFlushTimeout is how long a stopped node waits for the collector to take its last spans (HF-22.3).
const traceFlushTimeout = 250 * time.Millisecond

func (s *Server) openTracing(nodeID string) error {
	if s.config.OpenTracing == nil {
		return nil
	}
	provider, err := s.config.OpenTracing(nodeID)
	if err != nil {
		return err
	}
	s.tracer = tracing.New(provider, s.config.Tracing, s.log)
	return nil
}

func (s *Server) closeTracing() {
	ctx, cancel := context.WithTimeout(context.Background(), traceFlushTimeout)
	defer cancel()
	s.tracer.Close(ctx)
}
