package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HoldfastBinary is relative to the repository root.
const HoldfastBinary = "bin/holdfast"

const (
	portsPerNode = 3 // client, peer and admin
	rolePolicy   = "roles: [{name: bench, subjects: ['token:bench'], rules: [{actions: [lock], namespace: '*', prefix: bench}]}]\n"
)

// Holdfast is three nodes and the Go SDK, both with default settings.
type Holdfast struct {
	Secured bool     // TLS, an API token and a role
	Env     []string // for the nodes

	servers
	firstPort   int
	namespace   string
	credentials *credentials // nil unless Secured
	token       string
}

// Start implements System.
func (h *Holdfast) Start(ctx context.Context, dir string) error { return StartSharded(ctx, dir, h) }

// StartSharded starts clusters that serve one namespace each. The first is the directory, unless it is
// the only one. Several clusters must all be secured.
func StartSharded(ctx context.Context, dir string, clusters ...*Holdfast) error {
	port, err := proc.FreePorts(len(clusters) * replicas * portsPerNode)
	if err != nil {
		return err
	}
	first := clusters[0]
	if first.Secured {
		if first.credentials, err = newCredentials(ctx, dir); err != nil {
			return err
		}
	}
	for i, h := range clusters {
		h.firstPort, h.credentials, h.namespace = port+i*replicas*portsPerNode, first.credentials, "default"
		h.addNodes(filepath.Join(dir, clusterName(i)))
	}
	if len(clusters) > 1 {
		addShardingArgs(clusters)
	}
	if err := load.Each(len(clusters), func(i int) error { return clusters[i].launch(ctx, clusters[i].Leader) }); err != nil {
		return err
	}
	if first.Secured {
		if err := first.authorize(ctx, dir); err != nil {
			return err
		}
	}
	for i, h := range clusters[1:] {
		// The directory copies the token to the member, and the namespace brings the role along.
		h.namespace, h.token = clusterName(i+1), first.token
		if err := first.await(ctx, func(ctx context.Context) error {
			_, err := first.admin(ctx, "namespace", "create", h.namespace, "--cluster", clusterName(i+1))
			return err
		}); err != nil {
			return err
		}
	}
	return load.Each(len(clusters), func(i int) error { return clusters[i].await(ctx, clusters[i].probe) })
}

func clusterName(i int) string { return fmt.Sprint("c", i+1) }

func (h *Holdfast) clientPort(node int) int { return h.firstPort + node*portsPerNode }

func (h *Holdfast) addNodes(dir string) {
	var peers []string
	for i := range replicas {
		peers = append(peers, proc.Address(h.clientPort(i)+1))
	}
	for i := range replicas {
		args := []string{"server", "--name", nodeName(i), "--dir", filepath.Join(dir, nodeName(i)),
			"--client-port", strconv.Itoa(h.clientPort(i)), "--grace-period=0s",
			"--bootstrap-expect", strconv.Itoa(replicas), "--join", strings.Join(peers, ",")}
		if h.Secured {
			args = append(args, "--tls-dir", h.credentials.path("node"), "--admin-token-file", h.credentials.path("admin.token"))
		}
		h.add(dir, scheme(h.Secured)+proc.Address(h.clientPort(i)), proc.Command{Path: HoldfastBinary, Args: args, Env: h.Env})
	}
}

func addShardingArgs(clusters []*Holdfast) {
	var all []string
	for i, h := range clusters {
		for _, url := range h.addresses {
			all = append(all, clusterName(i)+"="+url)
		}
	}
	for i, h := range clusters {
		role := "--sharding-directory=" + strings.Join(clusters[0].addresses, ",")
		if i == 0 {
			role = "--sharding-clusters=" + strings.Join(all, ",")
		}
		for j := range h.commands {
			h.commands[j].Args = append(h.commands[j].Args, role, "--sharding-name", clusterName(i),
				"--sharding-ca-file", h.credentials.caFile(), "--sharding-token-file", h.credentials.path("admin.token"))
		}
	}
}

// authorize creates the clients' role and token.
func (h *Holdfast) authorize(ctx context.Context, dir string) (err error) {
	file := filepath.Join(dir, "policy.yaml")
	if err := os.WriteFile(file, []byte(rolePolicy), 0o600); err != nil {
		return err
	}
	if _, err := h.admin(ctx, "policy", "apply", "-f", file); err != nil {
		return err
	}
	h.token, err = h.admin(ctx, "auth", "token", "create", user)
	return err
}

func (h *Holdfast) admin(ctx context.Context, args ...string) (string, error) {
	return Output(ctx, append(h.ClientEnv(), "HOLDFAST_AUTH_TOKEN="+h.credentials.adminToken), HoldfastBinary, args...)
}

func (h *Holdfast) adminClient() *http.Client {
	return &http.Client{Transport: adminTransport{h.credentials}}
}

func (h *Holdfast) probe(ctx context.Context) error {
	client, err := h.Connect(ctx, 0, 1)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Callers[0].Once(ctx, Prefix+"probe")
}

// ClientEnv returns the environment variables with which another process connects.
func (h *Holdfast) ClientEnv() []string {
	env := []string{"HOLDFAST_ENDPOINTS=" + strings.Join(h.addresses, ",")}
	if h.Secured {
		env = append(env, "HOLDFAST_CACERT="+h.credentials.caFile(), "HOLDFAST_AUTH_TOKEN="+h.token)
	}
	return env
}

// Leader implements System. It fails unless all three nodes vote, because fewer would commit faster.
func (h *Holdfast) Leader(ctx context.Context) (int, error) {
	return h.findLeader(func(url string) (leads bool, err error) {
		client := connect.NewClient(connecthttp.NewTransport(h.adminClient(), url))
		status, err := holdfastv1connect.NewClusterServiceClient(client).GetStatus(ctx, &v1.GetStatusRequest{})
		if err != nil {
			return false, err
		}
		voters := 0
		for _, m := range status.GetMembers() {
			if m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER {
				voters++
			}
			leads = leads || m.GetRole() == v1.MemberRole_MEMBER_ROLE_LEADER && m.GetNodeId() == status.GetNodeId()
		}
		if voters != replicas {
			return false, fmt.Errorf("%d of %d nodes are voters", voters, replicas)
		}
		return leads, nil
	})
}

// URL returns the client URL of a node.
func (h *Holdfast) URL(node int) string { return h.addresses[node] }

// NewClient creates an SDK client.
func (h *Holdfast) NewClient() (*holdfast.Client, error) { return h.newClient(h.addresses, true) }

func (h *Holdfast) newClient(endpoints []string, follow bool) (*holdfast.Client, error) {
	opts := []holdfast.Option{holdfast.Endpoints(endpoints...), holdfast.WithLeaderFollowing(follow),
		holdfast.WithNamespace(h.namespace), holdfast.WithAuthToken(h.token),
		holdfast.WithLogger(slog.New(slog.DiscardHandler))} // callers of one client wait for each other on purpose
	if h.Secured {
		opts = append(opts, holdfast.WithTLS(h.credentials.tlsConfig()))
	}
	return holdfast.New(opts...)
}

// Connect implements System.
func (h *Holdfast) Connect(ctx context.Context, _, callers int) (Client, error) {
	return h.connect(ctx, h.addresses, true, callers)
}

// Pinned is a view of a cluster whose clients use only the given node, like those of the other systems.
type Pinned struct{ *Holdfast }

// Connect implements System.
func (p Pinned) Connect(ctx context.Context, node, callers int) (Client, error) {
	return p.connect(ctx, p.addresses[node:node+1], false, callers)
}

func (h *Holdfast) connect(ctx context.Context, endpoints []string, follow bool, callers int) (Client, error) {
	client, err := h.newClient(endpoints, follow)
	if err != nil {
		return Client{}, err
	}
	acquire := func(ctx context.Context, name string) (load.Release, error) {
		handle, err := client.Lock(name).Acquire(ctx)
		if err != nil {
			return nil, err
		}
		// Release alone would not report a lost lock.
		return func(ctx context.Context) error { return errors.Join(handle.Check(), handle.Release(ctx)) }, nil
	}
	hold := func(ctx context.Context, name string) (<-chan struct{}, error) {
		handle, err := client.Lock(name).Acquire(ctx)
		if err != nil {
			return nil, err
		}
		return handle.Context().Done(), nil
	}
	return Client{Callers: slices.Repeat([]load.Acquire{acquire}, callers), Hold: hold,
		Close: func() { client.Close(ctx, holdfast.ReleaseLocks()) }}, nil
}

// StartRedisProxy starts a proxy for an open cluster. Kill stops it along with the nodes.
func (h *Holdfast) StartRedisProxy(ctx context.Context) (*Redis, error) {
	port, err := proc.FreePorts(1)
	if err != nil {
		return nil, err
	}
	proxy := &Redis{}
	proxy.add(filepath.Join(filepath.Dir(h.commands[0].LogFile), "proxy"), proc.Address(port),
		proc.Command{Path: HoldfastBinary, Args: []string{"redis-proxy", "--listen", proc.Address(port)}, Env: h.ClientEnv()})
	err = proxy.launch(ctx, proxy.Leader)
	h.nodes = append(h.nodes, proxy.nodes...)
	return proxy, err
}

// Crash kills all nodes and starts them again.
func (h *Holdfast) Crash(ctx context.Context) error {
	h.Kill()
	return h.launch(ctx, h.Leader)
}

// CountHeld returns the number of held locks.
func (h *Holdfast) CountHeld(ctx context.Context) (held int, err error) {
	client, err := h.NewClient()
	if err != nil {
		return 0, err
	}
	defer client.Close(ctx, holdfast.ReleaseLocks())
	for lock, err := range client.ListLocks(ctx, "") {
		if err != nil {
			return 0, err
		}
		if len(lock.Holders) > 0 && strings.HasPrefix(lock.Name, Prefix) { // The list includes their common parent.
			held++
		}
	}
	return held, nil
}

// Profile writes a CPU profile of a node that was started with HOLDFAST_PPROF=true.
func (h *Holdfast) Profile(ctx context.Context, node int, d time.Duration, w io.Writer) error {
	url := fmt.Sprintf("%s%s/debug/pprof/profile?seconds=%.0f", scheme(h.Secured), proc.Address(h.clientPort(node)+2), max(1, d.Seconds()))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := h.adminClient().Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(url + ": " + response.Status)
	}
	_, err = io.Copy(w, response.Body)
	return err
}
