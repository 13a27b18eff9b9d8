package sharding

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/regions"
)

// cycle acquires and releases a lock, and requires a token above the given one.
func (b *testbed) cycle(client *holdfast.Client, above int64) int64 {
	b.Helper()
	handle, err := client.Lock("job").Acquire(b.ctx())
	b.must(err)
	token := handle.Token()
	b.must(handle.Release(b.ctx()))
	if token <= above {
		b.Fatalf("got token %d, want more than %d", token, above)
	}
	return token
}

// awaitRefusal waits until a cluster refuses a namespace for the given reason. It must not serve it meanwhile.
func (b *testbed) awaitRefusal(c *devcluster.Cluster, namespace string, want v1.ErrorReason) {
	b.Helper()
	b.eventually(func(ctx context.Context) error {
		res, err := holdfastv1connect.NewLockServiceClient(rpcclient.New(c.AdminClient(), anyURL(c))).Acquire(ctx, &v1.AcquireRequest{Namespace: namespace, Name: "job"})
		if err == nil {
			b.Fatalf("%s serves %s: %v", c.Name, namespace, res)
		}
		if reasonOf(err) != want {
			return fmt.Errorf("got %w, want %v", err, want)
		}
		return nil
	})
}

// createUser creates an API token in the directory cluster that may lock in one namespace.
func (b *testbed) createUser(namespace string) holdfast.Option {
	auth := holdfastv1connect.NewAuthServiceClient(rpcclient.New(b.clusters[0].AdminClient(), anyURL(b.clusters[0])))
	_, err := auth.SetPolicy(b.ctx(), &v1.SetPolicyRequest{Policy: &v1.Policy{Roles: []*v1.Role{{
		Name: "workers", Subjects: []string{"token:worker"}, Rules: []*v1.Rule{{Actions: []string{"lock"}, Namespace: namespace}},
	}}}})
	b.must(err)
	token, err := auth.CreateToken(b.ctx(), &v1.CreateTokenRequest{Name: "worker"})
	b.must(err)
	return holdfast.WithAuthToken(token.GetSecret())
}

// HF-30.13, HF-31.12, HF-31.16
func TestMembersServeWhileDirectoryIsDown(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, devcluster.GroupConfig{
		Clusters: 3, Config: devcluster.Config{Secure: true},
		Adjust: func(i int, c *devcluster.Config) { c.Nodes = []int{1, 3, 1}[i] },
	}).start()
	directory, home, other := b.clusters[0], b.clusters[1], b.clusters[2]
	user := b.createUser("billing")
	b.cli(other, "namespace", "create", "billing", "--cluster", "c2")
	redirected := b.sdk("billing", directory.Endpoints(), user, holdfast.WithTTL(waitTimeout)) // outlasts the wait for the operator
	held, err := redirected.Lock("ledger").Acquire(b.ctx())
	b.must(err)
	b.eventually(func(context.Context) error {
		if out := b.cli(other, "namespace", "list"); !strings.Contains(out, "completed") {
			return fmt.Errorf("c3 has not heard of the namespace:\n%s", out)
		}
		return nil
	})

	kill(directory)
	token := b.cycle(redirected, held.Token())
	for _, n := range home.Nodes { // One of them is the leader, and none keeps its own confirmation.
		n.Kill()
		token = b.cycle(redirected, token)
		b.restart(n)
		b.leader(home)
	}
	b.clusters.Kill()
	b.restart(b.clusters[1:].Nodes()...)
	b.awaitRefusal(home, "billing", v1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE)
	b.refused(home, "cluster doctor", "force-reconcile c2")
	b.twice(home, home, "namespace force-reconcile c2 --yes")
	token = b.cycle(redirected, token)
	token = b.cycle(b.sdk("billing", other.Endpoints(), user), token)
	b.must(held.Release(b.ctx()))
	b.awaitRefusal(home, "unlisted", v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER)
	b.cli(other, "namespace", "force-reconcile", "c3", "--yes")
	if out, err := b.tryCLI(other, "cluster", "doctor"); err == nil || !strings.Contains(out, "sharding: the directory is out of contact") {
		t.Errorf("doctor does not report the directory:\n%s", out)
	}

	b.restart(directory.Nodes...)
	b.must(b.clusters.WaitReady(b.ctx()))
	b.cli(directory, "namespace", "move", "billing", "--to", "c3")
	b.cycle(redirected, token)
}

func newProxy(t *testing.T) *regions.Proxy {
	proxy, err := regions.NewProxy()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	return proxy
}

// The client and c2 are in one region, and the directory is in another.
func TestRegionalNamespaceAvoidsRemoteDirectory(t *testing.T) {
	t.Parallel()
	local, remote := &regions.Link{}, &regions.Link{RoundTrip: 300 * time.Millisecond}
	proxies := map[string]*regions.Proxy{"c1": newProxy(t), "c2": newProxy(t)}
	b := newTestbed(t, devcluster.GroupConfig{
		Clusters: 2, Config: devcluster.Config{Nodes: 1, Secure: true},
		Endpoint: func(c *devcluster.Cluster, _ *devcluster.Node) string { return "https://" + proxies[c.Name].Addr() },
	})
	directory := b.clusters[0]
	for _, c := range b.clusters {
		proxies[c.Name].Forward(strings.TrimPrefix(anyURL(c), "https://"), func(accepted net.Conn) *regions.Link {
			if fromDirectory, _ := regions.DialedBy(accepted, directory.Nodes[0].PID()); fromDirectory == (c == directory) {
				return local
			}
			return remote
		})
	}
	b.start()
	user := b.createUser("billing")
	client := b.sdk("billing", []string{"https://" + proxies["c1"].Addr()}, user)
	// The link's delay is a lower bound, so one faster cycle proves that it is not on the path.
	var token int64
	var took time.Duration
	fasterThanLink := func(context.Context) error {
		start := time.Now()
		token = b.cycle(client, token)
		took = time.Since(start)
		if took >= remote.RoundTrip {
			return errors.New("every cycle takes at least a round trip to the directory")
		}
		return nil
	}
	token = b.cycle(client, token)
	if fasterThanLink(t.Context()) == nil {
		t.Fatalf("a cycle in the remote cluster took %v, so the link has no effect", took)
	}
	t.Logf("acquire and release in the remote cluster: %v", took)

	b.cli(directory, "namespace", "move", "billing", "--to", "c2")
	token = b.cycle(client, token)
	b.eventually(fasterThanLink)
	t.Logf("acquire and release in the local cluster: %v", took)

	remote.Cut()
	b.eventually(fasterThanLink)
	b.cycle(b.sdk("billing", b.clusters[1].Endpoints(), user), token)
}

// HF-31.10: the procedures of "A cluster that is lost for good" in docs/guides/sharding.md. The clusters are
// secured, because they then commit an audit record before each change of a placement.
func TestLostClustersAreForgotten(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, devcluster.GroupConfig{Clusters: 3, Config: devcluster.Config{Nodes: 1, Secure: true}}).start()
	directory, member := b.clusters[0], b.clusters[1]
	b.cli(directory, "namespace", "create", "billing", "--cluster", "c2")
	tokens := map[string]int64{}
	useBoth := func() {
		t.Helper()
		for _, namespace := range []string{"billing", "unlisted"} {
			client := b.sdk(namespace, directory.Endpoints(), holdfast.WithAuthToken(directory.Credentials.AdminToken))
			for range 5 {
				tokens[namespace] = b.cycle(client, tokens[namespace])
			}
			b.must(client.Close(b.ctx()))
		}
	}
	useBoth()

	b.destroy(directory)
	b.restart(directory.Nodes...)
	b.awaitRefusal(directory, "unlisted", v1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE)
	b.cli(directory, "namespace", "forget-cluster", "c1", "--grace", "1s", "--yes")
	b.must(b.clusters.WaitReady(b.ctx()))
	b.awaitRefusal(directory, "billing", v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER)
	useBoth()

	kill(member)
	b.cli(directory, "namespace", "forget-cluster", "c2", "--grace", "1s", "--yes")
	useBoth()

	// The member is started by mistake, and must not grant even its first request.
	directory.Nodes[0].Pause()
	b.restart(member.Nodes...)
	b.awaitRefusal(member, "billing", v1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE)
	directory.Nodes[0].Resume()
	b.awaitRefusal(member, "billing", v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER)
}
