package members

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const current = lockcmd.MaxSemanticsVersion

// nextRelease lists edits to package locktable that add a semantics version and a replicated field, as a
// release would. Once that version is active, snapshots and state hashes differ from this build's.
var nextRelease = []struct{ file, after, insert string }{
	{"lockcmd/version.go", fmt.Sprint("const MaxSemanticsVersion = Version", current), " + 1"},
	{"internal/encoding/extension.go", "\n\tFirstUnknownTag", " = ExtNext + 1\nExtNext ExtensionTag = iota"},
	{"internal/state/encode.go", "e.Extension(encoding.ExtMemoryFull, g.MemoryFull)", "\ne.Extension(encoding.ExtNext, g.Version == lockcmd.MaxSemanticsVersion)"},
	{"internal/state/decode.go", "g.MemoryFull = d.Extension(encoding.ExtMemoryFull)", "\nd.Extension(encoding.ExtNext)"},
}

// buildNextRelease compiles the server with the edits in nextRelease, and returns its path.
func buildNextRelease(t *testing.T) string {
	dir, replace := t.TempDir(), map[string]string{}
	for _, edit := range nextRelease {
		path, err := filepath.Abs(filepath.Join("../../../internal/locktable", edit.file))
		check(t, err)
		source, err := os.ReadFile(path)
		check(t, err)
		if n := strings.Count(string(source), edit.after); n != 1 {
			t.Fatalf("%s contains %q %d times, want once", edit.file, edit.after, n)
		}
		replace[path] = filepath.Join(dir, filepath.Base(edit.file))
		check(t, os.WriteFile(replace[path], []byte(strings.Replace(string(source), edit.after, edit.after+edit.insert, 1)), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	check(t, err)
	overlayFile, path := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "holdfast")
	check(t, os.WriteFile(overlayFile, overlay, 0o600))
	build := exec.Command("go", "build", "-overlay", overlayFile, "-ldflags=-w -X main.version=next", "-o", path,
		"github.com/holdfast-dev/holdfast/server/cmd/holdfast")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the next release: %v\n%s", err, out)
	}
	return path
}

func (n *node) restartAs(binary string) {
	n.c.t.Helper()
	n.stop(syscall.SIGTERM)
	n.binary = binary
	n.c.start(n)
}

// HF-10.7, HF-26.8
func TestRollingUpgradeLosesNoLock(t *testing.T) {
	t.Parallel()
	next := buildNextRelease(t)
	c := newCluster(t, 3, 4)
	c.start(c.nodes[:3]...)
	verify := c.startLoad()

	// The new build leads and writes a snapshot, and can still be rolled back.
	first := c.nodes[0]
	first.restartAs(next)
	c.awaitOutput("cluster transfer n0", 0, "transferred to n0")
	c.awaitOutput("cluster doctor", 1, "members run different versions")
	first.awaitSnapshot()
	first.restartAs(binary)

	first.restartAs(next)
	c.nodes[1].restartAs(next)
	c.nodes[2].stop(syscall.SIGKILL)
	c.awaitOutput("cluster doctor", 1, fmt.Sprintf("semantics version %d is not active yet", current+1))
	c.nodes[2].restartAs(next)
	c.eventually("the new version to be active", func() bool { return c.status().GetSemanticsVersion() == current+1 })

	// The old build can no longer join or start, and its attempts do no harm.
	late := c.nodes[3]
	late.launch()
	c.eventually("the old build to be refused", func() bool { return strings.Contains(late.log(), "but the cluster uses") })
	c.awaitMembers("n0 n1 n2")
	first.awaitSnapshot()
	first.stop(syscall.SIGTERM)
	first.binary = binary
	first.runToExit()
	if !strings.Contains(first.log(), "newer version") {
		t.Error("the old build did not report data from a newer version")
	}
	first.restartAs(next)
	late.restartAs(next)
	c.awaitMembers("n0 n1 n2 n3")
	verify()
}

// awaitSnapshot waits until the node has written another snapshot.
func (n *node) awaitSnapshot() {
	n.c.t.Helper()
	list := func() string {
		complete, _ := filepath.Glob(filepath.Join(n.dir, "snapshots", "*[0-9]"))
		return strings.Join(complete, " ")
	}
	before := list()
	n.c.eventually("a snapshot", func() bool { return !strings.Contains(before, list()) })
}
