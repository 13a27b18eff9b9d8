// Package devcluster runs a cluster of server processes on one machine. It backs `holdfast dev` and
// the tests that kill servers.
package devcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/promotion"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// portStep is the distance between the client ports of consecutive nodes. A node with client port P
// uses P+1 for peers and P+2 for admin.
const portStep = 100

// Config describes a cluster.
type Config struct {
	Binary     string                  // path of the holdfast executable
	Dir        string                  // parent of the data directories and logs; created if missing
	Nodes      int                     // 1, 3 or 5
	ClientPort int                     // first node's client port; 0 picks free ports
	ServerArgs []string                // extra `holdfast server` arguments for all nodes
	NodeArgs   func(node int) []string // extra arguments per node; may be nil
	Env        []string                // server environment; nil inherits this process's
	Echo       io.Writer               // receives a copy of the server logs; may be nil

	// Command is the subcommand that runs a node (default: server).
	Command []string

	// Secure enables TLS and authentication; see Cluster.Credentials.
	Secure bool

	// Hosts and Prefix run each node in its own network namespace. Hosts lists the nodes' IP
	// addresses, and Prefix returns a command prefix such as "ip netns exec n1". By default all
	// nodes listen on 127.0.0.1. With Hosts but without Secure, they run with --insecure.
	Hosts  []string
	Prefix func(node int) []string

	credentials *Credentials // of another cluster in the same Group
}

// Cluster is a set of local server processes that form one Raft cluster.
type Cluster struct {
	Name        string // empty unless the cluster is in a Group
	Nodes       []*Node
	Credentials *Credentials // nil unless Config.Secure is set

	restartDelay time.Duration
	customHosts  bool // Config.Hosts is set, so ports cannot be checked from here
}

// New validates config and returns a cluster that is not started yet. Existing data in config.Dir
// is reused. With config.Secure, New writes the certificates and the admin token.
func New(config Config) (*Cluster, error) {
	if config.Nodes != 1 && config.Nodes != 3 && config.Nodes != 5 {
		return nil, fmt.Errorf("invalid node count %d: must be 1, 3 or 5", config.Nodes)
	}
	dir, err := filepath.Abs(config.Dir)
	if err != nil {
		return nil, err
	}
	found := existingNodes(dir)
	if found > 1 && found > config.Nodes {
		return nil, fmt.Errorf("%s contains a %d-node cluster, which cannot be shrunk to %d", dir, found, config.Nodes)
	}
	if config.ClientPort == 0 {
		if found > 1 {
			return nil, fmt.Errorf("%s contains a %d-node cluster, whose ports cannot be changed", dir, found)
		}
		if config.ClientPort, err = FreePorts(config.Nodes); err != nil {
			return nil, err
		}
	}
	if last := config.ClientPort + portStep*(config.Nodes-1) + 2; config.ClientPort < 1 || last > 65535 {
		return nil, fmt.Errorf("invalid client port %d: ports %d to %d must be between 1 and 65535",
			config.ClientPort, config.ClientPort, last)
	}
	c := &Cluster{Credentials: config.credentials, restartDelay: restartDelay, customHosts: len(config.Hosts) > 0}
	if c.Credentials == nil {
		if c.Credentials, err = openCredentials(dir, config.Secure); err != nil {
			return nil, err
		}
	}
	for i := range config.Nodes {
		if err := c.addNode(config, dir, i); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *Cluster) addNode(config Config, dir string, i int) error {
	name, scheme := nodeName(i), "http://"
	if config.Secure {
		scheme = "https://"
	}
	n := &Node{
		Name:      name,
		Dir:       filepath.Join(dir, name),
		LogFile:   filepath.Join(dir, name+".log"),
		ClientURL: scheme + config.address(i, 0),
		PeerAddr:  config.address(i, 1),
		AdminURL:  scheme + config.address(i, 2),
		addresses: []string{config.address(i, 0), config.address(i, 1), config.address(i, 2)},
		client:    c.AdminClient(),
		env:       config.Env,
		echo:      config.Echo,
		joinArgs:  initialJoinArgs(config, dir, i),
	}
	if config.Prefix != nil {
		n.args = config.Prefix(i)
		n.prefixed = len(n.args) > 0
	}
	command := config.Command
	if command == nil {
		command = []string{"server"}
	}
	n.args = slices.Concat(n.args, []string{config.Binary}, command)
	n.args = append(n.args, "--dir", n.Dir, "--name", name,
		"--client-port", strconv.Itoa(config.ClientPort+portStep*i), "--listen", config.host(i))
	if config.Secure {
		n.TLSDir = filepath.Join(dir, "tls", name)
		n.args = append(n.args, "--tls-dir", n.TLSDir, "--admin-token-file", c.Credentials.AdminTokenFile)
		if err := c.Credentials.issue(n, config.host(i)); err != nil {
			return err
		}
	} else if c.customHosts {
		n.args = append(n.args, "--insecure")
	}
	if config.Nodes > autopilot.DefaultMinVoters { // promote every node at once, and keep its vote while it is down
		n.args = append(n.args, "--autopilot-min-voters", strconv.Itoa(config.Nodes))
	}
	n.args = append(n.args, config.ServerArgs...)
	if config.NodeArgs != nil {
		n.args = append(n.args, config.NodeArgs(i)...)
	}
	c.Nodes = append(c.Nodes, n)
	return nil
}

func (c Config) host(node int) string {
	if len(c.Hosts) > 0 {
		return c.Hosts[node]
	}
	return "127.0.0.1"
}

// address returns a node's client (offset 0), peer (1) or admin (2) address.
func (c Config) address(node, offset int) string {
	return net.JoinHostPort(c.host(node), strconv.Itoa(c.ClientPort+portStep*node+offset))
}

// initialJoinArgs returns the flags that apply if node i has no data. Normally the first node
// bootstraps and the others join it. If the first node lost its data but another node has some, it
// joins that node instead of creating a second cluster.
func initialJoinArgs(config Config, dir string, i int) []string {
	seed := 0
	if i == 0 {
		for j := range config.Nodes {
			if hasData(filepath.Join(dir, nodeName(j))) {
				seed = j
				break
			}
		}
		if seed == 0 {
			return []string{"--bootstrap"}
		}
	}
	return []string{"--join", config.address(seed, 1)}
}

func nodeName(i int) string { return "n" + strconv.Itoa(i+1) }

// existingNodes returns the size of the cluster that previously ran in dir, or 0.
func existingNodes(dir string) int {
	count := 0
	for i := range 5 {
		if hasData(filepath.Join(dir, nodeName(i))) {
			count = i + 1
		}
	}
	return count
}

// Start starts all nodes and waits until they are ready. If any node fails, it kills all of them.
// Nodes that were removed from the cluster are replaced by new members.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.checkPorts(); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		if err := n.rotateLog(); err != nil {
			return err
		}
	}
	if _, err := c.resetRemoved(); err != nil {
		return err
	}
	for {
		err := c.startAll(ctx)
		if err == nil {
			return nil
		}
		Group{c}.Kill()
		// A node that was removed while it was down only discovers that during startup.
		if found, resetErr := c.resetRemoved(); !found {
			return errors.Join(err, resetErr)
		}
	}
}

// startAll first starts all nodes that have data, because they need each other for a quorum. It
// then starts the empty nodes one by one, because members join one at a time.
func (c *Cluster) startAll(ctx context.Context) error {
	var started, fresh []*Node
	for _, n := range c.Nodes {
		if !hasData(n.Dir) {
			fresh = append(fresh, n)
			continue
		}
		if err := n.Start(); err != nil {
			return err
		}
		started = append(started, n)
	}
	for _, n := range fresh {
		if err := waitReady(ctx, started); err != nil {
			return err
		}
		if err := removeOldMember(ctx, started, n); err != nil {
			return err
		}
		if err := n.Start(); err != nil {
			return err
		}
		started = append(started, n)
	}
	if err := waitReady(ctx, started); err != nil {
		return err
	}
	return c.waitAllVoters(ctx)
}

// removeOldMember removes the member that was registered at fresh's peer address before fresh lost
// its data. It retries through the other nodes until ctx is done.
func removeOldMember(ctx context.Context, others []*Node, fresh *Node) error {
	for i := 0; len(others) > 0; i++ {
		err := others[i%len(others)].removeMemberAt(ctx, fresh.PeerAddr)
		if err == nil {
			break
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return fmt.Errorf("remove previous member for %s: %w", fresh.Name, err)
		}
	}
	return nil
}

// removeMemberAt asks n to remove the member with the given peer address, if there is one.
func (n *Node) removeMemberAt(ctx context.Context, address string) error {
	client := holdfastv1connect.NewClusterServiceClient(rpcclient.New(n.client, n.ClientURL))
	status, err := client.GetStatus(ctx, &holdfastv1.GetStatusRequest{})
	if err == nil && !status.GetHealthy() {
		return fmt.Errorf("%s reports no quorum", n.Name)
	}
	for _, m := range status.GetMembers() {
		if m.GetPeerAddress() == address {
			_, err = client.RemoveMember(ctx, &holdfastv1.RemoveMemberRequest{NodeId: m.GetNodeId()})
			// Its replacement may have the same certificate. The call fails if none was revoked.
			_, _ = client.ReadmitMember(ctx, &holdfastv1.ReadmitMemberRequest{NodeId: m.GetNodeId()})
		}
	}
	return err
}

// waitAllVoters waits until every node is a voter, so that the cluster tolerates a failure.
func (c *Cluster) waitAllVoters(ctx context.Context) error {
	client := holdfastv1connect.NewClusterServiceClient(rpcclient.New(c.AdminClient(), c.Nodes[0].ClientURL))
	for {
		status, err := client.GetStatus(ctx, &holdfastv1.GetStatusRequest{})
		if err == nil && status.GetHealthy() && promotion.CountVoters(status) >= len(c.Nodes) {
			return nil
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return fmt.Errorf("only %d of %d nodes are voters: %w", promotion.CountVoters(status), len(c.Nodes), ctx.Err())
		}
	}
}

func waitReady(ctx context.Context, nodes []*Node) error {
	for _, n := range nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkPorts fails early if a port is in use, with a clearer error than a crashed server's log.
func (c *Cluster) checkPorts() error {
	if c.customHosts {
		return nil
	}
	for _, n := range c.Nodes {
		for _, a := range n.addresses {
			if err := ports.Check(a); err != nil {
				return fmt.Errorf("%s cannot use %s: %w", n.Name, a, errors.Unwrap(err))
			}
		}
	}
	return nil
}

// Stop shuts down all nodes gracefully, and kills any that are still running when ctx is done.
func (c *Cluster) Stop(ctx context.Context) {
	parallel.Each(c.Nodes, func(n *Node) { n.Stop(ctx) })
}

// reservations keeps the port reservations made by FreePorts alive until the process exits.
var reservations struct {
	sync.Mutex
	releases []func()
}

// FreePorts reserves the ports for a cluster of the given size and returns the first client port.
// See package ports.
func FreePorts(nodes int) (int, error) {
	var offsets []int
	for i := range nodes {
		offsets = append(offsets, portStep*i, portStep*i+1, portStep*i+2)
	}
	port, release, err := ports.Reserve(offsets...)
	if err != nil {
		return 0, err
	}
	reservations.Lock()
	defer reservations.Unlock()
	reservations.releases = append(reservations.releases, release)
	return port, nil
}

// Endpoints returns the nodes' client URLs.
func (c *Cluster) Endpoints() []string {
	urls := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		urls[i] = n.ClientURL
	}
	return urls
}

// A node that exits is restarted after restartDelay. It is considered crash-looping, and stays
// down, after maxRestarts consecutive restarts that each lasted less than minUptime.
const (
	restartDelay = time.Second
	minUptime    = 3 * time.Second
	maxRestarts  = 5
)

// Supervise restarts nodes that exit until ctx is done. It reports progress through logf, which may
// be called concurrently. It returns an error if no node can be kept running.
func (c *Cluster) Supervise(ctx context.Context, logf func(format string, args ...any)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	var remaining atomic.Int64
	remaining.Store(int64(len(c.Nodes)))
	for _, n := range c.Nodes {
		c.joinOthers(n) // a node that loses its data must not bootstrap a second cluster
		wg.Go(func() {
			err := c.supervise(ctx, n, logf)
			if err == nil {
				return
			}
			logf("%v\n%s will not be restarted", err, n.Name)
			if remaining.Add(-1) == 0 {
				cancel(errors.New("all nodes have stopped"))
			}
		})
	}
	<-ctx.Done()
	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// supervise restarts n whenever it exits. It returns an error if n cannot be restarted.
func (c *Cluster) supervise(ctx context.Context, n *Node, logf func(format string, args ...any)) error {
	crashes := 0
	for {
		p := n.current()
		select {
		case <-ctx.Done():
			return nil
		case <-p.exited:
		}
		if n.removed() {
			return fmt.Errorf("%s was removed from the cluster; restart dev to replace it", n.Name)
		}
		crashes++
		if time.Since(p.started) > minUptime {
			crashes = 1
		}
		if crashes > maxRestarts {
			return fmt.Errorf("%s exited %d times in a row (%s); last log lines:\n%s", n.Name, crashes, n.exitStatus(), n.LogTail())
		}
		logf("%s (pid %d) exited: %s; restarting in %s", n.Name, p.cmd.Process.Pid, n.exitStatus(), c.restartDelay)
		if !sleep.For(ctx, c.restartDelay) {
			return nil
		}
		if !hasData(n.Dir) {
			others := slices.DeleteFunc(slices.Clone(c.Nodes), func(other *Node) bool { return other == n })
			if removeOldMember(ctx, others, n) != nil {
				return nil //nolint:nilerr // fails only when ctx is done
			}
		}
		if err := n.Start(); err != nil {
			return err
		}
		logf("%s restarted (pid %d)", n.Name, n.PID())
	}
}
