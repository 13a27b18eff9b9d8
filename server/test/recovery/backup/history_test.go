package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// stopAll stops the nodes gracefully, at the same time.
func (c *cluster) stopAll() {
	var wg sync.WaitGroup
	for _, n := range c.Nodes {
		wg.Go(func() { n.Stop(c.context()) })
	}
	wg.Wait()
}

func (c *cluster) awaitBase() {
	c.t.Helper()
	c.awaitStatus("there is a base backup", func(s *v1.BackupStatus) bool { return s.GetLastBackupTime() != nil })
}

// copyDisks copies the directories of the stopped nodes, and returns a function that reverts them.
func (c *cluster) copyDisks() (revert func()) {
	copies := c.t.TempDir()
	for _, n := range c.Nodes {
		check(c.t, os.CopyFS(filepath.Join(copies, n.Name), os.DirFS(n.Dir)))
	}
	return func() {
		c.destroy()
		for _, n := range c.Nodes {
			check(c.t, os.Rename(filepath.Join(copies, n.Name), n.Dir))
		}
	}
}

func (c *cluster) awaitExit(n *devcluster.Node, want string) {
	c.t.Helper()
	eventually(c.t, n.Name+" exits", func() bool { return n.PID() == 0 })
	if log := n.LogTail(); !strings.Contains(log, want) {
		c.t.Fatalf("want %q in the log of %s", want, n.Name)
	}
}

// HF-24.4, HF-24.13: only the shutdown can have archived the grants, and only the store remembers them.
func TestStoppedClusterIsArchivedAndCannotBeReverted(t *testing.T) {
	t.Parallel()
	archive := t.TempDir()
	c := startCluster(t, 3, "--backup-url", archive, "--backup-archive-interval=1m")
	c.awaitBase()
	c.acquire("first")
	c.stopAll()
	c.succeeds("1 grant", "backup", "verify", archive)
	revert := c.copyDisks()

	c.start()
	c.acquire("second")
	for _, n := range c.Nodes {
		n.Stop(c.context())
	}
	c.succeeds("2 grants", "backup", "verify", archive)

	revert()
	unchanged(t, archive, func() {
		for _, n := range c.Nodes {
			check(t, n.Start())
		}
		for _, n := range c.Nodes {
			c.awaitExit(n, "reaches index")
		}
	})
}

// HF-24.13
func TestStoreThatReturnsStopsARevertedNode(t *testing.T) {
	t.Parallel()
	archive, away := t.TempDir(), filepath.Join(t.TempDir(), "away")
	c := startCluster(t, 1, "--backup-url", archive, "--backup-archive-interval=100ms")
	c.awaitBase()
	c.stopAll()
	revert := c.copyDisks()
	c.start()
	last := c.awaitArchived(c.acquire("first")).GetBackup().GetArchivedIndex()
	revert()

	check(t, os.Rename(archive, away))
	check(t, os.WriteFile(archive, nil, 0o600))
	c.start()
	for index := uint64(0); index < last+20; {
		index = c.acquire(fmt.Sprint("lock-", index)).GetStamp().GetIndex()
	}
	check(t, os.Remove(archive))
	check(t, os.Rename(away, archive))
	c.awaitExit(c.Nodes[0], "backup store")
	c.succeeds("1 grant", "backup", "verify", archive)
}

// HF-24.13
func TestLaterEpochStopsALeftoverRecovery(t *testing.T) {
	t.Parallel()
	archive, leftover := t.TempDir(), filepath.Join(t.TempDir(), "leftover")
	c := startCluster(t, 1, "--backup-url", archive, "--backup-archive-interval=100ms")
	n := c.Nodes[0]
	c.awaitBase()
	c.stopAll()
	c.succeeds("", "backup", "restore", archive, "--dir", leftover, "--grace=0s")
	c.start() // an unused restore does not matter
	c.destroy()
	c.succeeds("", "backup", "restore", archive, "--dir", n.Dir, "--grace=0s")
	c.start()
	c.awaitBase()
	c.destroy()
	check(t, os.Rename(leftover, n.Dir))
	check(t, n.Start())
	c.awaitExit(n, "the later epoch")
}

// HF-24.6, HF-24.10, HF-24.12
func TestClockJumpDeletesNoBackup(t *testing.T) {
	if !clockshift.Supported {
		t.Skip("this platform cannot shift the clock of a process")
	}
	t.Parallel()
	const jump = 400 * 24 * time.Hour
	archive, clocks := t.TempDir(), t.TempDir()
	dev, err := devcluster.New(devcluster.Config{
		Binary: binary, Dir: t.TempDir(), Nodes: 1, ServerArgs: []string{"--backup-url", archive, "--backup-interval=1s"},
		Env: append(os.Environ(), clockshift.DirEnv+"="+clocks),
	})
	check(t, err)
	c := &cluster{dev, t, os.Environ()}
	t.Cleanup(c.destroy)
	c.start()
	bases := func() []string { return glob(archive, "*", "*", "base", "*.hfb") }
	awaitBases := func(offset time.Duration) {
		check(t, clockshift.Set(clocks, "n1", offset))
		want := len(bases()) + 3
		eventually(t, "there are more base backups", func() bool { return len(bases()) >= want })
	}
	awaitBases(0)
	oldest := bases()[0]
	awaitBases(jump)
	c.fails("dated in the future", "backup", "verify", archive, "--max-age=2h")
	c.fails("cannot choose an epoch", "backup", "verify", archive, "--rehearse")
	c.fails("cannot choose an epoch", "backup", "restore", archive, "--dir", t.TempDir())
	awaitBases(0)
	c.stopAll()
	if got := bases()[0]; got != oldest {
		t.Errorf("the oldest base backup is %s, want %s", got, oldest)
	}
	c.succeeds("became leader", "backup", "verify", archive, "--max-age=2h", "--rehearse")
	c.succeeds("new epoch", "backup", "restore", archive, "--dir", t.TempDir())
}
