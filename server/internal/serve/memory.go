package serve

import (
	"context"
	"runtime"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// All nodes hold the same, so locks that outgrow their memory would end them all, and again after each start. Before that the
// leader lets nothing new in, by a flag in the log: every answer stays that of the lock table (HF-10.6, ADR 26).

// Shares of the memory that a node may have.
const (
	memoryFull  = 0.85
	memoryRoomy = 0.75 // enough less that it is not full again at once
)

const memoryEvery = 100 * time.Millisecond

// watchMemory closes the cluster to what is new while the leader's memory is full.
func (s *Server) watchMemory(ctx context.Context) {
	w := memoryWatch{Server: s}
	for pause := memoryEvery; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		pause = memoryEvery
		if w.look(ctx) {
			pause = pollEvery
		}
	}
}

// memoryWatch is a node that looks at its memory.
type memoryWatch struct {
	*Server
	most int // sessions, grants and waits, since memory is full
}

// look sets the flag that fits the memory, if the node leads, and then tells whether that was full before. A follower only
// counts: it may come to lead when much has been released already.
func (w *memoryWatch) look(ctx context.Context) (wasFull bool) {
	var now locktable.Status
	w.node.View(func(t *locktable.Table) { now = t.Status() })
	size := now.Sessions + now.Grants + now.Waiting
	full := now.MemoryFull
	if !full || size > w.most {
		w.most = size
	}
	if !w.proposer.IsLeader() {
		return false
	}
	if !full {
		if w.config.MemoryInUse() > memoryFull && w.set(ctx, true) {
			w.log.Error("memory is full: new sessions, grants and waits are refused",
				"sessions", now.Sessions, "grants", now.Grants, "waiters", now.Waiting)
		}
		return false
	}
	runtime.GC() // a node that refuses everything makes too little garbage to learn soon what was released
	enough := memoryRoomy
	if 10*size < 9*w.most { // the gaps that this has left are in use for Go, and room for the table
		enough = memoryFull
	}
	if w.config.MemoryInUse() < enough && w.set(ctx, false) {
		w.log.Info("memory has room again")
	}
	return true
}

// set replicates the memory-full flag and reports whether it succeeded.
func (w *memoryWatch) set(ctx context.Context, full bool) bool {
	err := w.submit(ctx, &locktable.SetMemoryFull{Full: full})
	if err != nil {
		w.log.Debug("cannot update the memory-full flag yet", "error", err)
	}
	return err == nil
}
