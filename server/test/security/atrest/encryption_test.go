package atrest

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// HF-18.1, HF-18.5, HF-18.6, HF-18.7: three nodes with different keys follow the guide, and one of
// them misses the first rotation.
func TestRotateFileKeys(t *testing.T) {
	c := newCluster(t, 3)
	oldKeys := []string{c.generateKey(0), c.generateKey(1), c.generateKey(2)}
	noError(t, c.Start(c.context()))
	c.succeeds("up to date", "encryption", "rotate") // without sessions, the cluster writes no entries
	c.acquire()
	for i := range c.Nodes {
		c.succeeds("wrote key", "encryption", "keygen", "--add", c.file(i, "key"))
	}
	c.crashAndScan(false)
	c.succeeds("do not destroy", "encryption", "status")

	c.Nodes[2].Kill()
	_, before := snapshot.Newest(c.Nodes[2].Dir)
	c.succeeds(lockName, "debug", "dump-log", c.Nodes[2].Dir, "--encryption-key", c.file(2, "key"))
	c.fails("wrong encryption key", "debug", "dump-log", c.Nodes[2].Dir, "--encryption-key", c.file(0, "key"))
	c.wantHeld()
	c.fails("unreachable", "encryption", "rotate")
	eventually(t, "the running nodes have retired their keys", func() bool {
		return !strings.Contains(c.fails("do not destroy", "encryption", "status"), "retiring")
	})
	c.startNode(2)
	if _, after := snapshot.Newest(c.Nodes[2].Dir); after <= before {
		t.Fatal("the lagging node did not receive a snapshot")
	}
	c.crashAndScan(false)

	out := c.succeeds("", "encryption", "rotate")
	for i, id := range oldKeys {
		if !strings.Contains(out, "key "+id+" is unused") {
			t.Fatalf("key %s is not reported as unused:\n%s", id, out)
		}
		encryptiontest.WriteKeys(t, c.file(i, "key"), c.keyLines(i)[:2]...)
	}
	c.crashAndScan(false)
	c.succeeds("encryption.rotate", "audit", "list")

	encryptiontest.WriteKeys(t, c.file(0, "key"), c.keyLines(1)...)
	c.fails("missing from the key file", "encryption", "status")
	c.refusesToStart(0, "wrong encryption key")
}

// HF-20.7: retirement discards the log, so only the history files still know the lock.
func TestHistorySurvivesKeyRetirement(t *testing.T) {
	c := newCluster(t, 1)
	c.generateKey(0)
	noError(t, c.Start(c.context()))
	c.succeeds("", "lock", lockName, "--", "true")
	c.acquire()
	for range 2 {
		c.succeeds("up to date", "encryption", "rotate")
		c.wantMetric(0, "holdfast_encryption_data_keys 1")
	}
	c.crashAndScan(false)
	if out := c.succeeds(`"complete":true`, "history", lockName, "-o", "json"); strings.Count(out, "KIND_HOLD") != 2 {
		t.Errorf("got %s, want two holds", out)
	}
}

// HF-18.3, HF-18.5
func TestRotateToKMSAndSurviveOutage(t *testing.T) {
	kms, c := startKMS(t), newCluster(t, 1)
	fileKey, uri := c.generateKey(0), kms.createKey(t)
	noError(t, c.Start(c.context()))
	c.acquire()
	encryptiontest.WriteKeys(t, c.file(0, "key"), append([]string{uri}, c.keyLines(0)...)...)
	c.succeeds("key "+fileKey+" is unused", "encryption", "rotate")
	noError(t, os.Remove(c.file(0, "key")))
	c.setKey(0, uri)
	c.crashAndScan(false)

	kms.down.Store(true)
	calls := kms.calls.Load()
	c.succeeds("", "lock", "other", "--", "true")
	status := c.succeeds(uri, "encryption", "status")
	if kms.calls.Load() != calls {
		t.Error("a running node called KMS")
	}
	c.fails("wrap the keyset with "+uri, "encryption", "rotate")
	c.succeeds(status, "encryption", "status")
	c.wantHeld()
	c.refusesToStart(0, "unwrap the keyset with "+uri)

	kms.down.Store(false)
	c.succeeds("other", "debug", "dump-log", c.Nodes[0].Dir, "--encryption-key", uri)
	c.setKey(0, kms.createKey(t))
	c.refusesToStart(0, "wrong encryption key")
	c.setKey(0, "")
	c.refusesToStart(0, "no encryption key is configured")
	c.setKey(0, uri)
	c.startNode(0)
	c.wantHeld()
}

// HF-18.4: the migration in the guide keeps a held lock and leaves no plaintext.
func TestMigrateByReplacingNodes(t *testing.T) {
	c := newCluster(t, 3)
	noError(t, c.Start(c.context()))
	c.acquire()
	c.crashAndScan(true)
	c.fails("not encrypted", "encryption", "rotate")
	c.setKey(2, encryptiontest.NewSource(t).Location)
	c.refusesToStart(2, "is not encrypted")
	c.setKey(2, "")
	c.startNode(2)
	for i, n := range c.Nodes {
		c.wantMetric(i, "holdfast_encryption_data_keys 0")
		c.succeeds("removed", "cluster", "remove", n.Name, "--yes")
		eventually(t, "the removed node exits", func() bool { return n.PID() == 0 })
		c.succeeds("valid again", "cluster", "readmit", n.Name)
		noError(t, os.RemoveAll(n.Dir))
		c.generateKey(i)
		n.JoinAt(c.Nodes[(i+1)%3].PeerAddr)
		c.startNode(i)
		eventually(t, "the new node is a voter", func() bool {
			out, err := c.run("cluster", "status")
			return err == nil && strings.Count(out, "follower") == 2
		})
		c.wantMetric(i, "holdfast_encryption_data_keys 1")
	}
	c.crashAndScan(false)
}

func (c *cluster) wantMetric(node int, line string) {
	c.t.Helper()
	resp, err := c.AdminClient().Get(c.Nodes[node].AdminURL + "/metrics")
	noError(c.t, err)
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); !strings.Contains(string(body), line+"\n") {
		c.t.Errorf("metrics do not contain %q: %s, %v", line, resp.Status, err)
	}
}
