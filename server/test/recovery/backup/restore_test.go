package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const policy = `
roles:
  - name: payroll
    subjects: ["token:payroll"]
    rules: [{actions: [monitor]}]
quotas:
  - {namespace: throttled, rate: 7, burst: 7}
`

// HF-24.4, HF-24.5, HF-24.7, HF-24.8, HF-24.10
func testPointInTimeRecovery(t *testing.T, server objectServer) {
	url := server.url("prod/locks")
	c := startCluster(t, 3, "--backup-url", url, "--backup-archive-interval=200ms")
	c.awaitStatus("there is a base backup", func(s *v1.BackupStatus) bool { return s.GetLastBackupTime() != nil })
	c.succeeds("", "policy", "apply", "-f", writeFile(t, []byte(policy)))
	c.succeeds("", "auth", "token", "create", "payroll")
	first := c.acquire("first")
	leader := c.awaitArchived(first).GetLeaderId()

	// Locking and failover work while the store hangs, and the new leader archives what the old one did not.
	check(t, server.Process.Signal(syscall.SIGSTOP))
	c.acquire("second")
	c.awaitStatus("the lag grows", func(s *v1.BackupStatus) bool { return s.GetArchiveLag().AsDuration() > time.Second })
	for _, n := range c.Nodes {
		if strings.HasPrefix(leader, n.Name+"-") {
			n.Kill()
		}
	}
	c.acquire("third")
	check(t, server.Process.Signal(syscall.SIGCONT))
	beforeMistake := time.Now().UTC().Format(time.RFC3339Nano)
	c.succeeds("", "policy", "apply", "-f", writeFile(t, []byte("roles: []")), "--allow-empty", "--yes")
	last := c.acquire("fourth")
	c.awaitArchived(last)

	file := server.url("manual.hfb")
	c.succeeds("checksums correct", "backup", "save", file)
	c.fails("already exists", "backup", "save", file)
	c.succeeds("4 grants", "backup", "verify", file)
	for range 2 { // HF-26.9: the second probe finds the object of the first. A node is down, so the doctor fails.
		if out := c.run(false, "unreachable members", []string{"cluster", "doctor"}); strings.Contains(out, "warning   backups") {
			t.Error("the doctor rejects a working store")
		}
	}
	c.succeeds("restorable from", "backup", "list", url)
	c.fails(server.missingBucket, "backup", "list", strings.Replace(url, "backups", "missing", 1))
	index := first.GetStamp().GetIndex()
	before, at := c.verify(url, "--to-index", fmt.Sprint(index-1)), c.verify(url, "--to-index", fmt.Sprint(index))
	if before.Grants != 0 || at.Grants != 1 {
		t.Fatalf("got %+v and %+v around the first grant", before, at)
	}

	tmp := t.TempDir()
	reader := &cluster{c.Cluster, t, append([]string(nil), c.env...)}
	reader.env = append(reader.env, "AWS_ACCESS_KEY_ID=reader", "TMPDIR="+tmp)
	unchanged(t, tmp, func() {
		reader.succeeds("became leader", "backup", "verify", url, "--latest", "--max-age=2h", "--rehearse")
	})
	if server.hasIdentities {
		reader.fails("AccessDenied", "backup", "save", url)
		reader.succeeds("cannot be recorded", "backup", "restore", url, "--dir", tmp)
		// HF-26.9: the doctor's probe relies on S3 to check the permission even if the object exists.
		reader.env = append(reader.env, "AWS_ACCESS_KEY_ID=lister")
		reader.fails("AccessDenied", "backup", "save", file)
	}
	c.awaitArchived(c.acquire("after-rehearsal"))

	c.destroy()
	c.fails("exceeds --max-age", "backup", "verify", url, "--max-age=1ms")
	c.succeeds("3 grants", "backup", "restore", url, "--to-time", beforeMistake, "--dir", c.Nodes[0].Dir, "--name=n1", "--grace=1s")
	c.start()
	c.succeeds("token:payroll", "policy", "get")
	c.succeeds("throttled", "policy", "get")
	c.succeeds("-  - name: payroll", "policy", "rollback", "--dry-run")
	c.succeeds("payroll", "auth", "token", "list")
	restored := c.acquire("fourth")
	if got, old := restored.GetGrant().GetToken(), last.GetGrant().GetToken(); got <= old {
		t.Fatalf("got token %d after %d", got, old)
	}
	c.fails("third", "acquire", "third", "--wait=0")

	c.awaitArchived(restored)
	c.fails("several epochs", "backup", "restore", url, "--dir", t.TempDir())
	c.succeeds("5 grants", "backup", "verify", url, "--from-epoch", fmt.Sprint(at.Epoch))
	if latest := c.verify(url, "--latest"); latest.Epoch <= at.Epoch || latest.Grants != 1 {
		t.Fatalf("got %+v, want the restored cluster", latest)
	}
}

// HF-23.9: one of three disks is lost. The restores take their settings from the node's file.
func TestRestoreBesideQuorum(t *testing.T) {
	t.Parallel()
	backups := t.TempDir()
	c := startCluster(t, 3, "--backup-url", backups)
	c.acquire("held")
	c.succeeds("", "backup", "save", backups)
	lost := c.Nodes[2]
	lost.Kill()
	check(t, os.RemoveAll(lost.Dir))
	c.acquire("later")
	config := func(peers string) string {
		return "--config=" + writeFile(t, fmt.Appendf(nil, "{dir: %q, name: n3, tls: {dir: %q}, auth: {admin_token_file: %q}, backup: {url: %q}, %s}",
			lost.Dir, lost.TLSDir, c.Credentials.AdminTokenFile, backups, peers))
	}
	member := config(fmt.Sprintf("peer: {listen: %q}", lost.PeerAddr))
	c.succeeds("base backup", "backup", "list", member)
	c.succeeds("valid", "backup", "verify", member)
	c.fails("the cluster still has a quorum", "backup", "restore", member)
	c.fails("the cluster still has a quorum", "backup", "restore", config(fmt.Sprintf("join: [%q, %q]", c.Nodes[0].PeerAddr, c.Nodes[1].PeerAddr)))
	c.succeeds("requires --replace-cluster", "backup", "restore", member, "--dry-run")
	if written := append(glob(lost.Dir), glob(backups, "restored-*")...); len(written) > 0 {
		t.Fatalf("the refused restores wrote %v", written)
	}
	c.fails("the cluster still has a quorum", "backup", "restore", config("client_port: 1")) // on a new machine
	rehearsal := writeFile(t, fmt.Appendf(nil, "{dir: %q, client_port: 1, tls: {dir: %q}, auth: {admin_token_file: %q}}",
		t.TempDir(), lost.TLSDir, c.Credentials.AdminTokenFile))
	c.succeeds("can only be a rehearsal", "backup", "restore", backups, "--config", rehearsal)

	// Without the TLS files, only the restored node can find out.
	c.succeeds("could not be asked", "backup", "restore", backups, "--dir", lost.Dir, "--grace=0s")
	check(t, lost.Start())
	eventually(t, "the restored node exits", func() bool { return lost.PID() == 0 })
	if log := lost.LogTail(); !strings.Contains(log, "would start a second cluster") {
		t.Fatal(log)
	}
	c.succeeds("RecordAction", "debug", "dump-log", member)
	c.fails("later", "acquire", "later", "--wait=0")
}

// HF-24.1, HF-6.2: the copies share no marker, and the node's data keys are gone.
func TestCopiesOfOneBackupRestoreWithIncreasingTokens(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.acquire("held")
	file := filepath.Join(t.TempDir(), "locks.hfb")
	save := c.command("backup", "save", file)
	terminal, err := pty.Start(save)
	check(t, err)
	out, _ := io.ReadAll(terminal) // ends with EIO on Linux
	if err := errors.Join(save.Wait(), terminal.Close()); err != nil || !bytes.Contains(out, []byte("===] 100%")) {
		t.Fatalf("got %v and %q, want a progress bar", err, out)
	}
	c.succeeds("backup.save", "audit", "list")
	data, err := os.ReadFile(file)
	check(t, err)
	previous := c.acquire("later").GetGrant().GetToken()
	for range 2 {
		c.destroy()
		c.succeeds("1 grant", "backup", "restore", writeFile(t, data), "--dir", c.Nodes[0].Dir, "--grace=0s")
		c.start()
		c.fails("held: suspended", "acquire", "held", "--wait=0")
		token := c.acquire("later").GetGrant().GetToken()
		if token <= previous {
			t.Fatalf("got token %d after %d", token, previous)
		}
		previous = token
	}
}
