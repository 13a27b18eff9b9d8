// Package sandbox runs commands and runc containers for the tests of the release artifacts and the
// image. Containers require Linux and root.
package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

// Repository returns the absolute path of a file in the repository.
func Repository(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("../../../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Version returns the version under test.
func Version(t *testing.T) string {
	t.Helper()
	version := os.Getenv("RELEASE_VERSION")
	if version == "" {
		t.Fatal("RELEASE_VERSION is not set: run these tests with `make release-test image-test`")
	}
	return version
}

// Shell runs commands. Its elements are prepended to each command line, so the zero value runs them
// directly on this machine.
type Shell []string

// In returns a shell with the given working directory and additional NAME=VALUE variables.
func In(dir string, env ...string) Shell { return Shell{"env", "-C", dir}.With(env...) }

// With returns a shell with a longer prefix.
func (s Shell) With(args ...string) Shell { return slices.Concat(s, args) }

// Emulate returns a shell for Linux programs of a Go architecture. It uses QEMU unless that is native.
func (s Shell) Emulate(arch string) Shell {
	if arch == runtime.GOARCH {
		return s
	}
	return s.With(map[string]string{"amd64": "qemu-x86_64", "arm64": "qemu-aarch64"}[arch])
}

// Try runs a command and returns its trimmed standard output. An error includes both output streams.
func (s Shell) Try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	args = s.With(args...)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var stderr strings.Builder
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Minute
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// Run is like Try, but an error ends the test.
func (s Shell) Run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := s.Try(args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Script runs a Bash script, and ends the test at its first failing command.
func (s Shell) Script(t *testing.T, script string) string {
	t.Helper()
	return s.Run(t, "bash", "-euxo", "pipefail", "-c", script)
}

// Expect requires a command to succeed with output that contains want.
func (s Shell) Expect(t *testing.T, want string, args ...string) {
	t.Helper()
	if out := s.Run(t, args...); !strings.Contains(out, want) {
		t.Fatalf("%q printed %q, want %q", args, out, want)
	}
}

// Refuse requires a command to fail with an exit status or output that contains want.
func (s Shell) Refuse(t *testing.T, want string, args ...string) {
	t.Helper()
	if _, err := s.Try(args...); err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("%q: got error %v, want %q", args, err, want)
	}
}

// Await repeats a command for up to three minutes, until it succeeds with output that contains want.
func (s Shell) Await(t *testing.T, want string, args ...string) {
	t.Helper()
	poll.Poller{Interval: 500 * time.Millisecond, Timeout: 3 * time.Minute}.Succeeds(t, func() error {
		if out, err := s.Try(args...); err != nil || !strings.Contains(out, want) {
			return errors.Join(fmt.Errorf("%q printed %q, want %q", args, out, want), err)
		}
		return nil
	})
}

// Start runs a command in the background until the test ends, and logs its output if the test fails.
// The returned channel receives the result.
func (s Shell) Start(t *testing.T, args ...string) <-chan error {
	t.Helper()
	args = s.With(args...)
	cmd := exec.Command(args[0], args[1:]...)
	var output strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &output, &output, time.Minute
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		done <- cmd.Wait()
		close(done)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		if err := <-done; t.Failed() {
			t.Logf("output of %q (error: %v):\n%s", args, err, &output)
		}
	})
	return done
}
