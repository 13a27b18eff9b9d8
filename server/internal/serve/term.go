package serve

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/replication/term"
)

// newTermOpener returns an Opener that waits for membersReady to be closed, because Raft can elect this node before
// s.members exists.
func (s *Server) newTermOpener(membersReady <-chan struct{}) *term.Opener {
	return term.NewOpener(term.Config{
		GracePeriod: s.config.GracePeriod, GraceCause: s.graceCause, Logger: s.log,
		Survey: func(ctx context.Context, enough func([]term.Member) bool) []term.Member {
			<-membersReady
			return s.members.Survey(ctx, enough)
		},
	})
}

func (s *Server) firstCommands(first *lockcmd.Bootstrap) []lockcmd.Command {
	return s.terms.Bootstrap(s.background, first)
}

func (s *Server) openTerm(version uint32) []lockcmd.Command {
	return s.terms.Open(s.background, version)
}

// graceCause returns the reason for which this node's next term must begin with a grace period.
func (s *Server) graceCause() lockcmd.GraceCause {
	if s.node.Rollback().NeedsGrace() {
		return lockcmd.GraceAfterLostWrite
	}
	return lockcmd.NoGrace
}

// graceReporter logs the start and end of a grace period, and passes on the proof of a revert (HF-6.6).
type graceReporter struct {
	journal.NopConsumer

	log     *slog.Logger
	started time.Time     // earlier entries are being replayed
	reverts chan<- uint64 // receives the index of each proof that this node has proposed
	last    lockcmd.GraceCause
}

func (r *graceReporter) Applied(e *journal.Entry) {
	if e.Effects.ProvedRevert && e.ProposedLocally {
		select {
		case r.reverts <- e.Effects.Index:
		default: // an earlier proof is about to be reported
		}
	}
	cause := e.Effects.Grace
	if cause == r.last || e.Appended.Before(r.started) {
		return
	}
	r.last = cause
	if cause == lockcmd.NoGrace {
		r.log.Info("grace period has ended")
	} else {
		r.log.Warn("no locks are granted during the grace period", "reason", activity.GraceReason(cause), "hint", activity.EndGraceHint)
	}
}

// reportReverts records each proof as a finding. That syncs a file, so it cannot be done while the entry is applied.
func (s *Server) reportReverts(ctx context.Context) {
	for {
		select {
		case index := <-s.reverts:
			s.node.Rollback().Report(rollback.Evidence{Source: "client session", Kind: rollback.Mitigated, Detail: fmt.Sprintf(
				"entry %d names a session that this cluster issued and has lost, so its data was reverted to an older copy", index)})
		case <-ctx.Done():
			return
		}
	}
}
