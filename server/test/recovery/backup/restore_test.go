package backup

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

const policy = `
roles:
  - name: payroll
    subjects: ["token:payroll"]
    rules: [{actions: [monitor]}]
quotas:
  - {namespace: throttled, rate: 7, burst: 7}
`

func TestS3(t *testing.T) {
	t.Parallel()
	s3 := startS3(t)
	t.Run("store", func(t *testing.T) { testStore(t, s3.open(t, "contract/a b+c=ü")) }) // the signature covers the escaping
	t.Run("point-in-time recovery", func(t *testing.T) { testPointInTimeRecovery(t, s3) })
}

func TestDirectoryStore(t *testing.T) {
	t.Parallel()
	testStore(t, store.Dir(filepath.Join(t.TempDir(), "new")))
}

// HF-24.3
func testStore(t *testing.T, s store.Store) {
	ctx := t.Context()
	for key, size := range map[string]int{"d/small": 10, "d/multipart": 20 << 20} {
		data := make([]byte, size)
		_, _ = rand.Read(data) // so that the order of the parts matters
		if err := s.Put(ctx, key, content(data, io.ErrNoProgress)); !errors.Is(err, io.ErrNoProgress) {
			t.Fatalf("aborting %s: got %v", key, err)
		}
		check(t, s.Put(ctx, key, content(data, nil)))
		if err := s.Put(ctx, key, content(data[1:], nil)); !errors.Is(err, fs.ErrExist) {
			t.Fatalf("replacing %s: got %v, want %v", key, err, fs.ErrExist)
		}
		r, _, err := s.Get(ctx, key)
		check(t, err)
		got, err := io.ReadAll(r)
		check(t, errors.Join(err, r.Close()))
		if !bytes.Equal(got, data) {
			t.Fatalf("%s: got %d bytes, want the %d original ones", key, len(got), size)
		}
	}
	wantList := func(dir, after, want string) {
		var got []string
		for child, err := range s.List(ctx, dir, after) {
			check(t, err)
			got = append(got, child.Name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q after %q: got %v, want %s", dir, after, got, want)
		}
	}
	wantList("", "", "d")
	wantList("missing/", "", "")
	wantList("d/", "m", "multipart small")
	wantList("d/", "multipart", "small")
	check(t, errors.Join(s.Delete(ctx, "d/small"), s.Delete(ctx, "d/small")))
	wantList("d/", "", "multipart")

	var pages []string // S3 lists 1,000 objects at a time
	for i := range 1010 {
		pages = append(pages, fmt.Sprintf("%04d", i))
		check(t, s.Put(ctx, "pages/"+pages[i], content(nil, nil)))
	}
	wantList("pages/", "0004", strings.Join(pages[5:], " "))
}

// HF-24.4, HF-24.5, HF-24.7, HF-24.8, HF-24.10
func testPointInTimeRecovery(t *testing.T, s3 s3Server) {
	url := s3.url("prod/locks")
	c := startCluster(t, 3, "--backup-url", url, "--backup-archive-interval=200ms")
	c.awaitStatus("there is a base backup", func(s *v1.BackupStatus) bool { return s.GetLastBackupTime() != nil })
	c.succeeds("", "policy", "apply", "-f", writeFile(t, []byte(policy)))
	c.succeeds("", "auth", "token", "create", "payroll")
	first := c.acquire("first")
	leader := c.awaitArchived(first).GetLeaderId()

	// Locking and failover work while the store hangs, and the new leader archives what the old one did not.
	check(t, s3.Process.Signal(syscall.SIGSTOP))
	c.acquire("second")
	c.awaitStatus("the lag grows", func(s *v1.BackupStatus) bool { return s.GetArchiveLag().AsDuration() > time.Second })
	for _, n := range c.Nodes {
		if strings.HasPrefix(leader, n.Name+"-") {
			n.Kill()
		}
	}
	c.acquire("third")
	check(t, s3.Process.Signal(syscall.SIGCONT))
	beforeMistake := time.Now().UTC().Format(time.RFC3339Nano)
	c.succeeds("", "policy", "apply", "-f", writeFile(t, []byte("roles: []")), "--allow-empty", "--yes")
	last := c.acquire("fourth")
	c.awaitArchived(last)

	file := s3.url("manual.hfb")
	c.succeeds("checksums correct", "backup", "save", file)
	c.fails("already exists", "backup", "save", file)
	c.succeeds("4 grants", "backup", "verify", file)
	for range 2 { // HF-26.9: the second probe finds the object of the first. A node is down, so the doctor fails.
		if out := c.run(false, "unreachable members", []string{"cluster", "doctor"}); strings.Contains(out, "warning   backups") {
			t.Error("the doctor rejects a working store")
		}
	}
	c.succeeds("restorable from", "backup", "list", url)
	c.fails("NoSuchBucket", "backup", "list", strings.Replace(url, "backups", "missing", 1))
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
	reader.fails("AccessDenied", "backup", "save", url)
	// HF-26.9: the doctor's probe relies on S3 to check the permission even if the object exists.
	reader.fails("AccessDenied", "backup", "save", file)
	reader.succeeds("cannot be recorded", "backup", "restore", url, "--dir", tmp)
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
