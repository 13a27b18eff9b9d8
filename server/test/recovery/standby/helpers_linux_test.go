package standby

import (
	"context"
	"log/slog"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/regions"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const roundTrip = 80 * time.Millisecond

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

type testbed struct {
	*regions.Regions
	t   *testing.T
	ctx context.Context
	dir string
}

// startPrimary leaves the standbys stopped. Each node has its own key, and a separate audit directory.
func startPrimary(t *testing.T, voters, standbys int, args ...string) *testbed {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	b := &testbed{t: t, ctx: ctx, dir: t.TempDir()}
	var err error
	b.Regions, err = regions.New(regions.Config{
		Binary: binary, Dir: b.dir, Voters: voters, Standbys: standbys, RoundTrip: roundTrip,
		NodeArgs: func(name string) []string {
			key := filepath.Join(b.dir, name+".key")
			b.check(exec.Command(binary, "encryption", "keygen", key).Run())
			return append([]string{"--encryption-key", key, "--audit-dir", filepath.Join(b.dir, name+".audit")}, args...)
		},
	})
	b.check(err)
	t.Cleanup(func() {
		b.Close()
		if t.Failed() {
			for _, n := range slices.Concat(b.Primary.Nodes, b.Standby.Nodes) {
				t.Logf("%s:\n%s", n.Name, n.LogTail())
			}
		}
	})
	b.check(b.Primary.Start(ctx))
	return b
}

func (b *testbed) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *testbed) eventually(condition string, ok func() bool) {
	b.t.Helper()
	for ; !ok(); time.Sleep(50 * time.Millisecond) {
		if b.ctx.Err() != nil {
			b.t.Fatalf("timed out waiting until %s", condition)
		}
	}
}

// background starts the CLI, and returns a function that waits for it.
func (b *testbed) background(args ...string) (wait func() (string, error)) {
	var out strings.Builder
	cmd := b.Command(b.ctx, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	b.check(cmd.Start())
	return func() (string, error) {
		err := cmd.Wait()
		b.t.Logf("holdfast %s\n%s", strings.Join(args, " "), &out)
		return out.String(), err
	}
}

func (b *testbed) succeeds(want string, args ...string) {
	b.t.Helper()
	if out, err := b.background(args...)(); err != nil || !strings.Contains(out, want) {
		b.t.Fatalf("got %v, want success and %q", err, want)
	}
}

func (b *testbed) fails(want string, args ...string) {
	b.t.Helper()
	if out, err := b.background(args...)(); err == nil || !strings.Contains(out, want) {
		b.t.Fatalf("got %v, want failure and %q", err, want)
	}
}

// client returns an SDK client that lists both regions.
func (b *testbed) client() *holdfast.Client {
	c, err := holdfast.New(holdfast.Endpoints(b.Endpoints()...), holdfast.WithTTL(10*time.Minute),
		holdfast.WithTLS(b.Primary.Credentials.TLSConfig()), holdfast.WithAuthToken(b.Primary.Credentials.AdminToken),
		holdfast.WithLogger(slog.New(slog.DiscardHandler)))
	b.check(err)
	b.t.Cleanup(func() { _ = c.Close(b.ctx, holdfast.ReleaseLocks()) }) // the context has ended, so this does not wait
	return c
}

// status returns nil if the node does not respond.
func (b *testbed) status(n *devcluster.Node) *v1.GetStatusResponse {
	status, _ := api.NewClusterServiceClient(rpcclient.New(b.Primary.AdminClient(), n.ClientURL)).GetStatus(b.ctx, &v1.GetStatusRequest{})
	return status
}

// lag returns a standby's lag as it reports it, or 0.
func (b *testbed) lag(n *devcluster.Node) time.Duration {
	for _, m := range b.status(n).GetMembers() {
		if m.GetName() == n.Name {
			return m.GetStandby().GetLag().AsDuration()
		}
	}
	return 0
}

// awaitReplication waits until the standbys' reported lag implies that they have every earlier write.
func (b *testbed) awaitReplication(standbys ...*devcluster.Node) {
	b.t.Helper()
	start := time.Now()
	for _, n := range standbys {
		b.eventually(n.Name+" has caught up", func() bool {
			elapsed := time.Since(start)
			lag := b.lag(n)
			return lag > 0 && lag < elapsed
		})
	}
}

func (b *testbed) awaitPrimaryLost() {
	b.t.Helper()
	for _, n := range b.Standby.Nodes {
		b.eventually(n.Name+" has no leader", func() bool {
			status := b.status(n)
			return n.PID() == 0 || status != nil && status.GetLeaderId() == ""
		})
	}
}

// awaitOneCluster waits until all former standbys are voters with the same leader.
func (b *testbed) awaitOneCluster() {
	b.t.Helper()
	b.eventually("the standbys form one cluster", func() bool {
		leaders := map[string]bool{}
		for _, n := range b.Standby.Nodes {
			status := b.status(n)
			voters := slices.DeleteFunc(status.GetMembers(), func(m *v1.Member) bool { return m.GetRole() == v1.MemberRole_MEMBER_ROLE_LEARNER })
			if !status.GetPromoted() || !status.GetHealthy() || len(voters) != len(b.Standby.Nodes) {
				return false
			}
			leaders[status.GetLeaderId()] = true
		}
		return len(leaders) == 1
	})
}

// awaitFile returns the first standby whose data directory has a file that matches pattern.
func (b *testbed) awaitFile(pattern string) (found *devcluster.Node) {
	b.t.Helper()
	b.eventually(pattern+" exists", func() bool {
		return slices.ContainsFunc(b.Standby.Nodes, func(n *devcluster.Node) bool {
			found = n
			return exists(n.Dir, pattern)
		})
	})
	return found
}

func exists(pattern ...string) bool {
	matches, _ := filepath.Glob(filepath.Join(pattern...))
	return len(matches) > 0
}

func kill(nodes ...*devcluster.Node) {
	for _, n := range nodes {
		n.Kill()
	}
}

func (b *testbed) start(nodes ...*devcluster.Node) {
	for _, n := range nodes {
		b.check(n.Start())
	}
}
