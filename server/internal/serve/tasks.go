package serve

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/capacity"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// abortTimeout is the time after which Wait returns a fatal error even if the shutdown has not finished.
const abortTimeout = 10 * time.Second

// startTasks starts the background goroutines.
func (s *Server) startTasks() {
	s.members.Start(s.background, &s.tasks)
	s.tasks.Go(func() { s.doctor.Run(s.background) })
	s.tasks.Go(func() {
		capacity.Run(s.background, capacity.Config{
			MemoryLimit: s.config.MemoryLimit, MemoryInUse: s.config.MemoryInUse,
			View: s.node.View, IsLeader: s.proposer.IsLeader, Submit: s.submit, Logger: s.log,
		})
	})
	s.tasks.Go(func() { s.reportReverts(s.background) })
	s.tasks.Go(func() { s.rotator.Run(s.background) })
	s.tasks.Go(func() { s.runBackups(s.background) })
	s.tasks.Go(func() { s.services.WatchQuorum(s.background) })
	s.tasks.Go(func() { s.watchClock(s.background) })
	s.tasks.Go(func() { s.sharding.run(s.background) })
	s.tasks.Go(func() { s.sharding.watchContinuity(s.background) })
	s.tasks.Go(func() { s.guard.Run(s.background) })
	if s.standby != nil {
		s.tasks.Go(func() { s.standby.Run(s.background) })
	}
	go s.supervise() // not in s.tasks, because shutdown waits for those
}

// supervise stops the node after a fatal error or its removal from the cluster.
func (s *Server) supervise() {
	var err error
	select {
	case err = <-s.failed:
	case <-s.node.Done():
		if err = s.node.Err(); errors.Is(err, raftnode.ErrRemoved) {
			s.log.Info("node was removed from the cluster; shutting down (it can start again with --rejoin or an empty directory)")
			// Stop gracefully, because this node may still be serving the RemoveMember request.
			ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
			defer cancel()
			s.Stop(ctx)
			return
		}
	case <-s.stopped:
	}
	if s.prepareRestart(err) {
		s.stopForRestart(err)
	} else if err != nil {
		s.log.Error("fatal error; shutting down", "error", err)
		// A consumer that panicked may have left a mutex locked, on which the shutdown would block forever.
		defer time.AfterFunc(abortTimeout, func() { s.finish(err) }).Stop()
		s.abort(err)
	}
}
