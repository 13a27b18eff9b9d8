package authn

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const (
	exitUnavailable = 69
	exitDenied      = 77

	testTimeout = time.Minute
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var eventually = poll.Poller{Interval: 50 * time.Millisecond, Timeout: testTimeout}.Until

// cluster is a secured cluster in which every test principal may lock names under jobs.
type cluster struct {
	*devcluster.Cluster
	t *testing.T
}

const testPolicy = `
roles:
  - name: workers
    subjects: ["token:billing", "cert:billing", "group:corp:workers"]
    rules: [{actions: [lock], namespace: default, prefix: jobs}]
`

func startCluster(t *testing.T, nodes int, settings string) *cluster {
	dir := t.TempDir()
	configFile, policyFile := filepath.Join(dir, "holdfast.yaml"), filepath.Join(dir, "policy.yaml")
	check(t, os.WriteFile(configFile, []byte(settings), 0o600))
	check(t, os.WriteFile(policyFile, []byte(testPolicy), 0o600))
	c := &cluster{t: t, Cluster: must(devcluster.New(devcluster.Config{
		Binary: binary, Dir: t.TempDir(), Nodes: nodes, Secure: true, ServerArgs: []string{"--config", configFile},
	}))}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.Kill()
			if t.Failed() {
				t.Logf("%s:\n%s", n.Name, n.LogTail())
			}
		}
	})
	check(t, c.Start(c.context()))
	c.admin("policy", "apply", "-f", policyFile)
	return c
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), testTimeout)
	c.t.Cleanup(cancel)
	return ctx
}

// background starts the CLI. The result waits for it, checks its exit code and returns its stdout.
func (c *cluster) background(token string, args ...string) (wait func(code int) string) {
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(c.context(), binary, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOLDFAST_AUTH_TOKEN=" + token,
		"HOLDFAST_ENDPOINTS=" + strings.Join(c.Endpoints(), ","), "HOLDFAST_CACERT=" + c.Credentials.CAFile}
	check(c.t, cmd.Start())
	return func(code int) string {
		c.t.Helper()
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != code {
			c.t.Fatalf("holdfast %q: got %v, want exit code %d\n%s%s", args, err, code, &stdout, &stderr)
		}
		return strings.TrimSpace(stdout.String())
	}
}

func (c *cluster) run(code int, token string, args ...string) string {
	c.t.Helper()
	return c.background(token, args...)(code)
}

func (c *cluster) admin(args ...string) string {
	c.t.Helper()
	return c.run(0, c.Credentials.AdminToken, args...)
}

// hold runs `holdfast lock` until the result is called, which checks that the lock was never lost.
func (c *cluster) hold(name, token string, flags ...string) (release func()) {
	marker := filepath.Join(c.t.TempDir(), "held")
	args := append(append([]string{"lock", name}, flags...), "--", "sh", "-c", `touch "$0"; while [ -e "$0" ]; do sleep 0.2; done`, marker)
	wait := c.background(token, args...)
	eventually(c.t, name+" is held", func() bool {
		_, err := os.Stat(marker)
		return err == nil
	})
	return func() {
		c.t.Helper()
		if out := c.admin("get", name); !strings.Contains(out, "1 holding") {
			c.t.Errorf("the lock was lost: %s", out)
		}
		check(c.t, os.Remove(marker))
		wait(0)
	}
}

// awaitMetric waits until a node's metrics, read with the admin token file, contain text.
func (c *cluster) awaitMetric(n *devcluster.Node, text string) {
	c.t.Helper()
	eventually(c.t, n.Name+" reports "+text, func() bool {
		resp, err := c.AdminClient().Get(n.AdminURL + "/metrics")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return strings.Contains(string(must(io.ReadAll(resp.Body))), text)
	})
}
