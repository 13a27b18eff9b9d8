// Package testbinary builds the holdfast executable for tests that run real processes.
package testbinary

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Main builds the executable, stores its location in path, runs the tests and removes it. Call it
// from TestMain. It panics if the build fails.
func Main(m *testing.M, path *string) {
	dir, err := os.MkdirTemp("", "holdfast-binary")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	*path = filepath.Join(dir, "holdfast")
	// Omitting debug information shortens the link time.
	build := exec.Command("go", "build", "-ldflags=-w", "-o", *path, "github.com/holdfast-dev/holdfast/server/cmd/holdfast")
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("build holdfast: %v\n%s", err, out))
	}
	m.Run()
}
