package proposer

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Every error from Submit matches one of these under errors.Is. All except ErrOutcomeUnknown
// guarantee that the batch had no effect (HF-7.3). A rejection by the lock table is a result, not
// an error.
var (
	// ErrNotLeader matches a *NotLeaderError.
	ErrNotLeader = errors.New("not the leader")
	// ErrNoQuorum means that the batch never entered the log, because the log was stalled or
	// rejected it, or because the context ended first.
	ErrNoQuorum = errors.New("no quorum")
	// ErrOutcomeUnknown means that the batch was proposed and may or may not be applied.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrShuttingDown means that the proposer is closed.
	ErrShuttingDown = errors.New("shutting down")
	// ErrRateLimited matches a *RateLimitedError.
	ErrRateLimited = errors.New("rate limited")
)

// NotLeaderError reports that this node is not the leader.
type NotLeaderError struct {
	LeaderID   string // empty if the leader is unknown
	LeaderAddr string // the leader's peer address
}

func (e *NotLeaderError) Error() string {
	if e.LeaderID == "" {
		return "not the leader (leader unknown)"
	}
	return "not the leader (current leader: " + e.LeaderID + ")"
}

// Is matches ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// RateLimitedError reports that a queue is full.
type RateLimitedError struct {
	Session    lockcmd.SessionID // 0 if the node-wide limit was reached
	Commands   int               // number of commands in the queue
	Bytes      int               // their estimated size
	RetryAfter time.Duration     // suggested backoff
}

func (e *RateLimitedError) Error() string {
	scope := "node"
	if e.Session != 0 {
		scope = fmt.Sprintf("session %d", e.Session)
	}
	return fmt.Sprintf("proposal queue full: %s has %d commands (%d bytes) queued", scope, e.Commands, e.Bytes)
}

// Is matches ErrRateLimited.
func (e *RateLimitedError) Is(target error) bool { return target == ErrRateLimited }
