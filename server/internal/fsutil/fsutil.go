// Package fsutil makes changes to files and directories durable.
package fsutil

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// TempSuffix marks an unfinished file or directory.
const TempSuffix = ".tmp"

// ReplacedPrefix starts the name of a subdirectory with the files of a node that another has replaced.
const ReplacedPrefix = "replaced-for-"

// WriteFileAtomic durably replaces a file. A crash leaves either the old or the new content.
func WriteFileAtomic(dir, name string, content []byte) error {
	tmp := filepath.Join(dir, name+TempSuffix)
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		failpoint.Reach("before-rename")
		err = os.Rename(tmp, filepath.Join(dir, name))
	}
	if err != nil {
		return err
	}
	failpoint.Reach("after-rename")
	return SyncDir(dir)
}

// CopyPermissions gives a file the owner, group and mode of the one that it is about to replace, so that a
// server can still read a file that root has updated.
func CopyPermissions(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return errors.Join(os.Chown(to, int(owner.Uid), int(owner.Gid)), os.Chmod(to, info.Mode().Perm()))
}

// SyncDir makes the creation, renaming and removal of files in dir durable.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = f.Sync()
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}
