package main

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	"github.com/holdfast-dev/holdfast/conformance/internal/suite"
)

// build compiles a command in one of the repository's modules and returns the binary's path.
func build(t *testing.T, module, pkg string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), filepath.Base(pkg))
	cmd := exec.Command("go", "build", "-o", binary, pkg)
	cmd.Dir = filepath.Join("../../..", module)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

// startExternalServer starts a server for use with --server and returns its URL.
func startExternalServer(t *testing.T) string {
	t.Helper()
	binary := os.Getenv("HOLDFAST_BIN")
	if binary == "" {
		binary = build(t, "server", "./cmd/holdfast")
	}
	c, err := servers.Start(context.Background(), binary, 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	return c.Nodes[0].URL
}

// runCLI executes the run command and parses its results.json.
func runCLI(t *testing.T, args ...string) (ok bool, r suite.Report) {
	t.Helper()
	out := t.TempDir()
	ok, err := runCommand(context.Background(), "run", append(args, "--out", out, "--time-scale", "3", "--root", "../../.."))
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(out, "results.json"))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &r); err != nil {
		t.Fatal(err)
	}
	return ok, r
}

// Third parties test their implementations with --server and --cmd.
func TestRunWithExternalServerAndDriver(t *testing.T) {
	url := startExternalServer(t)
	t.Run("go driver", func(t *testing.T) { testGoDriver(t, url) })
	t.Run("skeleton driver", func(t *testing.T) { testSkeletonDriver(t, url) })
}

// testGoDriver checks that cases pass against an external server and disruptive ones are skipped.
func testGoDriver(t *testing.T, url string) {
	driver := build(t, "conformance", "./drivers/go")
	ok, r := runCLI(t, "--server", url, "--cmd", driver, "--only", "^(basic|api|failover)/")
	if !ok || r.Count(suite.Failed) > 0 || r.Count(suite.Passed) < 20 {
		t.Errorf("%d passed, %d failed, errors %q", r.Count(suite.Passed), r.Count(suite.Failed), r.Errors)
	}
	if strings.Join(r.SDKs, ",") != "other" {
		t.Errorf("SDKs = %q, want the default name", r.SDKs)
	}
	if !strings.Contains(strings.Join(r.Skipped, "\n"), "disrupts servers") {
		t.Errorf("skipped = %q, want the failover cases", r.Skipped)
	}
}

// testSkeletonDriver checks that the skeleton follows the protocol: it returns UNSUPPORTED for
// every case and exits cleanly.
func testSkeletonDriver(t *testing.T, url string) {
	ok, r := runCLI(t, "--server", url, "--cmd", "mine="+build(t, "conformance", "./drivers/skeleton"), "--level", "core",
		"--only", "^(basic|wait)/")
	if ok || len(r.Runs) < 5 || r.Count(suite.Failed) != len(r.Runs) || len(r.Errors) > 0 {
		t.Errorf("ok = %v, %d of %d failed, errors %q; want all cases to fail without run errors", ok, r.Count(suite.Failed), len(r.Runs), r.Errors)
	}
	for _, run := range r.Runs {
		if !strings.HasSuffix(run.Failure, "not supported by mine/sync") {
			t.Errorf("%s: %s", run.ID, run.Failure)
		}
	}
}
