package raftnode

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// repeatInterval rate-limits identical Raft messages about one peer. While a peer is down, the
// leader would log about a dozen failures per second.
const repeatInterval = 10 * time.Second

// newHCLog returns a logger for Raft that forwards warnings and errors to log.
func newHCLog(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&slogSink{log: log, history: map[messageKey]*logHistory{}})
	return l
}

type slogSink struct {
	log *slog.Logger

	mu      sync.Mutex
	history map[messageKey]*logHistory // bounded by distinct messages times peers
}

// messageKey identifies a message for rate limiting. peer may be empty.
type messageKey struct{ msg, peer string }

type logHistory struct {
	lastLogged time.Time
	suppressed int // since lastLogged
}

// Accept implements hclog.SinkAdapter.
func (s *slogSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	if level < hclog.Warn || slices.ContainsFunc(args, isExpectedError) || isFirstElection(args) {
		return
	}
	suppressed, emit := s.shouldLog(messageKey{msg, findPeer(args)})
	if !emit {
		return
	}
	if suppressed > 0 {
		args = append(args[:len(args):len(args)], "suppressed", suppressed)
	}
	slogLevel := slog.LevelWarn
	if level >= hclog.Error {
		slogLevel = slog.LevelError
	}
	s.log.Log(context.Background(), slogLevel, "raft: "+msg, args...)
}

// isExpectedError reports whether arg is an error that this node caused on purpose, by shutting
// down or withholding a request. Raft does not wrap snapshot errors, so that one is matched by
// text.
func isExpectedError(arg any) bool {
	err, ok := arg.(error)
	return ok && (errors.Is(err, net.ErrClosed) || errors.Is(err, transport.ErrWithheld) || errors.Is(err, transport.ErrStaleTerm) ||
		strings.Contains(err.Error(), errSnapshotAborted.Error()))
}

// isFirstElection recognizes the heartbeat timeout that is normal after startup, before any leader
// is known.
func isFirstElection(args []any) bool {
	i := slices.Index(args, any("last-leader-id"))
	return i >= 0 && i+1 < len(args) && args[i+1] == raft.ServerID("")
}

// shouldLog reports whether to log a message now, and how many repeats were suppressed before it.
func (s *slogSink) shouldLog(key messageKey) (suppressed int, emit bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	last := s.history[key]
	switch {
	case last == nil:
		s.history[key] = &logHistory{lastLogged: now}
		return 0, true
	case now.Sub(last.lastLogged) < repeatInterval:
		last.suppressed++
		return 0, false
	}
	suppressed = last.suppressed
	*last = logHistory{lastLogged: now}
	return suppressed, true
}

// findPeer finds the peer in a message's arguments by type, because Raft's key names vary.
func findPeer(args []any) string {
	for _, arg := range args {
		switch peer := arg.(type) {
		case raft.ServerAddress:
			return string(peer)
		case raft.ServerID:
			return string(peer)
		case raft.Server:
			return string(peer.ID)
		}
	}
	return ""
}
