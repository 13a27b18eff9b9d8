package majority

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

const diskBytes = 64 << 20

// smallDisk returns the path of a small file system in the mount namespace of a child process.
func smallDisk(t *testing.T) string {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--mount", "sh", "-c",
		fmt.Sprintf(`mount -t tmpfs -o size=%d tmpfs "$0" && echo && exec sleep 600`, diskBytes), dir)
	mounted, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	if _, err := mounted.Read(make([]byte, 1)); err != nil {
		t.Fatal("cannot mount a tmpfs: this test needs unprivileged user namespaces")
	}
	return fmt.Sprintf("/proc/%d/root%s", cmd.Process.Pid, dir)
}

// HF-23.5: the disk fills up at each file in turn. The data directory is a mount point.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	_, n := stoppedNode(t)
	dir := smallDisk(t)
	check(t, os.CopyFS(dir, os.DirFS(n.Dir)))
	before, filler := encryptiontest.HashFiles(t, dir), filepath.Join(dir, "filler")
	if err := os.WriteFile(filler, make([]byte, diskBytes), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want a full disk", err)
	}
	full, err := os.Stat(filler)
	check(t, err)
	for _, freeKiB := range []int64{0, 4, 8, 12, 16, 20, 40, 256} {
		check(t, os.Truncate(filler, full.Size()-freeKiB<<10))
		mustRefuse(t, "no space left on device", dir)
	}
	check(t, os.Remove(filler))
	if !maps.Equal(before, encryptiontest.HashFiles(t, dir)) {
		t.Fatal("a failed recovery changed the directory")
	}
	expectText(t, mustRecover(t, dir), "1 grants")
}
