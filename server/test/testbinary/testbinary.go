// Package testbinary builds the holdfast executable for tests that run real processes.
package testbinary

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Main builds the executable, stores its location in path, runs the tests and removes it. Call it
// from TestMain. It panics if the build, which uses the given build tags, fails. Without tags, it uses
// the executable in HOLDFAST_BIN instead if that is set.
func Main(m *testing.M, path *string, tags ...string) {
	*path = os.Getenv("HOLDFAST_BIN")
	if *path != "" && len(tags) == 0 {
		m.Run()
		return
	}
	dir, err := os.MkdirTemp("", "holdfast-binary")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	*path = filepath.Join(dir, "holdfast")
	// Omitting debug information shortens the link time.
	build := exec.Command("go", "build", "-ldflags=-w", "-tags="+strings.Join(tags, ","), "-o", *path,
		"github.com/holdfast-dev/holdfast/server/cmd/holdfast")
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("build holdfast: %v\n%s", err, out))
	}
	m.Run()
}
