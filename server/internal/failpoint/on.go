//go:build failpoints

package failpoint

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

var file = filepath.Join(os.Getenv(DirEnv), fmt.Sprint(os.Getpid()))

// Reach kills the process with SIGKILL if the named failpoint is armed.
func Reach(name string) {
	chosen, err := os.ReadFile(file)
	if err != nil || !slices.Contains(strings.Fields(string(chosen)), name) {
		return
	}
	if os.Rename(file, file+ReachedSuffix) != nil {
		return // disarmed in the meantime, or another failpoint fired first
	}
	_ = os.WriteFile(file+ReachedSuffix, []byte(name), 0o600)
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {} // block until the signal is delivered
}
