// Package memdir gives tests directories in memory. A test cannot observe whether a sync reached the
// disk, so waiting for one only costs time.
package memdir

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	tmpfs = "/dev/shm"
	// minFreeBytes excludes the 64 MiB that a container gets by default, which a few nodes would fill.
	minFreeBytes = 1 << 30
)

// New is like t.TempDir, but uses /dev/shm if that has room.
func New(t testing.TB) string {
	t.Helper()
	var fs unix.Statfs_t
	if unix.Statfs(tmpfs, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < minFreeBytes {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(tmpfs, "holdfast-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
