package proposer

import (
	"errors"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Log is the proposer's interface to the Raft node.
type Log interface {
	// Propose appends an entry. Calls are never concurrent, and committed entries keep the order of
	// the calls. The log must not read the commands after they have been applied.
	Propose(Entry) Future
	// View calls f with the table, and blocks Apply until f returns.
	View(f func(Table))
	// Leader returns the leader's ID and peer address, or empty strings if it is unknown.
	Leader() (id, addr string)
}

// Entry is one Raft entry to propose.
type Entry struct {
	Proposal uint64 // ID that matches the entry to its Applied notification
	Version  uint32 // semantics version
	Stamp    lockcmd.Millis
	Commands []lockcmd.Command
}

// Future is the pending result of a proposal. Err blocks, and returns nil if the entry was applied.
type Future interface{ Err() error }

// A Future returns these errors if the entry will never be applied. Any other error means that the
// outcome is unknown.
var (
	ErrLogNotDone   = errors.New("entry rejected by the log")
	ErrLogNotLeader = errors.New("not leader")
)

// Observer is notified of applied entries and of gaining and losing leadership.
type Observer interface {
	Applied(*journal.Entry)
	Leading(term uint64)
	Following()
}

// Table is the proposer's read-only view of the lock table.
type Table interface {
	Time() lockcmd.Millis
	NextDeadline() (lockcmd.Millis, bool)
	SemanticsVersion() uint32
	// MustWait reports whether the acquire would certainly be queued if it were applied now.
	MustWait(*lockcmd.Acquire) bool
}
