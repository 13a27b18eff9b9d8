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

// Enabled reports whether the process has failpoints and a control directory.
var Enabled = os.Getenv(DirEnv) != ""

var controlFile = filepath.Join(os.Getenv(DirEnv), fmt.Sprint(os.Getpid()))

// Reach kills the process with SIGKILL if the named failpoint is armed.
func Reach(name string) {
	armed, err := os.ReadFile(controlFile)
	if err != nil || !slices.Contains(strings.Fields(string(armed)), name) {
		return
	}
	if os.Rename(controlFile, controlFile+ReachedSuffix) != nil {
		return // disarmed in the meantime, or another failpoint fired first
	}
	_ = os.WriteFile(controlFile+ReachedSuffix, []byte(name), 0o600)
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {} // block until the signal is delivered
}
