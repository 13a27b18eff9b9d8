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

// build builds a program of this repository, given by its module and package.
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

// foreign is a server that the runner has not started.
func foreign(t *testing.T) string {
	t.Helper()
	c, err := servers.Start(context.Background(), build(t, "server", "./cmd/holdfast"), 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	return c.Nodes[0].URL
}

// runs does what the command line says, and reads the results.
func runs(t *testing.T, args ...string) (ok bool, r suite.Report) {
	t.Helper()
	out := t.TempDir()
	ok, err := command(context.Background(), "run", append(args, "--out", out, "--time-scale", "3", "--root", "../../.."))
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

// Others have a server that runs already, and a driver that is a command line.
func TestAForeignServerAndDriversByTheirCommandLines(t *testing.T) {
	url := foreign(t)
	t.Run("one with an SDK", func(t *testing.T) { strangersAreJudged(t, url) })
	t.Run("the skeleton", func(t *testing.T) { theSkeletonHasNoSDK(t, url) })
}

// What does no harm to a server of others is performed there.
func strangersAreJudged(t *testing.T, url string) {
	driver := build(t, "conformance", "./drivers/go")
	ok, r := runs(t, "--server", url, "--cmd", driver, "--only", "^(basic|service|failover)/")
	if !ok || r.Count(suite.Failed) > 0 || r.Count(suite.Passed) < 20 {
		t.Errorf("%d passed, %d failed, faults %q", r.Count(suite.Passed), r.Count(suite.Failed), r.Faults)
	}
	if strings.Join(r.SDKs, ",") != "other" {
		t.Errorf("a driver without a name is %q", r.SDKs)
	}
	if !strings.Contains(strings.Join(r.Skipped, "\n"), "it does harm to servers") {
		t.Errorf("nothing was left out: %q", r.Skipped)
	}
}

// The skeleton speaks the protocol from the first day on: every case is answered UNSUPPORTED, and it ends well.
func theSkeletonHasNoSDK(t *testing.T, url string) {
	ok, r := runs(t, "--server", url, "--cmd", "mine="+build(t, "conformance", "./drivers/skeleton"), "--level", "core",
		"--only", "^(basic|wait)/")
	if ok || len(r.Performances) < 5 || r.Count(suite.Failed) != len(r.Performances) || len(r.Faults) > 0 {
		t.Errorf("%v, %d of %d failed, faults %q", ok, r.Count(suite.Failed), len(r.Performances), r.Faults)
	}
	for _, p := range r.Performances {
		if !strings.HasSuffix(p.Failure, "mine/sync does not support it") {
			t.Errorf("%s: %s", p.ID, p.Failure)
		}
	}
}
