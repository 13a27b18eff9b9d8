// Package majority tests `holdfast cluster recover` and the exclusion of old nodes with real processes.
package majority

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const timeout = time.Minute

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary, "failpoints") }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

var eventually = poll.Poller{Interval: 10 * time.Millisecond, Timeout: timeout}.Until

type cluster struct {
	*devcluster.Cluster
	t *testing.T
}

// newCluster returns a cluster that is not started yet.
func newCluster(t *testing.T, config devcluster.Config) cluster {
	config.Binary, config.Dir = binary, t.TempDir()
	nodes, err := devcluster.New(config)
	check(t, err)
	c := cluster{nodes, t}
	t.Cleanup(c.kill)
	return c
}

func (c cluster) start() cluster {
	c.t.Helper()
	check(c.t, c.Start(bounded(c.t)))
	return c
}

func (c cluster) kill() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

func (c cluster) startNode(n *devcluster.Node) {
	c.t.Helper()
	check(c.t, n.Start())
	check(c.t, n.WaitReady(bounded(c.t)))
}

func (c cluster) locks(n *devcluster.Node) holdfastv1connect.LockServiceClient {
	return holdfastv1connect.NewLockServiceClient(rpcclient.New(c.AdminClient(), n.ClientURL))
}

// acquire uses an implicit session with a TTL of five minutes. It returns once n has applied the result.
func (c cluster) acquire(n *devcluster.Node, name string, wait time.Duration) *v1.AcquireResponse {
	c.t.Helper()
	res, err := c.locks(n).Acquire(bounded(c.t), &v1.AcquireRequest{
		Name: name, Ttl: durationpb.New(5 * time.Minute), Wait: durationpb.New(wait), Nonce: rand.Text(),
	})
	check(c.t, err)
	_, err = c.locks(n).GetLock(bounded(c.t), &v1.GetLockRequest{Name: name})
	check(c.t, err)
	return res
}

func (c cluster) expectBlocker(n *devcluster.Node, name string, kind v1.BlockerKind) *v1.Blocker {
	c.t.Helper()
	res := c.acquire(n, name, 0)
	want := v1.Outcome_OUTCOME_SUSPENDED // HF-4.14
	if kind == v1.BlockerKind_BLOCKER_KIND_HOLDER {
		want = v1.Outcome_OUTCOME_HELD
	}
	if res.GetOutcome() != want || res.GetBlockers()[0].GetKind() != kind {
		c.t.Fatalf("try-lock of %s returned %v, want %v with a blocker of kind %v", name, res, want, kind)
	}
	return res.GetBlockers()[0]
}

func (c cluster) status(n *devcluster.Node) *v1.GetStatusResponse {
	c.t.Helper()
	res, err := holdfastv1connect.NewClusterServiceClient(rpcclient.New(c.AdminClient(), n.ClientURL)).GetStatus(bounded(c.t), &v1.GetStatusRequest{})
	check(c.t, err)
	return res
}

// expectExit waits until n has exited, and checks and clears its log.
func expectExit(t *testing.T, n *devcluster.Node, want ...string) {
	t.Helper()
	eventually(t, n.Name+" exits", func() bool { return n.PID() == 0 })
	expectText(t, n.LogTail(), want...)
	check(t, os.Remove(n.LogFile))
}

func expectText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Fatalf("%q is missing from:\n%s", text, got)
		}
	}
}

func recoverCommand(t *testing.T, dir string, args ...string) *exec.Cmd {
	if dir != "" { // otherwise --config names it
		args = append([]string{"--dir", dir}, args...)
	}
	return exec.CommandContext(bounded(t), binary, append([]string{"cluster", "recover"}, args...)...)
}

func mustRecover(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := recoverCommand(t, dir, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("recover: %v\n%s", err, out)
	}
	return string(out)
}

func mustRefuse(t *testing.T, want, dir string, args ...string) {
	t.Helper()
	out, err := recoverCommand(t, dir, args...).CombinedOutput()
	if err == nil {
		t.Fatalf("recover succeeded:\n%s", out)
	}
	expectText(t, string(out), want, "hint:")
}
