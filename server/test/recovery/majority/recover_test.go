package majority

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

const obsolete = "is obsolete, because its cluster was recovered without it"

// HF-6.2, HF-23.1, HF-23.2, HF-23.6, HF-23.7, HF-23.9: a secured and encrypted cluster is rebuilt from a node that lags.
func TestLostMajority(t *testing.T) {
	t.Parallel()
	location := encryptiontest.NewSource(t).Location
	key := "--encryption-key=" + location
	c := newCluster(t, devcluster.Config{Nodes: 3, Secure: true, ServerArgs: []string{key}}).start()
	n1, n2, survivor := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	held := c.acquire(survivor, "known", 0)
	mustRefuse(t, "in use by another process", survivor.Dir, key)
	survivor.Kill()
	lost := c.acquire(n1, "unknown", 0)
	before := encryptiontest.HashFiles(t, survivor.Dir)
	mustRefuse(t, "2 of 3 voters accept connections", survivor.Dir, key)
	config := filepath.Join(t.TempDir(), "holdfast.yaml")
	check(t, os.WriteFile(config, fmt.Appendf(nil, "{dir: %q, tls: {dir: %q}, auth: {admin_token_file: %q}, encryption: {key: %q}}",
		survivor.Dir, survivor.TLSDir, c.Credentials.AdminTokenFile, location), 0o600))
	mustRefuse(t, "the cluster still has a quorum", "", "--config", config, "--force")
	c.kill()
	mustRefuse(t, "cannot be decrypted", survivor.Dir, "--encryption-key", encryptiontest.NewSource(t).Location)
	mustRefuse(t, "is not empty", survivor.Dir, key, "--to", n1.Dir)
	expectText(t, mustRecover(t, survivor.Dir, key, "--dry-run"), "may be lost", "1 sessions, 1 grants", "--grace 5m0s")
	if !maps.Equal(before, encryptiontest.HashFiles(t, survivor.Dir)) {
		t.Fatal("a dry run or a refused recovery changed the directory")
	}

	mustRecover(t, "", "--config", config, "--grace=1s")
	survivor.JoinAt(survivor.PeerAddr) // it would wait for an unreachable node
	c.startNode(survivor)
	granted := c.acquire(survivor, "unknown", timeout)
	if granted.GetGrant().GetToken() <= lost.GetGrant().GetToken() || granted.GetSessionId() == lost.GetSessionId() ||
		granted.GetCluster().GetEpoch() == 0 || granted.GetCluster().GetClusterId() != lost.GetCluster().GetClusterId() {
		t.Fatalf("got %v after the lost grant %v", granted, lost)
	}
	_, err := c.locks(survivor).Renew(bounded(t), &v1.RenewRequest{SessionId: held.GetSessionId(), GrantId: held.GetGrant().GetId()})
	expectText(t, strings.ToLower(fmt.Sprint(err)), "restored")

	mustRefuse(t, "may already have been recovered", n1.Dir, key)

	// The old majority returns.
	term := c.status(survivor).GetTerm()
	check(t, n1.Start())
	check(t, n2.Start())
	expectExit(t, n1, obsolete, "rejoin with an empty one")
	expectExit(t, n2, obsolete)
	if status := c.status(survivor); status.GetTerm() != term || len(status.GetMembers()) != 1 {
		t.Fatalf("the old nodes disturbed the cluster in term %d: %v", term, status)
	}
	mustRefuse(t, "has already been recovered", n1.Dir, key)

	for _, n := range c.Nodes[:2] {
		check(t, os.RemoveAll(n.Dir))
		n.JoinAt(survivor.PeerAddr)
	}
	survivor.Kill()
	c.start()
	survivor.Stop(bounded(t))
	c.expectBlocker(n1, "unknown", v1.BlockerKind_BLOCKER_KIND_HOLDER)
	c.expectBlocker(n2, "known", v1.BlockerKind_BLOCKER_KIND_TOMBSTONE)
	if len(encryptiontest.FilesContaining(t, filepath.Join(survivor.Dir, "audit"), `"cluster.recover"`)) == 0 {
		t.Error("the audit log has no record of the recovery")
	}
	if files := encryptiontest.FilesContaining(t, filepath.Join(survivor.Dir, "snapshots"), "known"); len(files) > 0 {
		t.Errorf("%v contain plaintext", files)
	}
}

// HF-23.3, HF-23.6, HF-23.9
func TestRunningOldClusterStops(t *testing.T) {
	t.Parallel()
	c := newCluster(t, devcluster.Config{Nodes: 3}).start()
	recovered := c.Nodes[2]
	c.acquire(recovered, "a", 0)
	id := c.status(recovered).GetCluster().GetClusterId()
	recovered.Kill()
	c.acquire(c.Nodes[0], "b", 0)
	mustRefuse(t, "the cluster still has a quorum", recovered.Dir, "--force")
	mustRefuse(t, "the source is of cluster "+id, recovered.Dir, "--replace-cluster=c-other")
	mustRecover(t, recovered.Dir, "--replace-cluster", id, "--grace=1h")
	c.startNode(recovered)
	expectExit(t, c.Nodes[0], obsolete)
	expectExit(t, c.Nodes[1], obsolete)

	// The old nodes stay down without the new one, and the grace period survives a restart.
	recovered.Kill()
	check(t, c.Nodes[0].Start())
	expectExit(t, c.Nodes[0], obsolete)
	c.startNode(recovered)
	blocker := c.expectBlocker(recovered, "c", v1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD)
	for _, left := range []time.Duration{blocker.GetExpiresIn().AsDuration(), c.status(recovered).GetGraceRemaining().AsDuration()} {
		if left < 50*time.Minute || left > time.Hour {
			t.Errorf("%v of the grace period is left, want almost 1h", left)
		}
	}
}

// stoppedNode returns a stopped single-node cluster in which the lock "a" is held.
func stoppedNode(t *testing.T) (cluster, *devcluster.Node) {
	c := newCluster(t, devcluster.Config{Nodes: 1}).start()
	c.acquire(c.Nodes[0], "a", 0)
	c.kill()
	return c, c.Nodes[0]
}

// HF-23.6, HF-23.9: a rehearsal runs unless it has the live cluster's --join, and an empty node joins the later one.
func TestRehearsalIsHarmless(t *testing.T) {
	t.Parallel()
	live, original := stoppedNode(t)
	c := newCluster(t, devcluster.Config{Nodes: 3})
	copied, empty := c.Nodes[0], c.Nodes[1]
	mustRecover(t, original.Dir, "--to", copied.Dir)
	live.start()
	c.startNode(copied)
	copied.Kill()
	copied.JoinAt(original.PeerAddr)
	check(t, copied.Start())
	expectExit(t, copied, "would start a second cluster", "start it with an empty one")
	check(t, os.Remove(filepath.Join(copied.Dir, "YIELDED")))
	copied.JoinAt(copied.PeerAddr)
	c.startNode(copied)
	empty.JoinAt(original.PeerAddr + "," + copied.PeerAddr)
	c.startNode(empty)
	if got, want := c.status(empty).GetCluster().GetEpoch(), c.status(copied).GetCluster().GetEpoch(); got != want {
		t.Errorf("the empty node joined epoch %d, want %d", got, want)
	}
	live.expectBlocker(original, "a", v1.BlockerKind_BLOCKER_KIND_HOLDER)
}

// HF-23.6: of two nodes that were mistakenly both recovered, one stops even if their epochs are equal.
func TestDuplicateRecoveries(t *testing.T) {
	t.Parallel()
	_, original := stoppedNode(t)
	c := newCluster(t, devcluster.Config{Nodes: 3})
	a, b := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes[:2] {
		mustRecover(t, original.Dir, "--to", n.Dir, "--epoch=2000000000", "--allow-future-epoch")
		n.JoinAt(a.PeerAddr + "," + b.PeerAddr)
	}
	check(t, a.Start())
	check(t, b.Start())
	eventually(t, "one node exits", func() bool { return a.PID() == 0 || b.PID() == 0 })
	if a.PID() != 0 {
		a, b = b, a
	}
	expectExit(t, a, "move the data directory aside") // as obsolete or, if it started late, in favor of a quorum
	check(t, b.WaitReady(bounded(t)))
}

// HF-23.5
func TestKillWhileWriting(t *testing.T) {
	t.Parallel()
	c, n := stoppedNode(t)
	// A recovery does not commit before the clock has passed its epoch, which leaves time for the signal.
	kill := func(target string, args ...string) {
		epoch := int(time.Since(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)).Seconds()) + 4
		cmd := recoverCommand(t, n.Dir, append(args, fmt.Sprint("--epoch=", epoch))...)
		check(t, cmd.Start())
		eventually(t, "the snapshot is being written", func() bool {
			_, err := os.Stat(filepath.Join(target, ".install-writing", "snapshots"))
			return err == nil
		})
		check(t, cmd.Process.Kill())
		expectText(t, fmt.Sprint(cmd.Wait()), "killed")
	}
	kill(n.Dir)
	c.start().expectBlocker(n, "a", v1.BlockerKind_BLOCKER_KIND_HOLDER)
	c.kill()

	other := newCluster(t, devcluster.Config{Nodes: 1})
	target := other.Nodes[0]
	kill(target.Dir, "--to", target.Dir)
	check(t, target.Start())
	expectExit(t, target, "did not finish", "run the restore or recovery again")
	mustRecover(t, n.Dir, "--to", target.Dir, "--grace=0s")
	other.start().expectBlocker(target, "a", v1.BlockerKind_BLOCKER_KIND_TOMBSTONE)
}
