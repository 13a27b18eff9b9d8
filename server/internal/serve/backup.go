package serve

import (
	"context"
	"io"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

func (s *Server) backupSource() backup.Source {
	return backup.Source{Node: s.node, Barrier: s.services.Barrier, Key: s.config.EncryptionKey, ServerVersion: s.config.Version}
}

// saveBackup implements rpc.Config.WriteBackup.
func (s *Server) saveBackup(ctx context.Context, dst io.Writer, progress func(float64)) error {
	return s.backupSource().Save(ctx, dst, progress)
}

// openBackups does not contact the store, so a node restarts while it is unreachable (HF-24.5).
func (s *Server) openBackups() error {
	settings := s.config.Backup
	if settings.URL == "" {
		return nil
	}
	var objects store.Store
	location, err := store.Parse(settings.URL)
	if err == nil {
		objects, err = location.OpenExisting(s.background, s.config.OpenBucket)
	}
	if err != nil {
		return config.Errorf("see docs/guides/backup.md", "--backup-url: %v", err)
	}
	s.backups = backup.NewScheduler(backup.Config{
		Source: s.backupSource(), Store: objects, Location: location, IsLeader: s.proposer.IsLeader, Logger: s.log,
		Report:   s.node.Rollback().Report,
		Interval: settings.Interval, ArchiveInterval: settings.ArchiveInterval, Retention: settings.Retention,
	})
	s.metrics.Registry().MustRegister(s.backups)
	return nil
}

// runBackups waits only briefly at shutdown, because a call to a network file system cannot be cancelled.
func (s *Server) runBackups(ctx context.Context) {
	if s.backups == nil || s.Kind() == datadir.Gateway {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.backups.Run(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(operationTimeout):
		s.log.Warn("the backup store does not respond; stopping without it")
	}
}

// flushBackups archives the end of the log, once the node acknowledges no more commands (HF-24.4). It has its own
// timeout, because slow clients may have used up that of the shutdown.
func (s *Server) flushBackups(led bool) {
	if s.backups == nil || s.Kind() == datadir.Gateway {
		return
	}
	if err := s.backups.Flush(led); err != nil {
		s.log.Warn("the end of the log may not be archived; keep this node's data until the cluster has archived it", "error", err)
	}
}
