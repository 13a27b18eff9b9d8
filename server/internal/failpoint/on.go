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

// Reach is called at each point. The process dies as from kill -9 if it was told to.
func Reach(name string) {
	chosen, err := os.ReadFile(file)
	if err != nil || !slices.Contains(strings.Fields(string(chosen)), name) {
		return
	}
	if os.Rename(file, file+ReachedSuffix) != nil {
		return // it was taken away meanwhile, or another goroutine dies
	}
	_ = os.WriteFile(file+ReachedSuffix, []byte(name), 0o600)
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {} // nothing comes after it
}
