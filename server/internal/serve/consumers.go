package serve

import (
	"path/filepath"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/journal/lockorder"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// consumers returns everything that receives the log, in call order. Package journal explains how to
// add to it.
func (s *Server) consumers() (list journal.Consumers) {
	// These see an entry before any client does. An action is thus in the audit log's buffer before it is
	// acknowledged, and a change of the policy applies to whatever follows it.
	if log := s.audit.Load(); log != nil {
		list = append(list, audit.NewConsumer(log))
	}
	list = append(list, &s.authState)

	// These release responses and events. The proposer comes first: it parks the calls that an entry
	// queues, and events in the same entry may complete them.
	list = append(list, s.proposer)
	if s.tracer != nil {
		list = append(list, s.tracer)
	}
	list = append(list, s.waiters, s.hub, &s.announcer)

	// These come last, so that they do not delay responses.
	list = append(list, &graceReporter{log: s.log, started: s.started, reverts: s.reverts})
	if s.stats != nil {
		list = append(list, s.stats, s.lockOrder)
	}
	list = append(list, stats.NewMetrics(s.metrics.Registry()), s.metrics)
	if s.history != nil {
		list = append(list, s.history)
	}
	return list
}

// openConsumers creates the consumers that can be disabled.
func (s *Server) openConsumers(dir *datadir.Dir) error {
	if err := s.openAudit(dir); err != nil {
		return err
	}
	if !s.config.DisableStats {
		s.stats, s.lockOrder = stats.NewRecorder(), &lockorder.Recorder{}
	}
	if settings := s.config.History; settings.Enabled {
		s.history = history.Open(history.Config{
			Dir: filepath.Join(dir.Path(), "history"), NodeID: dir.NodeID(), Cipher: dir.Cipher(),
			MaxBytes: settings.MaxSizeMiB << 20, MaxAge: settings.MaxAge, Logger: s.log,
			AgesFile: filepath.Join(dir.Path(), datadir.AgesDir, "history"),
		})
		s.metrics.Registry().MustRegister(s.history.Collectors()...)
	}
	return nil
}

// closeConsumers must run after the Raft node has stopped applying entries.
func (s *Server) closeConsumers() error {
	if s.history != nil {
		s.history.Close()
	}
	if log := s.audit.Load(); log != nil {
		return log.Close()
	}
	return nil
}

// announcer tells the followers of a commit at once if a client is probably waiting for it there. They
// normally learn of it with the next entry. On a contended lock, that entry is the release by the client
// that is still waiting for this outcome.
type announcer struct {
	journal.NopConsumer

	hub      *watch.Hub
	announce func() // raftnode.Node.Announce; set before this node proposes
}

func (a *announcer) Applied(e *journal.Entry) {
	if e.ProposedLocally && a.hub.HasRemoteOutcome(e.Effects.Events) {
		a.announce()
	}
}
