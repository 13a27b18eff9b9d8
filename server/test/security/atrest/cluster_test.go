package atrest

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const (
	lockName = "payroll/confidential-merger"
	timeout  = time.Minute
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var eventually = poll.Poller{Interval: 100 * time.Millisecond, Timeout: timeout}.Until

// cluster is a secured cluster in which each node has its own configuration file and key file.
type cluster struct {
	*devcluster.Cluster
	t   *testing.T
	dir string
}

// newCluster returns a stopped, unencrypted cluster.
func newCluster(t *testing.T, nodes int) *cluster {
	c := &cluster{t: t, dir: t.TempDir()}
	var err error
	c.Cluster, err = devcluster.New(devcluster.Config{Binary: binary, Dir: c.dir, Nodes: nodes, Secure: true,
		NodeArgs: func(i int) []string { return []string{"--config", c.file(i, "yaml")} }})
	noError(t, err)
	for i, n := range c.Nodes {
		c.setKey(i, "")
		t.Cleanup(func() {
			n.Kill()
			if t.Failed() {
				t.Logf("%s:\n%s", n.Name, n.LogTail())
			}
		})
	}
	return c
}

func (c *cluster) file(node int, extension string) string {
	return filepath.Join(c.dir, fmt.Sprintf("n%d.%s", node+1, extension))
}

func (c *cluster) setKey(node int, location string) {
	config := "{}\n"
	if location != "" {
		config = fmt.Sprintf("encryption: {key: %q}\n", location)
	}
	noError(c.t, os.WriteFile(c.file(node, "yaml"), []byte(config), 0o600))
}

// generateKey configures a node with a new key file, and returns the key's ID.
func (c *cluster) generateKey(node int) string {
	c.setKey(node, c.file(node, "key"))
	return strings.Fields(c.succeeds("wrote key", "encryption", "keygen", c.file(node, "key")))[2]
}

func (c *cluster) keyLines(node int) []string {
	content, err := os.ReadFile(c.file(node, "key"))
	noError(c.t, err)
	return strings.Split(string(content), "\n")
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	c.t.Cleanup(cancel)
	return ctx
}

// run runs the CLI as an administrator.
func (c *cluster) run(args ...string) (string, error) {
	cmd := exec.CommandContext(c.context(), binary, args...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+strings.Join(c.Endpoints(), ","),
		"HOLDFAST_CACERT="+c.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN_FILE="+c.Credentials.AdminTokenFile)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *cluster) succeeds(want string, args ...string) string {
	c.t.Helper()
	out, err := c.run(args...)
	if err != nil || !strings.Contains(out, want) {
		c.t.Fatalf("holdfast %q: want success and %q, got %v:\n%s", args, want, err, out)
	}
	return out
}

func (c *cluster) fails(want string, args ...string) string {
	c.t.Helper()
	out, err := c.run(args...)
	if err == nil || !strings.Contains(out, want) {
		c.t.Fatalf("holdfast %q: want failure and %q, got %v:\n%s", args, want, err, out)
	}
	return out
}

func (c *cluster) acquire() { c.t.Helper(); c.succeeds("", "acquire", lockName, "--ttl", "10m") }

func (c *cluster) wantHeld() { c.t.Helper(); c.succeeds(lockName, "ls") }

func (c *cluster) startNode(i int) {
	c.t.Helper()
	noError(c.t, c.Nodes[i].Start())
	noError(c.t, c.Nodes[i].WaitReady(c.context()))
}

// crashAndScan kills all nodes, checks whether their files reveal the lock, and restarts them.
func (c *cluster) crashAndScan(wantReadable bool) {
	c.t.Helper()
	var files []string
	for _, n := range c.Nodes {
		n.Kill()
		files = append(files, encryptiontest.FilesContaining(c.t, n.Dir, "confidential-merger")...)
	}
	if readable := len(files) > 0; readable != wantReadable {
		c.t.Fatalf("files that contain the lock name: %q", files)
	}
	noError(c.t, c.Start(c.context()))
	c.wantHeld()
}

// refusesToStart checks that a node exits with the given error and leaves its files unchanged.
func (c *cluster) refusesToStart(i int, want string) {
	c.t.Helper()
	n := c.Nodes[i]
	n.Kill()
	before := encryptiontest.HashFiles(c.t, n.Dir)
	noError(c.t, os.Remove(n.LogFile))
	noError(c.t, n.Start())
	if err := n.WaitReady(c.context()); err == nil || n.PID() != 0 || !strings.Contains(err.Error(), want) {
		c.t.Fatalf("got %v, want an exit with %q", err, want)
	}
	if !maps.Equal(before, encryptiontest.HashFiles(c.t, n.Dir)) {
		c.t.Fatalf("%s: the data directory changed", want)
	}
}
