package raftnode

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Errors of proposals and membership changes (HF-7.3). Match them with errors.Is.
var (
	// ErrNotDone means that the entry was not applied and never will be.
	ErrNotDone = errors.New("not done")
	// ErrNotLeader is an ErrNotDone that the caller can retry on the leader.
	ErrNotLeader = fmt.Errorf("%w: this node is not the leader", ErrNotDone)
	// ErrUnknown means that the entry may or may not be applied, now or later.
	ErrUnknown = errors.New("outcome unknown")
	// ErrStopped means that the node has been stopped.
	ErrStopped = errors.New("the node has stopped")
)

// classify wraps a Raft error in ErrNotDone if the entry cannot be committed any more, and in
// ErrUnknown otherwise.
func classify(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w (%w)", ErrNotLeader, err)
	case errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrAbortedByRestore):
		return fmt.Errorf("%w: %w", ErrNotDone, err)
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}
