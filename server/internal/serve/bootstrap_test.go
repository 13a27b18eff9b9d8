package serve

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// wipe stops the nodes and gives them empty data directories.
func wipe(nodes ...*testNode) {
	for _, n := range nodes {
		n.kill()
		n.Dir = memdir.New(n.t)
	}
}

// recoverTo recovers the cluster of the stopped node in from. The new node will not wait for the old ones.
func recoverTo(t *testing.T, from, to string) {
	t.Helper()
	source, _, err := recovery.ReadDir(t.Context(), from, encryption.KeySource{}, 0)
	if err == nil {
		_, err = recovery.Run(t.Context(), source, recovery.Options{Dir: to, ReplaceCluster: source.Table.ClusterID()})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (n *testNode) wantStartError(want string) {
	n.t.Helper()
	s, err := StartInMemory(n.t.Context(), n.Config)
	if err == nil {
		s.Kill()
	}
	if err == nil || !strings.Contains(err.Error(), want) {
		n.t.Fatalf("start of %s: got %v, want %q", n.PeerAddr, err, want)
	}
}

// HF-10.9: the primary's region returns with empty disks, both before and after the promotion.
func TestStandbyPreventsBootstrap(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := newTestNodes(t, 3)
		launch(nodes...)
		cluster := waitForCluster(t, nodes...)
		standby := startNode(t, Config{Dir: memdir.New(t), PeerAddr: TestNetwork.FreeAddr(), Kind: datadir.Standby, Join: nodes[0].Join})
		waitFor(t, "the standby is ready", standby.Ready)
		wipe(nodes...)
		for _, n := range nodes {
			n.BootstrapWait = time.Hour
		}
		launch(nodes...)
		waitForNotReady(t, "cluster "+cluster+" expects a member", nodes...)

		wipe(nodes...)
		if _, err := standby.standby.Promote(t.Context(), &v1.PromoteStandbyRequest{Force: true}, ""); err != nil {
			t.Fatal(err)
		}
		next, _ := Restart(standby.config, standby.Wait())
		promoted := startNode(t, next)
		second := startNode(t, Config{Dir: memdir.New(t), PeerAddr: TestNetwork.FreeAddr(), Join: []string{promoted.PeerAddr()}})
		waitFor(t, "the promoted node is not alone", second.Ready)
		launch(nodes...)
		waitForNotReady(t, "cluster "+promoted.node.Incarnation().String()+" expects a member", nodes...)
	})
}

// HF-10.9: the objection of any one node is enough.
func TestListeningNodeDoesNotConfirmBootstrap(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := newTestNodes(t, 3)
		nodes[0].BootstrapWait = time.Hour
		launch(nodes...)
		waitForNotReady(t, "listening for members", nodes[0])
		for _, n := range nodes[1:] {
			waitForNotReady(t, nodes[0].PeerAddr+" has not confirmed", n)
		}
	})
}

// HF-10.9, HF-23.5: the data directories are lost, but the backups and the audit directories are not.
func TestBackupsPreventBootstrapUntilRecovery(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes, backups := newTestNodes(t, 3), filepath.Join(memdir.New(t), "new")
		for _, n := range nodes {
			n.Backup, n.Audit = config.Backup{URL: backups, Interval: time.Hour}, &config.Audit{Dir: memdir.New(t), MaxSizeMiB: 1, MaxAge: time.Hour}
		}
		launch(nodes...)
		waitForNotReady(t, "create the directory", nodes...)
		if err := os.Mkdir(backups, 0o700); err != nil {
			t.Fatal(err)
		}
		cluster := waitForCluster(t, nodes...)
		waitFor(t, "there is a backup", func() bool {
			files, _ := filepath.Glob(filepath.Join(backups, "*", "*", "base", "*.hfb"))
			return len(files) > 0
		})
		survivor := nodes[0].Dir
		wipe(nodes...)
		launch(nodes...)
		waitForNotReady(t, "has backups of cluster "+cluster, nodes...)

		single := newTestNodes(t, 1)[0]
		single.Bootstrap, single.BootstrapExpect, single.Join, single.Backup = true, 0, nil, nodes[0].Backup
		single.wantStartError("has backups of cluster " + cluster)

		wipe(nodes[0])
		recoverTo(t, survivor, nodes[0].Dir)
		launch(nodes[0])
		if got := waitForCluster(t, nodes...); got != cluster {
			t.Fatalf("got cluster %s, want %s", got, cluster)
		}
		for _, n := range nodes {
			if old, _ := filepath.Glob(filepath.Join(n.Audit.Dir, "replaced-for-"+n.server.Load().NodeID(), "*.jsonl")); len(old) == 0 {
				t.Errorf("%s did not keep the old audit files", n.PeerAddr)
			}
		}
	})
}

// HF-23.6: each copy would be the only voter of the same incarnation, and issue the same tokens.
func TestCopyOfRecoveredDirectoryStops(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes, _ := stoppedCluster(t)
		survivor := nodes[0].Dir
		wipe(nodes...)
		recoverTo(t, survivor, nodes[0].Dir)
		if err := os.CopyFS(nodes[1].Dir, os.DirFS(nodes[0].Dir)); err != nil {
			t.Fatal(err)
		}
		nodes[1].BootstrapExpect, nodes[1].Join = 0, nil // only the first node can find the other
		first := startNode(t, nodes[0].Config)
		startNode(t, nodes[1].Config)
		waitFor(t, "the first node stops", func() bool { return first.background.Err() != nil })
		if err := first.Wait(); err == nil || !strings.Contains(err.Error(), "is a copy") {
			t.Fatalf("the first node stopped with %v", err)
		}
		nodes[0].wantStartError("is a copy")
	})
}
