package backup

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// save returns the path of a new backup, which is alone in its directory.
func (c *cluster) save() string {
	file := filepath.Join(c.t.TempDir(), "locks.hfb")
	c.succeeds("checksums correct", "backup", "save", file)
	return file
}

// rejects checks that verify and restore fail, and write nothing next to the source or to the target.
func (c *cluster) rejects(want, source string, args ...string) {
	c.t.Helper()
	target := c.t.TempDir()
	unchanged(c.t, filepath.Dir(source), func() {
		c.fails(want, append([]string{"backup", "verify", source}, args...)...)
		c.fails(want, append([]string{"backup", "restore", source, "--dir", target}, args...)...)
	})
	if files := glob(target, "*"); len(files) > 0 {
		c.t.Fatalf("a failed restore left %v", files)
	}
}

// HF-24.3
func TestBadInputDestroysNothing(t *testing.T) {
	t.Parallel()
	archive := filepath.Join(t.TempDir(), "store")
	check(t, os.Mkdir(archive, 0o700))
	c := startCluster(t, 1, "--backup-url", archive, "--backup-archive-interval=100ms")
	for i := range 5 {
		c.awaitArchived(c.acquire(fmt.Sprint("lock-", i)))
	}
	file := c.save()
	unchanged(t, filepath.Dir(file), func() { c.fails("already exists", "backup", "save", file) })
	c.Nodes[0].Kill()
	data, err := os.ReadFile(file)
	check(t, err)
	incremented := func(offset int) string {
		changed := slices.Clone(data)
		changed[offset]++
		return writeFile(t, changed)
	}
	for want, source := range map[string]string{
		"the backup is truncated":            writeFile(t, data[:len(data)-100]),
		"the backup is corrupt":              incremented(len(data) - 100),
		"the backup is from a newer version": incremented(len("HFBACKUP")),
		"not a Holdfast backup":              filepath.Join(c.Nodes[0].Dir, "raft.db"),
		"no such file":                       file + ".missing",
	} {
		c.rejects(want, source)
		c.fails(want, "backup", "inspect", source)
	}
	c.rejects("of another cluster", file, "--cluster", "other")
	c.rejects("wrong encryption key", file, "--encryption-key", encryptiontest.NewSource(t).Location)
	c.rejects("do not apply to a single file", file, "--to-index=5")

	for _, occupied := range []string{c.Nodes[0].Dir, filepath.Dir(file)} {
		unchanged(t, occupied, func() { c.fails("is not empty", "backup", "restore", file, "--dir", occupied) })
	}
	c.fails("pass --move-aside", "backup", "restore", file, "--dir", c.Nodes[0].Dir)

	old := c.Nodes[0].Dir
	unchanged(t, old, func() {
		c.fails("the backup is corrupt", "backup", "restore", incremented(len(data)-100), "--dir", old, "--move-aside")
	})
	c.succeeds("old files:", "backup", "restore", file, "--dir", old, "--move-aside")
	if kept := glob(old, "replaced-for-*", "raft.db"); len(kept) != 1 {
		t.Errorf("--move-aside kept the databases %v, want one", kept)
	}

	segments := glob(archive, "*", "*", "log", "*.hfl")
	check(t, os.Remove(segments[len(segments)-2]))
	c.rejects("the archive has a gap", archive)

	c.env = append(c.env, "HOLDFAST_ENCRYPTION_KEY=")
	c.rejects("no encryption key is configured", file)
	c.succeeds("file:", "backup", "inspect", file)
}

// stallingProxy forwards one connection to the first node, and drops all but the first limit bytes that it sends.
func (c *cluster) stallingProxy(limit int64) (endpoint string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(c.t, err)
	c.t.Cleanup(func() { _ = listener.Close() })
	go func() {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		server, err := net.Dial("tcp", strings.TrimPrefix(c.Nodes[0].ClientURL, "https://"))
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(server, client) }()
		_, _ = io.CopyN(client, server, limit)
		_, _ = io.Copy(io.Discard, server)
	}()
	return "https://" + listener.Addr().String()
}

// HF-24.3
func TestKillDuringSave(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	for range 100 { // makes the backup larger than what the proxy forwards
		c.acquire(rand.Text() + rand.Text() + rand.Text() + rand.Text())
	}
	for _, victim := range []string{"client", "server"} {
		file := filepath.Join(t.TempDir(), "locks.hfb")
		var stderr bytes.Buffer
		save := c.command("backup", "save", file, "--endpoints", c.stallingProxy(8<<10))
		save.Stderr = &stderr
		check(t, save.Start())
		eventually(t, "the backup is partly written", func() bool { return len(glob(file+"*")) > 0 })
		if victim == "client" {
			check(t, save.Process.Kill())
			_ = save.Wait()
			c.rejects("truncated", glob(file + "*")[0])
		} else {
			c.Nodes[0].Kill()
			if err := save.Wait(); err == nil || !strings.Contains(stderr.String(), "nothing was saved") || len(glob(file+"*")) > 0 {
				t.Fatalf("got %v, %q and the files %v", err, &stderr, glob(file+"*"))
			}
			c.start()
		}
		c.succeeds("", "backup", "save", file)
		c.succeeds("100 grants", "backup", "verify", file)
	}
}

// refusesToStart checks that --bootstrap does not create an empty cluster in the target of a failed restore.
func (c *cluster) refusesToStart() {
	c.t.Helper()
	if err := c.Start(c.context()); err == nil || !strings.Contains(err.Error(), "restore") {
		c.t.Fatalf("got %v, want an error about the unfinished restore", err)
	}
}

// HF-24.3
func TestKillDuringRestore(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.acquire("held")
	file, dir := c.save(), c.Nodes[0].Dir
	c.destroy()

	// The shell arms the failpoint for its own PID, which the restore inherits.
	const arm = `echo "$0" > "$` + failpoint.DirEnv + `/$$" && exec "$@"`
	for _, name := range []string{"before-rename", "during-snapshot-write", "after-snapshot-checksum"} {
		control := t.TempDir()
		restore := exec.CommandContext(c.context(), "sh", "-c", arm, name, binary, "backup", "restore", file, "--dir", dir)
		restore.Env = append(slices.Clone(c.env), failpoint.DirEnv+"="+control)
		if out, err := restore.CombinedOutput(); err == nil || len(glob(control, "*"+failpoint.ReachedSuffix)) == 0 {
			t.Fatalf("the restore was not killed at %s: %v\n%s", name, err, out)
		}
		check(t, os.Remove(c.Nodes[0].LogFile)) // it has the previous refusal
		c.refusesToStart()
	}
	c.succeeds("1 grant", "backup", "restore", file, "--dir", dir, "--grace=0s")
	c.start()
	c.acquire("free")
	c.fails("held: suspended", "acquire", "held", "--wait=0")
}
