package serve

import (
	"context"
	"runtime"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// All nodes hold the same, so locks that outgrow their memory would end them all, and again after each start. Before that the
// leader lets nothing new in, by limits in the log: every answer stays that of the lock table (HF-10.6, ADR 26).

// Shares of the memory that a node may have.
const (
	memoryFull  = 0.85
	memoryRoomy = 0.75 // enough less that it is not full again at once
)

const memoryEvery = 100 * time.Millisecond

// watchMemory closes the cluster to what is new while the leader's memory is full.
func (s *Server) watchMemory(ctx context.Context) {
	if s.config.MemoryInUse == nil {
		return
	}
	for pause := memoryEvery; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		pause = memoryEvery
		if s.proposer.Leads() && s.fitLimits(ctx) {
			pause = pollEvery
		}
	}
}

// fitLimits sets the limits that fit the memory, and tells whether that was full before.
func (s *Server) fitLimits(ctx context.Context) (wasFull bool) {
	s.node.View(func(t *locktable.Table) { wasFull = t.Status().Limits == locktable.FullLimits })
	if wasFull {
		runtime.GC() // a node that refuses everything makes too little garbage to learn soon what was released
	}
	switch share := s.config.MemoryInUse(); {
	case !wasFull && share > memoryFull:
		err := s.submit(ctx, &locktable.SetLimits{Limits: locktable.FullLimits})
		s.log.Error("memory is full: new sessions, grants and waits are refused", "percent", int(100*share), "error", err)
	case wasFull && share < memoryRoomy:
		err := s.submit(ctx, &locktable.SetLimits{Limits: locktable.DefaultLimits})
		s.log.Info("memory has room again", "percent", int(100*share), "error", err)
	}
	return wasFull
}
