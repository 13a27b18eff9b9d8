package members

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const current = lockcmd.MaxSemanticsVersion

// buildNextRelease returns the path of a server with one more semantics version.
func buildNextRelease(t *testing.T) string {
	path := testbinary.Prebuilt("holdfast-next")
	if path == "" {
		path = filepath.Join(t.TempDir(), "holdfast")
		check(t, testbinary.BuildNextRelease(path))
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
