// Package servers starts and controls local Holdfast clusters, using real processes and on-disk
// data.
package servers

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	startTimeout = 60 * time.Second
	pollInterval = 20 * time.Millisecond
)

// Cluster is a set of nodes under test.
type Cluster struct {
	Nodes    []*Node
	Security *Security // nil for an open cluster
	dir      string    // data directory; empty for an external server

	reservations []net.PacketConn // see reservePorts

	otherMu sync.Mutex
	other   *Cluster // see Other
	old     *Cluster // see Old
	sharded bool     // see Shard
}

// Node is one server process. Methods that change its state must not be called concurrently.
type Node struct {
	Name     string
	URL      string
	AdminURL string       // serves the metrics of a node that the runner started without security
	Client   *http.Client // authenticates as the administrator if the node is secured

	argv    []string
	process *proc.Process
	paused  bool
}

// RPC returns the argument for the constructor of a generated client. It accepts responses of any size.
func (n *Node) RPC() *connect.Client {
	return connect.NewClient(connecthttp.NewTransport(n.Client, n.URL, connecthttp.WithReadMaxBytes(0)))
}

// External returns a cluster for an already running server, which the runner cannot disrupt.
func External(url string) *Cluster {
	return &Cluster{Nodes: []*Node{{Name: "n1", URL: url, Client: http.DefaultClient}}}
}

// Managed reports whether the runner started the cluster and controls its processes.
func (c *Cluster) Managed() bool { return c.dir != "" }

// Start launches a cluster and waits until every node is a healthy voter. It retries with new ports
// if another process takes one first. Every node receives args as additional flags.
func Start(ctx context.Context, binary string, nodes int, args ...string) (*Cluster, error) {
	return start(ctx, binary, nodes, nil, args)
}

// StartSecure is like Start for a cluster with TLS, authentication and an empty policy.
func StartSecure(ctx context.Context, binary string, nodes int, args ...string) (*Cluster, error) {
	return start(ctx, binary, nodes, newSecurity(), args)
}

func start(ctx context.Context, binary string, nodes int, security *Security, args []string) (*Cluster, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errors.New("timed out waiting for the cluster to start"))
	defer cancel()
	for {
		c, err := tryStart(ctx, binary, nodes, security, args)
		if c == nil || err == nil {
			return c, err
		}
		c.Stop()
		if !c.portTaken() {
			return nil, err
		}
	}
}

// tryStart makes one attempt to start a cluster. On error, the caller must stop a non-nil cluster.
func tryStart(ctx context.Context, binary string, nodes int, security *Security, args []string) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "holdfast-conformance-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir, Security: security}
	port, err := c.reservePorts(3 * nodes)
	if err != nil {
		return c, err
	}
	var peers []string
	for i := range nodes {
		peers = append(peers, address(port+3*i+1))
	}
	for i := range nodes {
		name := "n" + strconv.Itoa(i+1)
		n := &Node{Name: name, URL: "http://" + address(port+3*i), AdminURL: "http://" + address(port+3*i+2), Client: http.DefaultClient,
			argv: []string{binary, "server", "--dir", filepath.Join(dir, name), "--client-port", strconv.Itoa(port + 3*i)}}
		if nodes == 1 {
			n.argv = append(n.argv, "--bootstrap")
		} else {
			n.argv = append(n.argv, "--bootstrap-expect", strconv.Itoa(nodes), "--join", strings.Join(peers, ","))
		}
		n.argv = append(n.argv, args...)
		if security != nil {
			if err := security.configure(n, filepath.Join(dir, name+"-secrets")); err != nil {
				return c, err
			}
		}
		if err := n.Restart(); err != nil {
			return c, err
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c, c.waitReady(ctx)
}

// Other returns the only node of a second cluster, which starts on first use and stops with this one.
func (c *Cluster) Other(ctx context.Context) (_ *Node, err error) {
	if !c.Managed() {
		return nil, errors.New("a second cluster cannot be started with --server")
	}
	c.otherMu.Lock()
	defer c.otherMu.Unlock()
	if c.other == nil {
		if c.other, err = Start(ctx, c.Nodes[0].argv[0], 1); err != nil {
			return nil, err
		}
	}
	return c.other.Nodes[0], nil
}

// portTaken reports whether a node logged that one of its ports is in use.
func (c *Cluster) portTaken() bool {
	return slices.ContainsFunc(c.Nodes, func(n *Node) bool {
		return strings.Contains(n.process.LogTail(), "is already in use")
	})
}

// Stop kills all nodes and deletes their data.
func (c *Cluster) Stop() {
	if !c.Managed() {
		return
	}
	for _, n := range c.Nodes {
		if n.process != nil {
			n.process.Kill()
		}
	}
	if c.old != nil {
		c.old.Stop()
	}
	if c.other != nil {
		c.other.Stop()
	}
	c.releasePorts()
	_ = os.RemoveAll(c.dir)
}

// URLs returns the client URL of each node, by name.
func (c *Cluster) URLs() map[string]string {
	urls := map[string]string{}
	for _, n := range c.Nodes {
		urls[n.Name] = n.URL
	}
	return urls
}

// Node returns the node with the given name, or nil.
func (c *Cluster) Node(name string) *Node {
	for _, n := range c.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// Status calls GetStatus on the node, with a timeout of 2 s.
func (n *Node) Status(ctx context.Context) (*v1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return holdfastv1connect.NewClusterServiceClient(n.RPC()).GetStatus(ctx, &v1.GetStatusRequest{})
}

// waitReady blocks until every node is a healthy voter.
func (c *Cluster) waitReady(ctx context.Context) error {
	for {
		for _, n := range c.Nodes {
			if n.Exited() {
				return fmt.Errorf("node %s exited: %s", n.Name, n.process.LogTail())
			}
		}
		status, err := c.Nodes[0].Status(ctx)
		voters := 0
		for _, m := range status.GetMembers() {
			if m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER {
				voters++
			}
		}
		if err == nil && status.GetHealthy() && voters == len(c.Nodes) && c.allHealthy(ctx) {
			return nil
		}
		if err := c.sleep(ctx); err != nil {
			return err
		}
	}
}

func (c *Cluster) allHealthy(ctx context.Context) bool {
	for _, n := range c.Nodes {
		if status, err := n.Status(ctx); err != nil || !status.GetHealthy() {
			return false
		}
	}
	return true
}

func (c *Cluster) sleep(ctx context.Context) error {
	select {
	case <-ctx.Done():
		logs := ""
		for _, n := range c.Nodes {
			logs += "\n" + n.Name + ": " + n.process.LogTail()
		}
		return fmt.Errorf("%w%s", context.Cause(ctx), logs)
	case <-time.After(pollInterval):
		return nil
	}
}

// Leader waits until a running node reports that it is the leader, and returns that node.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errors.New("timed out waiting for a leader"))
	defer cancel()
	for {
		for _, n := range c.Nodes {
			if n.paused || n.process != nil && isDone(n.process.Exited()) {
				continue
			}
			status, err := n.Status(ctx)
			if err == nil && status.GetHealthy() && status.GetLeaderId() == status.GetNodeId() {
				return n, nil
			}
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(pollInterval):
		}
	}
}

// Transfer transfers leadership and waits until another node is the leader.
func (c *Cluster) Transfer(ctx context.Context) error {
	from, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	_, err = holdfastv1connect.NewClusterServiceClient(from.RPC()).
		TransferLeadership(ctx, &v1.TransferLeadershipRequest{})
	if err != nil {
		return err
	}
	for {
		to, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		if to != from {
			return nil
		}
		if err := c.sleep(ctx); err != nil {
			return err
		}
	}
}

func isDone(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// Restart starts the node's process, which must not be running.
func (n *Node) Restart() (err error) {
	n.process, err = proc.Start(n.Name, n.argv, []string{"GOGC=100", "HOLDFAST_GRACE_PERIOD=0s"}, false)
	n.paused = false
	return err
}

// Kill sends SIGKILL and waits for the node to exit.
func (n *Node) Kill() { n.process.Kill() }

// Wipe kills the node and deletes its data directory.
func (n *Node) Wipe() error {
	n.Kill()
	return os.RemoveAll(n.dir())
}

func (n *Node) dir() string { return n.argv[slices.Index(n.argv, "--dir")+1] }

// CopyDisk copies the data directory at one instant, as a volume snapshot does.
func (n *Node) CopyDisk() error {
	if err := n.Pause(); err != nil {
		return err
	}
	return errors.Join(os.CopyFS(n.dir()+".copy", os.DirFS(n.dir())), n.Resume())
}

// Revert kills the node and replaces its data directory with the copy.
func (n *Node) Revert() error {
	if err := n.Wipe(); err != nil {
		return err
	}
	return os.Rename(n.dir()+".copy", n.dir())
}

// Swap kills two nodes and exchanges their data directories, so that the members restart at each
// other's addresses.
func (n *Node) Swap(other *Node) {
	n.Kill()
	other.Kill()
	dir := slices.Index(n.argv, "--dir") + 1
	n.argv[dir], other.argv[dir] = other.argv[dir], n.argv[dir]
}

// WaitExit waits for the node to exit on its own.
func (n *Node) WaitExit(timeout time.Duration) error {
	select {
	case <-n.process.Exited():
		return nil
	case <-time.After(timeout):
		return fmt.Errorf("node %s is still running after %s", n.Name, timeout)
	}
}

// Pause suspends the node with SIGSTOP.
func (n *Node) Pause() error {
	n.paused = true
	return n.process.Pause()
}

// Resume continues a paused node.
func (n *Node) Resume() error {
	n.paused = false
	return n.process.Signal(syscall.SIGCONT)
}

// Paused reports whether the node is suspended.
func (n *Node) Paused() bool { return n.paused }

// Exited reports whether the node's process has exited.
func (n *Node) Exited() bool { return isDone(n.process.Exited()) }

// ReserveAddress returns a free loopback address, which stays reserved until the cluster stops.
func (c *Cluster) ReserveAddress() (string, error) {
	var extra Cluster
	port, err := extra.reservePorts(1)
	c.reservations = append(c.reservations, extra.reservations...)
	return address(port), err
}

// reservePorts returns the first of n consecutive free TCP ports below the ephemeral range. The
// cluster binds the UDP ports with the same numbers until it stops. The server's tests follow the
// same convention, so no test takes the ports of a node that is temporarily down.
func (c *Cluster) reservePorts(n int) (int, error) {
	const low, high = 10_000, 32_000
	for range 200 {
		first := low + rand.IntN(high-low-n)
		if c.tryReserve(first, n) {
			return first, nil
		}
		c.releasePorts()
	}
	return 0, errors.New("no free port range found")
}

func (c *Cluster) tryReserve(first, n int) bool {
	for port := first; port < first+n; port++ {
		conn, err := net.ListenPacket("udp", address(port))
		if err != nil {
			return false
		}
		c.reservations = append(c.reservations, conn)
		l, err := net.Listen("tcp", address(port))
		if err != nil {
			return false
		}
		_ = l.Close()
	}
	return true
}

func (c *Cluster) releasePorts() {
	for _, conn := range c.reservations {
		_ = conn.Close()
	}
	c.reservations = nil
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
