package majority

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// run returns the output of a CLI command, whatever its exit status.
func (c cluster) run(args ...string) string {
	out, _ := exec.CommandContext(bounded(c.t), binary, append([]string{"--endpoints", strings.Join(c.Endpoints(), ",")}, args...)...).CombinedOutput()
	return string(out)
}

func (c cluster) grant(name string) *v1.AcquireResponse {
	c.t.Helper()
	res := c.acquire(c.Nodes[0], name, 0)
	if res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		c.t.Fatalf("try-lock of %s returned %v, want a grant", name, res)
	}
	return res
}

// copyDisks restarts the cluster, and returns a function that reverts all its disks to their state in between.
func (c cluster) copyDisks() (revert func()) {
	copies := c.t.TempDir()
	c.kill()
	for _, n := range c.Nodes {
		check(c.t, os.CopyFS(filepath.Join(copies, n.Name), os.DirFS(n.Dir)))
	}
	c.start()
	return func() {
		c.kill()
		for _, n := range c.Nodes {
			check(c.t, os.RemoveAll(n.Dir))
			check(c.t, os.Rename(filepath.Join(copies, n.Name), n.Dir))
		}
		c.start()
	}
}

func withGrace(nodes int) devcluster.Config {
	return devcluster.Config{Nodes: nodes, ServerArgs: []string{"--grace-period=1h"}}
}

// HF-23.10
func TestNewClusterExplainsItsGracePeriod(t *testing.T) {
	t.Parallel()
	c := newCluster(t, withGrace(1)).start()
	n := c.Nodes[0]
	const reason, remedy = "the cluster is new", "holdfast cluster end-grace"
	expectText(t, c.expectBlocker(n, "job", v1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD).GetReason(), reason)
	expectText(t, n.LogTail(), reason, remedy)
	for _, command := range []string{"cluster status", "cluster doctor", "acquire job", "acquire job --wait=3s", "lock job --wait=3s -- true"} {
		expectText(t, command+": "+c.run(strings.Fields(command)...), reason, remedy)
	}
	c.kill()
	c.start().expectBlocker(n, "job", v1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD)

	expectText(t, c.run("cluster", "end-grace"), "ended the grace period")
	c.grant("job")
	c.kill()
	c.start().grant("other")
	expectText(t, c.run("cluster", "end-grace"), "not in a grace period")
}

// HF-6.5, HF-6.6: no member knows of the revert, so only the clock and the client can help.
func TestRevertOfAllDisks(t *testing.T) {
	t.Parallel()
	type sessions = holdfastv1connect.SessionServiceClient
	for name, c := range map[string]struct {
		nodes   int
		present func(*testing.T, sessions, uint64) error
	}{
		"renewal": {3, func(t *testing.T, client sessions, id uint64) error {
			_, err := client.RenewSession(bounded(t), &v1.RenewSessionRequest{SessionId: id})
			return err
		}},
		"event stream": {1, func(t *testing.T, client sessions, id uint64) error {
			stream, err := client.Events(bounded(t), &v1.EventsRequest{SessionId: id})
			check(t, err)
			defer stream.Close()
			_, err = stream.Receive()
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := newCluster(t, withGrace(c.nodes)).start()
			n := nodes.Nodes[0]
			present := func(id uint64) {
				err := c.present(t, holdfastv1connect.NewSessionServiceClient(rpcclient.New(nodes.AdminClient(), n.ClientURL)), id)
				if connect.CodeOf(err) != connect.CodeNotFound {
					t.Fatalf("session %d: got %v, want SESSION_NOT_FOUND", id, err)
				}
			}
			expectText(t, nodes.run("cluster", "end-grace"), "ended the grace period")
			revert := nodes.copyDisks()
			lost := nodes.grant("job")
			revert()

			present(lost.GetSessionId() ^ 1) // a made-up ID stalls nothing
			later := nodes.grant("other")
			if later.GetGrant().GetToken() <= lost.GetGrant().GetToken() || later.GetSessionId() == lost.GetSessionId() {
				t.Errorf("got %v after the revert, and %v before it", later, lost)
			}
			present(lost.GetSessionId())
			expectText(t, nodes.expectBlocker(n, "job", v1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD).GetReason(), "reverted")
			eventually(t, "the leader reports the revert", func() bool {
				return slices.ContainsFunc(nodes.Nodes, func(n *devcluster.Node) bool { return strings.Contains(n.LogTail(), "issued and has lost") })
			})
		})
	}
}

// HF-6.5
func TestLaterStartOfAnEarlierRecoveryHasHigherTokens(t *testing.T) {
	t.Parallel()
	source := newCluster(t, devcluster.Config{Nodes: 1}).start()
	source.kill()
	var recovered []cluster
	for range 2 {
		c := newCluster(t, devcluster.Config{Nodes: 1})
		mustRecover(t, source.Nodes[0].Dir, "--to", c.Nodes[0].Dir, "--grace=0s")
		recovered = append(recovered, c)
	}
	first := recovered[1].start().grant("job").GetGrant().GetToken()
	recovered[1].kill()
	if second := recovered[0].start().grant("job").GetGrant().GetToken(); second <= first {
		t.Errorf("got token %d after %d", second, first)
	}
}

// HF-6.5
func TestFastClocks(t *testing.T) {
	if !clockshift.Supported {
		t.Skip("clocks can be shifted only on linux/amd64")
	}
	t.Parallel()
	clocks := t.TempDir()
	shift := func(node string, offset time.Duration) { check(t, clockshift.Set(clocks, node, offset)) }
	c := newCluster(t, devcluster.Config{Nodes: 3, Env: append(os.Environ(), clockshift.DirEnv+"="+clocks)}).start()
	doctorSays := func(text string) {
		eventually(t, "the doctor says "+text, func() bool { return strings.Contains(c.run("cluster", "doctor"), text) })
	}
	lead := func(name string) {
		eventually(t, name+" leads", func() bool {
			c.run("cluster", "transfer", name)
			return strings.HasPrefix(c.status(c.Nodes[0]).GetLeaderId(), name)
		})
	}
	shift("n1", 8*time.Hour)
	doctorSays("is 8h0m0s ahead of the median")
	lead("n2")
	lead("n1")
	if token := c.grant("a").GetGrant().GetToken(); token > time.Now().Add(time.Minute).UnixMicro() {
		t.Errorf("one fast clock has raised the token to %d", token)
	}

	shift("n2", 8*time.Hour)
	doctorSays("is 8h0m0s behind the median")
	lead("n2")
	c.grant("b")
	shift("n1", 0)
	shift("n2", 0)
	doctorSays("fencing tokens are 7h5")
}
