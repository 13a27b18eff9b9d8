package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"slices"
	"syscall"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// StartFailure classifies a StartError.
type StartFailure int

// Reasons why a node cannot start on a data directory.
const (
	Inaccessible      StartFailure = iota + 1 // cannot be read or written
	InUse                                     // locked by another process
	WrongCluster                              // belongs to another cluster
	WrongNode                                 // contains files of another node
	Corrupt                                   // has corrupt or missing data
	NotInitialized                            // neither bootstrapped nor joined
	Removed                                   // the node was removed from its cluster
	UnsupportedFormat                         // written by a newer version
	ForeignFiles                              // contains files of another program
	KeyUnavailable                            // the wrapping key is missing, wrong or unreachable
	KeysetMissing                             // encrypted, but has lost its data keys
	NotEncrypted                              // has plaintext data although a key is configured
	Superseded                                // the cluster was recovered without this node
	Yielded                                   // the node started its own cluster, and found a quorum
	Unused                                    // was restored or recovered long before its first start
	NotEmpty                                  // cannot be the target of a recovery
	InstallAborted                            // a recovery into it failed before its commit
	InstallPending                            // a recovery into it was interrupted after its commit
	Unrecoverable                             // cannot be the source of a recovery
	RolledBack                                // this node or its cluster has lost acknowledged entries
)

// StartError reports why a node cannot start on a data directory.
type StartError struct {
	Failure StartFailure
	Dir     string
	Problem string // completes the sentence "data directory DIR ..."
	Err     error
}

func (e *StartError) Error() string {
	if e.Err != nil {
		return fmt.Sprintf("data directory %s %s: %v", e.Dir, e.Problem, e.Err)
	}
	return fmt.Sprintf("data directory %s %s", e.Dir, e.Problem)
}

func (e *StartError) Unwrap() error { return e.Err }

const rejoinHint = "move the data directory aside, and rejoin with an empty one"

// lostDataHint also covers a node that has no cluster to rejoin. A new cluster would grant the locks that are still held.
const lostDataHint = "if the other nodes have a quorum, " + rejoinHint +
	"; otherwise do not start a new cluster, but run holdfast backup restore, holdfast standby promote or holdfast cluster recover"

// Hint returns advice for the operator.
func (e *StartError) Hint() string {
	switch e.Failure {
	case InUse:
		return "stop the other process, or use a different data directory"
	case WrongCluster:
		return "use an empty data directory to join this cluster, or omit --join to stay in the old one"
	case WrongNode:
		return "use this node's own data directory, and never mix files from different nodes"
	case Corrupt:
		return lostDataHint + "; see docs/guides/disaster-recovery.md"
	case Removed:
		return "start with --rejoin, or " + rejoinHint
	case ForeignFiles:
		return "use an empty directory or this node's existing data directory"
	case NotInitialized:
		return "start every node with --bootstrap-expect N and --join listing all peer addresses, or a single node with --bootstrap"
	case KeyUnavailable:
		return "check --encryption-key and, for a KMS key, the credentials and the network; no data was changed"
	case KeysetMissing:
		return "restore this node's latest " + KeysetFile + ", or, " + lostDataHint
	case NotEncrypted:
		return "existing data is not converted: start without --encryption-key, or replace this node as described in docs/guides/audit.md"
	case Superseded:
		return rejoinHint + "; see docs/guides/disaster-recovery.md"
	case Yielded:
		return "to return this node to that cluster, move the data directory aside, and start it with an empty one and --join; " +
			"for other cases, see \"If the cluster is still running\" in docs/guides/disaster-recovery.md"
	case RolledBack:
		return lostDataHint + "; see \"A disk was reverted\" in docs/guides/disaster-recovery.md"
	case Unused:
		return "if the cluster has run since then, " + rejoinHint + "; otherwise repeat the restore or recovery, and start the node within an hour"
	case NotEmpty:
		return "use an empty or new directory, or pass --move-aside to holdfast backup restore; nothing was changed"
	case InstallAborted:
		return "run the restore or recovery again"
	case InstallPending:
		return "start the node, which finishes moving the new files into place"
	case Unrecoverable:
		return "recover from another node's data directory, or restore a backup; nothing was changed"
	case UnsupportedFormat:
		return "start it with the version of holdfast that wrote it, or a newer one"
	}
	return "check that the directory exists, that this user can write to it, and that the disk is not full"
}

// CorruptionError wraps an error that casts doubt on stored data. Test for it with IsCorruption,
// which excludes recoverable causes.
type CorruptionError struct{ error }

func (e CorruptionError) Unwrap() error { return e.error }

// UnsupportedVersionError reports data that only a newer version of Holdfast can read.
type UnsupportedVersionError struct{ error }

func (e UnsupportedVersionError) Unwrap() error { return e.error }

// Corruptionf formats a CorruptionError, like fmt.Errorf.
func Corruptionf(format string, args ...any) error {
	return CorruptionError{fmt.Errorf(format, args...)}
}

// UnsupportedVersionf formats an UnsupportedVersionError, like fmt.Errorf.
func UnsupportedVersionf(format string, args ...any) error {
	return UnsupportedVersionError{fmt.Errorf(format, args...)}
}

// recoverableErrors leave stored data intact, unless a sync returns them.
var recoverableErrors = []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, fs.ErrPermission}

// IsCorruption reports whether stored data can no longer be trusted after err.
func IsCorruption(err error) bool {
	var corrupt CorruptionError
	return errors.As(err, &corrupt) &&
		(isSyncError(err) || !slices.ContainsFunc(recoverableErrors, func(e error) bool { return errors.Is(err, e) }))
}

// isSyncError reports whether err came from fsync or fdatasync. After a failed sync the page cache
// may hold data that the disk lacks, and a restarted node would take that data for durable.
func isSyncError(err error) bool {
	var call *os.SyscallError
	var file *fs.PathError
	return errors.As(err, &call) || errors.As(err, &file) && file.Op == "sync"
}

// Guard runs the storage operation f and wraps its failure in a CorruptionError. This includes
// panics and memory faults, which is how bbolt reacts to invalid pages. Not-found errors and
// already classified errors are returned unchanged.
func Guard(op string, f func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		if p := recover(); p != nil {
			err = Corruptionf("%s: %v", op, p)
		}
	}()
	err = f()
	if _, bare := err.(syscall.Errno); bare { //nolint:errorlint // bbolt returns sync errors as a bare errno
		return Corruptionf("%s: %v", op, err) // %v, so that ENOSPC does not count as recoverable
	}
	if err == nil || errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, raftboltdb.ErrKeyNotFound) ||
		IsClassified(err) {
		return err
	}
	return Corruptionf("%s: %w", op, err)
}

// IsClassified reports whether err is a CorruptionError, UnsupportedVersionError or WrongNodeError.
func IsClassified(err error) bool {
	var corrupt CorruptionError
	var unsupported UnsupportedVersionError
	var wrongNode WrongNodeError
	return errors.As(err, &corrupt) || errors.As(err, &unsupported) || errors.As(err, &wrongNode)
}

// WrongNodeError reports a log that another node wrote.
type WrongNodeError struct{ Owner string }

func (e WrongNodeError) Error() string { return "the log belongs to node " + e.Owner }
