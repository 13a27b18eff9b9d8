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

// Prebuilt returns the path of an executable in the directory HOLDFAST_PREBUILT, or "" if that is not set.
// `make e2e` sets it, so that no compiler runs beside the tests.
func Prebuilt(name string) string {
	if dir := os.Getenv("HOLDFAST_PREBUILT"); dir != "" {
		return filepath.Join(dir, name)
	}
	return ""
}

// Main builds the executable, stores its location in path, runs the tests and removes it. Call it
// from TestMain. It panics if the build, which uses the given build tags, fails. It uses the prebuilt
// holdfast-TAG instead if there is one or, without tags, the executable in HOLDFAST_BIN. Either way it is
// named holdfast, so that a test can put its directory on PATH.
func Main(m *testing.M, path *string, tags ...string) {
	existing := os.Getenv("HOLDFAST_BIN")
	if len(tags) > 0 {
		existing = Prebuilt("holdfast-" + strings.Join(tags, "-"))
	}
	dir, err := os.MkdirTemp("", "holdfast-binary")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	*path = filepath.Join(dir, "holdfast")
	if existing != "" {
		err = os.Symlink(existing, *path)
	} else { // The flag replaces the Makefile's tag. Omitting debug information shortens the link time.
		err = build(*path, "-ldflags=-w", "-tags=disable_grpc_modules,"+strings.Join(tags, ","))
	}
	if err != nil {
		panic(err)
	}
	m.Run()
}

func build(path string, flags ...string) error {
	args := append(append([]string{"build", "-o", path}, flags...), "github.com/holdfast-dev/holdfast/server/cmd/holdfast")
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("build holdfast: %w\n%s", err, out)
	}
	return nil
}
