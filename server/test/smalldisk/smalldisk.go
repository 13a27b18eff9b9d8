// Package smalldisk provides a file system that a test can fill. It requires Linux.
package smalldisk

import (
	"fmt"
	"os/exec"
	"testing"
)

// Bytes is the size of the file system.
const Bytes = 64 << 20

// New returns the path of a file system. It lives in the mount namespace of a child process, so it needs no privileges.
func New(t *testing.T) string {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--mount", "sh", "-c",
		fmt.Sprintf(`mount -t tmpfs -o size=%d tmpfs "$0" && echo && exec sleep 600`, Bytes), dir)
	t.Cleanup(func() { _ = cmd.Wait() })
	mounted, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = mounted.Read(make([]byte, 1))
	}
	if err != nil {
		t.Fatalf("cannot mount a tmpfs, which needs unprivileged user namespaces: %v", err)
	}
	return fmt.Sprintf("/proc/%d/root%s", cmd.Process.Pid, dir)
}
