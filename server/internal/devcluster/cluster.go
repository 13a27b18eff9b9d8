// Package devcluster runs a cluster of real server processes on one machine: for trying things out, and
// for tests that kill servers.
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
	"strings"
	"sync"
	"sync/atomic"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/ports"
)

// portStep is how far apart the ports of two nodes are. A node's client port is P, its peer port
// P+1, its admin port P+2.
const portStep = 100

// Config describes a cluster.
type Config struct {
	Binary     string                  // the holdfast executable
	Dir        string                  // holds a directory and a log file for each node; made if missing
	Nodes      int                     // 1, 3 or 5
	ClientPort int                     // of the first node; the next has 100 more; 0 for any that are free
	ServerArgs []string                // more arguments for `holdfast server`
	NodeArgs   func(node int) []string // and those for one node; may be nil
	Env        []string                // environment of the servers; nil means ours
	Echo       io.Writer               // gets what the servers log, besides their log files; may be nil

	// Hosts are the addresses of the nodes, and Prefix the words before the command of each, if every
	// node is to run in a network of its own. Without them all nodes share 127.0.0.1.
	Hosts  []string
	Prefix func(node int) []string
}

// Cluster is a number of nodes that hold one state.
type Cluster struct {
	Nodes []*Node

	restartPause time.Duration
	elsewhere    bool // the nodes listen at addresses that are not ours
}

// New makes a cluster of what the configuration says, and starts nothing yet. A directory that was
// used before goes on with its data.
func New(config Config) (*Cluster, error) {
	if config.Nodes != 1 && config.Nodes != 3 && config.Nodes != 5 {
		return nil, fmt.Errorf("%d nodes: a cluster has 1, 3 or 5", config.Nodes)
	}
	dir, err := filepath.Abs(config.Dir)
	if err != nil {
		return nil, err
	}
	found := nodesIn(dir)
	if found > 1 && found > config.Nodes {
		return nil, fmt.Errorf("%s has the data of %d nodes, and %d cannot go on without the others", dir, found, config.Nodes)
	}
	if config.ClientPort == 0 {
		if found > 1 {
			return nil, fmt.Errorf("%s has the data of %d nodes, which know each other by their ports", dir, found)
		}
		if config.ClientPort, err = FreePorts(config.Nodes); err != nil {
			return nil, err
		}
	}
	if last := config.ClientPort + portStep*(config.Nodes-1) + 2; config.ClientPort < 1 || last > 65535 {
		return nil, fmt.Errorf("client port %d: the ports from %d to %d are needed, and 65535 is the last",
			config.ClientPort, config.ClientPort, last)
	}
	c := &Cluster{restartPause: restartPause, elsewhere: len(config.Hosts) > 0}
	for i := range config.Nodes {
		c.Nodes = append(c.Nodes, newNode(config, dir, i))
	}
	return c, nil
}

func newNode(config Config, dir string, i int) *Node {
	name := nodeName(i)
	n := &Node{
		Name:      name,
		Dir:       filepath.Join(dir, name),
		LogFile:   filepath.Join(dir, name+".log"),
		ClientURL: "http://" + config.address(i, 0),
		PeerAddr:  config.address(i, 1),
		AdminURL:  "http://" + config.address(i, 2),
		env:       config.Env,
		echo:      config.Echo,
		begin:     howToBegin(config, dir, i),
	}
	if config.Prefix != nil {
		n.args = config.Prefix(i)
	}
	n.args = append(n.args, config.Binary, "server", "--dir", n.Dir, "--name", name,
		"--client-port", strconv.Itoa(config.ClientPort+portStep*i), "--listen", config.host(i))
	n.args = append(n.args, config.ServerArgs...)
	if config.NodeArgs != nil {
		n.args = append(n.args, config.NodeArgs(i)...)
	}
	return n
}

func (c Config) host(node int) string {
	if len(c.Hosts) > 0 {
		return c.Hosts[node]
	}
	return "127.0.0.1"
}

// address is where a node listens, on its first port or one of those after it.
func (c Config) address(node, offset int) string {
	return net.JoinHostPort(c.host(node), strconv.Itoa(c.ClientPort+portStep*node+offset))
}

// howToBegin says what a node without data does: the first begins a history and the others join
// it; if the data of the first alone is gone it must not begin another one, but joins too. A node
// with data takes no notice.
func howToBegin(config Config, dir string, i int) []string {
	with := 0
	if i == 0 {
		for j := range config.Nodes {
			if hasData(filepath.Join(dir, nodeName(j))) {
				with = j
				break
			}
		}
		if with == 0 {
			return []string{"--bootstrap"}
		}
	}
	return []string{"--join", config.address(with, 1)}
}

func nodeName(i int) string { return "n" + strconv.Itoa(i+1) }

// nodesIn counts the nodes that have run in a directory.
func nodesIn(dir string) int {
	count := 0
	for i := range 5 {
		if hasData(filepath.Join(dir, nodeName(i))) {
			count = i + 1
		}
	}
	return count
}

// Start starts all nodes and waits until they serve. If one does not, all are stopped.
// Nodes that were removed from the cluster are replaced by new members.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.checkPorts(); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		if err := n.keepOldLog(); err != nil {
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
		for _, n := range c.Nodes {
			n.Kill()
		}
		// A node that was removed while it was down has only now learned of it.
		if found, resetErr := c.resetRemoved(); !found {
			return errors.Join(err, resetErr)
		}
	}
}

// startAll starts the nodes that have data together, since alone they have no majority, and then
// the others one by one, since one joins at a time.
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
		if err := makeRoom(ctx, started, n); err != nil {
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
	return c.waitWhole(ctx)
}

// makeRoom has one of the other nodes remove the member that a node without data was before, as soon as one can.
func makeRoom(ctx context.Context, others []*Node, fresh *Node) error {
	for i := 0; len(others) > 0; i++ {
		err := others[i%len(others)].vacate(ctx, fresh.PeerAddr)
		if err == nil {
			break
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no room is made for %s: %w", fresh.Name, err)
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}

// vacate has the node remove the member at a peer address, if there is one.
func (n *Node) vacate(ctx context.Context, address string) error {
	client := holdfastv1connect.NewClusterServiceClient(directClient, n.ClientURL)
	status, err := client.GetStatus(ctx, &holdfastv1.GetStatusRequest{})
	if err == nil && !status.GetHealthy() {
		return fmt.Errorf("%s has no leader with a majority", n.Name)
	}
	for _, m := range status.GetMembers() {
		if m.GetPeerAddress() == address {
			_, err = client.RemoveMember(ctx, &holdfastv1.RemoveMemberRequest{NodeId: m.GetNodeId()})
		}
	}
	return err
}

// waitWhole waits until all nodes have a vote, so that any one of them may die.
func (c *Cluster) waitWhole(ctx context.Context) error {
	client := holdfastv1connect.NewClusterServiceClient(directClient, c.Nodes[0].ClientURL)
	for {
		status, err := client.GetStatus(ctx, &holdfastv1.GetStatusRequest{})
		if err == nil && status.GetHealthy() && len(voters(status)) >= len(c.Nodes) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d of %d nodes have a vote (%w)", len(voters(status)), len(c.Nodes), ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func voters(status *holdfastv1.GetStatusResponse) []*holdfastv1.Member {
	return slices.DeleteFunc(slices.Clone(status.GetMembers()), func(m *holdfastv1.Member) bool {
		return m.GetRole() == holdfastv1.MemberRole_MEMBER_ROLE_LEARNER
	})
}

func waitReady(ctx context.Context, nodes []*Node) error {
	for _, n := range nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkPorts finds a port that is taken before a server does, so that it can be said at once.
func (c *Cluster) checkPorts() error {
	if c.elsewhere {
		return nil
	}
	for _, n := range c.Nodes {
		for _, a := range []string{strings.TrimPrefix(n.ClientURL, "http://"), n.PeerAddr, strings.TrimPrefix(n.AdminURL, "http://")} {
			if err := ports.Check(a); err != nil {
				return fmt.Errorf("%s cannot use %s: %w", n.Name, a, errors.Unwrap(err))
			}
		}
	}
	return nil
}

// Stop stops all nodes gracefully, and kills those that still run when the context ends.
func (c *Cluster) Stop(ctx context.Context) {
	var all sync.WaitGroup
	for _, n := range c.Nodes {
		all.Go(func() { n.Stop(ctx) })
	}
	all.Wait()
}

// claims keeps the ports that FreePorts gave away for as long as this process lives.
var claims struct {
	sync.Mutex
	releases []func()
}

// FreePorts finds a client port such that the ports of so many nodes are free, and stay so: see package ports.
func FreePorts(nodes int) (int, error) {
	var offsets []int
	for i := range nodes {
		offsets = append(offsets, portStep*i, portStep*i+1, portStep*i+2)
	}
	port, release, err := ports.Reserve(offsets...)
	if err != nil {
		return 0, err
	}
	claims.Lock()
	defer claims.Unlock()
	claims.releases = append(claims.releases, release)
	return port, nil
}

// Endpoints are the base URLs of the nodes, for clients.
func (c *Cluster) Endpoints() []string {
	urls := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		urls[i] = n.ClientURL
	}
	return urls
}

// A node that ends is started again after restartPause. One that has ended restartsMax times in a
// row, each within restartSoon of its start, is left alone: something is wrong with it.
const (
	restartPause = time.Second
	restartSoon  = 3 * time.Second
	restartsMax  = 5
)

// Supervise starts nodes that end again, and says so, until the context ends. It returns an error
// if no node can be kept running.
func (c *Cluster) Supervise(ctx context.Context, say func(format string, args ...any)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	var left atomic.Int64
	left.Store(int64(len(c.Nodes)))
	for _, n := range c.Nodes {
		c.joinOthers(n) // if it loses its data, it must not found another cluster
		all.Go(func() {
			err := c.supervise(ctx, n, say)
			if err == nil {
				return
			}
			say("%v\n%s is left alone", err, n.Name)
			if left.Add(-1) == 0 {
				cancel(errors.New("no node is left"))
			}
		})
	}
	<-ctx.Done()
	all.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// supervise returns an error when the node is not worth starting again.
func (c *Cluster) supervise(ctx context.Context, n *Node, say func(format string, args ...any)) error {
	quick := 0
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
		if quick++; time.Since(p.started) > restartSoon {
			quick = 1
		}
		if quick > restartsMax {
			return fmt.Errorf("%s ended %d times in a row (%s); its log ends:\n%s", n.Name, quick, n.how(), n.LogTail())
		}
		say("%s (pid %d) ended: %s; starting it again in %s", n.Name, p.cmd.Process.Pid, n.how(), c.restartPause)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(c.restartPause):
		}
		if !hasData(n.Dir) {
			others := slices.DeleteFunc(slices.Clone(c.Nodes), func(other *Node) bool { return other == n })
			if makeRoom(ctx, others, n) != nil {
				return nil //nolint:nilerr // it gives up only with the context
			}
		}
		if err := n.Start(); err != nil {
			return err
		}
		say("%s runs again (pid %d)", n.Name, n.PID())
	}
}
