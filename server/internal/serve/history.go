package serve

import (
	"context"
	"path/filepath"

	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// lockHistory connects the lock history to the Raft node. Its methods do nothing if history is disabled.
type lockHistory struct{ log *history.Log }

func (s *Server) openHistory(dir *datadir.Dir) {
	settings := s.config.History
	if !settings.Enabled {
		return
	}
	s.history.log = history.Open(history.Config{
		Dir: filepath.Join(dir.Path(), "history"), NodeID: dir.NodeID(), Cipher: dir.Cipher(),
		MaxBytes: settings.MaxSizeMiB << 20, MaxAge: settings.MaxAge, Logger: s.log,
	})
	s.observers.history = s.history
	s.metrics.Registry().MustRegister(s.history.log.Collectors()...)
}

func (h lockHistory) applied(a *raftnode.Applied) {
	switch {
	case h.log == nil:
	case a.Restored:
		h.log.Restored(a.Effects.Index, a.Effects.Time)
	default:
		h.log.Append(a.Appended, a.Commands, &a.Effects)
	}
}

func (h lockHistory) sync() {
	if h.log != nil {
		h.log.Sync()
	}
}

func (h lockHistory) reencrypt(ctx context.Context, primary encryption.KeyID) error {
	if h.log == nil {
		return nil
	}
	return h.log.Reencrypt(ctx, primary)
}

// close must run after the Raft node has stopped applying entries.
func (h lockHistory) close() {
	if h.log != nil {
		h.log.Close()
	}
}
