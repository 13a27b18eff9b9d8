package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

// makeDir durably creates a directory.
func makeDir(path string) error {
	if _, err := os.Stat(path); err == nil {
		return os.MkdirAll(path, 0o700) // fails if path is a file
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return fsutil.SyncDir(filepath.Dir(path))
}

// lockDir locks a directory. If another process has the lock, holder describes that process.
func lockDir(path string) (lock *os.File, holder string, err error) {
	f, err := os.OpenFile(filepath.Join(path, LockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, "", err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		pid, _ := os.ReadFile(f.Name())
		_ = f.Close()
		return nil, "process " + strings.TrimSpace(string(pid)), nil
	}
	if err != nil {
		_ = f.Close()
		return nil, "", err
	}
	return f, "", nil
}

// writePID records this process in the lock file.
func writePID(lock *os.File) error {
	if err := lock.Truncate(0); err != nil {
		return err
	}
	_, err := fmt.Fprintln(lock, os.Getpid())
	return err
}
