package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const diskBytes = 64 << 20

// smallDisk mounts a tmpfs in the namespace of a child process, which needs no privileges.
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

// HF-24.3, HF-24.5
func TestFullDisk(t *testing.T) {
	t.Parallel()
	const noSpace = "no space left on device"
	disk := smallDisk(t)
	archive, filler, target := filepath.Join(disk, "store"), filepath.Join(disk, "filler"), filepath.Join(disk, "restored")
	check(t, os.Mkdir(archive, 0o700))
	c := startCluster(t, 1, "--backup-url", archive, "--backup-archive-interval=100ms")
	c.awaitArchived(c.acquire("before"))
	if err := os.WriteFile(filler, make([]byte, diskBytes), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want a full disk", err)
	}

	c.awaitStatus("the failure is reported", func(s *v1.BackupStatus) bool { return strings.Contains(s.GetError(), noSpace) })
	during := c.acquire("during")
	resp, err := c.AdminClient().Get(c.Nodes[0].AdminURL + "/metrics")
	check(t, err)
	defer resp.Body.Close()
	if metrics, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(metrics), "\nholdfast_backup_failing 1\n") {
		t.Errorf("the metrics do not report the failure (%v)", err)
	}
	c.fails(noSpace, "backup", "save", filepath.Join(disk, "locks.hfb"))
	if files := glob(disk, "locks*"); len(files) > 0 {
		t.Errorf("a failed save left %v", files)
	}
	c.succeeds("1 grant", "backup", "verify", archive)

	c.Nodes[0].Kill()
	info, err := os.Stat(filler)
	check(t, err)
	for _, free := range []int64{0, 24 << 10} { // fail at the first file, and at a later one
		check(t, os.Truncate(filler, info.Size()-free))
		c.fails(noSpace, "backup", "restore", archive, "--dir", target)
	}

	check(t, os.Remove(filler))
	c.start()
	c.awaitArchived(during)
	c.succeeds("2 grants", "backup", "restore", archive, "--dir", target)
}
