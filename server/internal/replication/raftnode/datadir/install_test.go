package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

var payloadFiles = []string{DatabaseFile, WALFile, SnapshotDir}

// writePayload fills each of payloadFiles with the node's ID.
func writePayload(d *Dir) (err error) {
	for _, name := range payloadFiles {
		err = errors.Join(err, os.WriteFile(d.file(name), []byte(d.NodeID()), 0o600))
	}
	return err
}

// openWhole opens a directory, checks that all of its files belong to one node, and returns that node's ID.
func openWhole(t *testing.T, path string) string {
	t.Helper()
	d, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for _, name := range payloadFiles {
		if owner, err := os.ReadFile(d.file(name)); string(owner) != d.NodeID() {
			t.Fatalf("%s of node %s belongs to %q (%v)", name, d.NodeID(), owner, err)
		}
	}
	return d.NodeID()
}

// HF-23.5: a crash before any of the renames leaves one whole node, and loses no old file.
func TestInstallIsAtomic(t *testing.T) {
	t.Cleanup(func() { rename = os.Rename })
	var replaced []bool
	for interrupted := true; interrupted; {
		path := t.TempDir()
		if _, err := Install(t.Context(), path, Options{}, false, writePayload); err != nil {
			t.Fatal(err)
		}
		old, allowed := openWhole(t, path), len(replaced)
		rename = func(from, to string) error {
			allowed--
			if allowed < 0 {
				return syscall.EIO // Install does not clean up after this, so it is equivalent to a crash
			}
			return os.Rename(from, to)
		}
		_, err := Install(t.Context(), path, Options{}, true, writePayload)
		rename, interrupted = os.Rename, errors.Is(err, syscall.EIO)
		if CheckEmpty(path) == nil {
			t.Errorf("after %d renames, the directory counts as empty", len(replaced))
		}
		current := openWhole(t, path)
		if current != old && openWhole(t, filepath.Join(path, fsutil.ReplacedPrefix+current)) != old {
			t.Errorf("after %d renames, the old node is lost", len(replaced))
		}
		replaced = append(replaced, current != old)
	}
	if len(replaced) != 11 || replaced[0] || slices.Contains(replaced[1:], false) {
		t.Errorf("replaced, by number of renames: %v; want the first of 10 to commit", replaced)
	}
}

// HF-23.5
func TestFailedInstallPreventsNewNode(t *testing.T) {
	path := t.TempDir()
	if _, err := Install(t.Context(), path, Options{}, false, func(*Dir) error { return syscall.ENOSPC }); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	var start *StartError
	if _, err := Open(path); !errors.As(err, &start) || start.Failure != InstallAborted {
		t.Fatalf("got %v, want InstallAborted", err)
	}
	if _, err := Install(t.Context(), path, Options{}, false, writePayload); err != nil {
		t.Fatal(err)
	}
	openWhole(t, path)
}
