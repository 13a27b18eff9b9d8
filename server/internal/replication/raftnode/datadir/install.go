package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

// A data directory is often a mount point, so it cannot be replaced with one rename. Install builds the
// new node in a subdirectory, whose name records the progress (HF-23.5):
//
//	.install-writing    incomplete; the old node, if there is one, is intact and can start
//	.install-complete   committed; the old files are being moved to replaced-for-NODE
//	.install-moving     the new files are being moved into place
//
// After a crash in one of the last two states, whoever locks the directory next finishes the work.
const (
	stageWriting  = ".install-writing"
	stageComplete = ".install-complete"
	stageMoving   = ".install-moving"
)

// AgesDir has the files of package age. It is hidden, because a directory without a node may have no other files.
const AgesDir = ".ages"

// nodeFiles belong to one node ID. Other files, such as the audit signing key, stay in place.
var nodeFiles = []string{
	NodeFile, CorruptionMarker, SupersededMarker, DatabaseFile, WALFile, KeysetFile, SnapshotDir, "audit", "history", AgesDir,
	YieldedMarker, ProvisionalFile, PromotionVoteFile, PromotionPeersFile, ProgressFile, RollbackFile, NodeKeysFile,
}

// CheckEmpty returns a *StartError unless path is missing, or has nothing but hidden files, lost+found
// and the remains of an Install that did not commit.
func CheckEmpty(path string) error {
	entries, err := os.ReadDir(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &StartError{Failure: Inaccessible, Dir: path, Problem: "cannot be read", Err: err}
	}
	for _, e := range entries {
		name := e.Name()
		if name == stageComplete || name == stageMoving || name != LockFile && name != "lost+found" && !strings.HasPrefix(name, ".") {
			return &StartError{Failure: NotEmpty, Dir: path, Problem: fmt.Sprintf("is not empty: it contains %q", name)}
		}
	}
	return nil
}

// Install atomically creates a node at path, whose contents write provides. The directory must be empty
// unless replace is set, in which case the files of a stopped node are moved to the returned directory.
func Install(ctx context.Context, path string, opts Options, replace bool, write func(*Dir) error) (movedTo string, err error) {
	lock, err := acquire(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }()
	if !replace {
		if err := CheckEmpty(path); err != nil {
			return "", err
		}
	}
	target := &Dir{path: path}
	nodeID, err := stage(ctx, target.file(stageWriting), opts, write)
	if err != nil {
		_ = os.RemoveAll(target.file(stageWriting))
		if !target.has(NodeFile) { // keep a node from bootstrapping an empty cluster here
			_ = os.Mkdir(target.file(stageWriting), 0o700)
		}
		return "", &StartError{Failure: Inaccessible, Dir: path, Problem: "was not changed, because the new node could not be written", Err: err}
	}
	if target.has(NodeFile) {
		movedTo = target.file(fsutil.ReplacedPrefix + nodeID)
	}
	if err := renameDurably(target.file(stageWriting), target.file(stageComplete)); err != nil {
		return "", &StartError{Failure: Inaccessible, Dir: path, Problem: "cannot be written", Err: err}
	}
	return movedTo, target.finishInstall()
}

func stage(ctx context.Context, path string, opts Options, write func(*Dir) error) (nodeID string, err error) {
	if err := os.RemoveAll(path); err != nil {
		return "", err
	}
	d, err := OpenWith(ctx, path, opts)
	if err != nil {
		return "", err
	}
	return d.NodeID(), errors.Join(write(d), d.Close(), os.Remove(d.file(LockFile)), fsutil.SyncDir(path))
}

// finishInstall completes a committed Install, if there is one. The directory must be locked.
func (d *Dir) finishInstall() (err error) {
	if d.has(stageComplete) {
		err = d.moveOldFiles()
	}
	if err == nil && d.has(stageMoving) {
		err = d.moveNewFiles()
	}
	if err != nil {
		return &StartError{Failure: Inaccessible, Dir: d.path, Problem: "has a recovery that the next start will try to finish", Err: err}
	}
	return nil
}

func (d *Dir) moveOldFiles() error {
	staged := &Dir{path: d.file(stageComplete)}
	if err := staged.readIdentity(); err != nil {
		return err
	}
	aside := d.file(fsutil.ReplacedPrefix + staged.NodeID())
	for _, name := range nodeFiles {
		if !d.has(name) {
			continue
		}
		if err := makeDir(aside); err != nil {
			return err
		}
		if err := renameDurably(d.file(name), filepath.Join(aside, name)); err != nil {
			return err
		}
	}
	return renameDurably(staged.path, d.file(stageMoving))
}

func (d *Dir) moveNewFiles() error {
	staged := d.file(stageMoving)
	entries, err := os.ReadDir(staged)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := renameDurably(filepath.Join(staged, e.Name()), d.file(e.Name())); err != nil {
			return err
		}
	}
	return errors.Join(os.Remove(staged), fsutil.SyncDir(d.path))
}

// rename is replaced by tests that interrupt an Install.
var rename = os.Rename

func renameDurably(from, to string) error {
	if err := rename(from, to); err != nil {
		return err
	}
	return errors.Join(fsutil.SyncDir(filepath.Dir(to)), fsutil.SyncDir(filepath.Dir(from)))
}

// Identify returns the node ID and incarnation of a directory without locking or modifying it. It accepts
// a node that was removed, superseded or marked as corrupt.
func Identify(path string) (nodeID string, in Incarnation, err error) {
	d := &Dir{path: path}
	if d.has(stageComplete) || d.has(stageMoving) {
		return "", in, &StartError{Failure: InstallPending, Dir: path, Problem: "has already been recovered"}
	}
	if err := d.readIdentity(); err != nil {
		return "", in, err
	}
	return d.NodeID(), d.Incarnation(), d.checkLog()
}

// MayReplace reports whether the node is new in an existing cluster and has not started yet, so that it may
// find a predecessor's files outside this directory. name is the subdirectory to move them to.
func (d *Dir) MayReplace() (name string, ok bool) {
	return fsutil.ReplacedPrefix + d.NodeID(), !d.id.Started && (d.Joining() || d.id.Epoch > 0)
}
