package sharding

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const (
	waitTimeout = 90 * time.Second // bounds every wait for an expected event
	callTimeout = 10 * time.Second
)

var binary string

func TestMain(m *testing.M) {
	// The tests mostly wait for timers. An explicit -parallel flag is parsed later and overrides this.
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	testbinary.Main(m, &binary)
}

// testbed is a running group of clusters. Its methods fail the test, so only the test's goroutine may call them.
type testbed struct {
	*testing.T
	dir      string
	clusters devcluster.Group
}

// newTestbed prepares clusters without starting them. Their data and logs are kept if the test fails.
func newTestbed(t *testing.T, config devcluster.GroupConfig) *testbed {
	dir, err := os.MkdirTemp("", "holdfast-sharding-")
	b := &testbed{T: t, dir: dir}
	b.must(err)
	t.Cleanup(func() {
		b.clusters.Kill()
		if t.Failed() {
			t.Log("data and logs are in", dir)
		} else {
			os.RemoveAll(dir)
		}
	})
	config.Binary, config.Dir = binary, dir
	b.clusters, err = devcluster.NewGroup(config)
	b.must(err)
	return b
}

func (b *testbed) start() *testbed {
	b.must(b.clusters.Start(b.ctx()))
	return b
}

func (b *testbed) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *testbed) ctx() context.Context {
	ctx, cancel := context.WithTimeout(b.Context(), waitTimeout)
	b.Cleanup(cancel)
	return ctx
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// retry calls try until it succeeds, for at most waitTimeout.
func retry(ctx context.Context, try func(context.Context) error) error {
	for deadline := time.Now().Add(waitTimeout); ; {
		callCtx, cancel := context.WithTimeout(ctx, callTimeout)
		start := time.Now()
		err := try(callCtx)
		cancel()
		if err == nil || time.Now().After(deadline) || !sleep(ctx, 50*time.Millisecond+min(3*time.Since(start), time.Second/2)) {
			return err
		}
	}
}

func (b *testbed) eventually(try func(context.Context) error) {
	b.Helper()
	b.must(retry(b.Context(), try))
}

// tryCLI runs a command as an administrator with the endpoints of c, and returns all of its output.
func (b *testbed) tryCLI(c *devcluster.Cluster, args ...string) (string, error) {
	cmd := exec.CommandContext(b.ctx(), binary, append([]string{"--timeout=1m"}, args...)...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+strings.Join(c.Endpoints(), ","))
	if c.Credentials != nil {
		cmd.Env = append(cmd.Env, "HOLDFAST_CACERT="+c.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN="+c.Credentials.AdminToken)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("holdfast %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func (b *testbed) cli(c *devcluster.Cluster, args ...string) string {
	b.Helper()
	out, err := b.tryCLI(c, args...)
	b.must(err)
	return out
}

func (b *testbed) sdk(namespace string, endpoints []string, options ...holdfast.Option) *holdfast.Client {
	options = append(options, holdfast.WithNamespace(namespace), holdfast.Endpoints(endpoints...),
		holdfast.WithLogger(slog.New(slog.DiscardHandler)))
	if c := b.clusters[0].Credentials; c != nil {
		options = append(options, holdfast.WithTLSFiles(c.CAFile, "", ""))
	}
	client, err := holdfast.New(options...)
	b.must(err)
	b.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		client.Close(ctx, holdfast.ReleaseLocks())
	})
	return client
}

func anyURL(c *devcluster.Cluster) string { return c.Nodes[rand.IntN(len(c.Nodes))].ClientURL }

func namespaceService(c *devcluster.Cluster) holdfastv1connect.NamespaceServiceClient {
	return holdfastv1connect.NewNamespaceServiceClient(rpcclient.New(c.AdminClient(), anyURL(c)))
}

// reasonOf returns the server's reason for an error, which is unspecified if there is none.
func reasonOf(err error) v1.ErrorReason {
	if failure := new(connect.Error); errors.As(err, &failure) {
		for _, d := range failure.Details() {
			value, _ := connectproto.UnmarshalErrorDetail(d) // nil for a detail of an unknown type
			if detail, ok := value.(*v1.Error); ok {
				return detail.GetReason()
			}
		}
	}
	return v1.ErrorReason_ERROR_REASON_UNSPECIFIED
}

// leader waits until all nodes of c are reachable voters, and returns their leader.
func (b *testbed) leader(c *devcluster.Cluster) (leader *devcluster.Node) {
	b.Helper()
	b.eventually(func(ctx context.Context) error {
		status, err := holdfastv1connect.NewClusterServiceClient(rpcclient.New(c.AdminClient(), anyURL(c))).GetStatus(ctx, &v1.GetStatusRequest{})
		voters, i := 0, -1
		for _, m := range status.GetMembers() {
			if m.GetReachable() && m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER {
				voters++
			}
			if m.GetNodeId() == status.GetLeaderId() {
				i = slices.Index(c.Endpoints(), m.GetClientUrl())
			}
		}
		if !status.GetHealthy() || voters < len(c.Nodes) || i < 0 {
			return errors.Join(err, fmt.Errorf("%s is not healthy: %v", c.Name, status))
		}
		leader = c.Nodes[i]
		return nil
	})
	return leader
}

func kill(c *devcluster.Cluster) { devcluster.Group{c}.Kill() }

func (b *testbed) restart(nodes ...*devcluster.Node) {
	b.Helper()
	for _, n := range nodes {
		b.must(n.Start())
	}
	for _, n := range nodes {
		b.must(n.WaitReady(b.ctx()))
	}
}

func (b *testbed) backup(c *devcluster.Cluster) string {
	path := filepath.Join(b.dir, c.Name+time.Now().Format("-150405.000")+".hfb")
	b.cli(c, "backup", "save", path)
	return path
}

func (b *testbed) destroy(c *devcluster.Cluster) {
	kill(c)
	for _, n := range c.Nodes {
		b.must(os.RemoveAll(n.Dir))
	}
}

// restore destroys a cluster and rebuilds it as docs/guides/backup.md describes.
func (b *testbed) restore(c *devcluster.Cluster, backup string) {
	b.destroy(c)
	b.cli(c, "backup", "restore", backup, "--dir", c.Nodes[0].Dir, "--name", "n1", "--grace", maxTTL.String())
	for _, n := range c.Nodes {
		b.restart(n)
	}
}
