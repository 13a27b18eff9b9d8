// Package servers runs the servers that cases are run against: real processes with their data on disk.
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

	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	startLimit = 60 * time.Second
	pollEvery  = 20 * time.Millisecond
)

// Cluster is one or more servers that hold one state.
type Cluster struct {
	Nodes []*Node
	dir   string // of the data; empty if the servers are not ours

	claims []net.PacketConn // of its ports

	otherMu sync.Mutex
	other   *Cluster // see Other
}

// Node is one server.
type Node struct {
	Name string
	URL  string

	argv    []string
	process *proc.Process
	paused  bool
}

// Foreign is a server that runs already, and that no harm can be done to.
func Foreign(url string) *Cluster {
	return &Cluster{Nodes: []*Node{{Name: "n1", URL: url}}}
}

// Ours says whether the servers may be killed.
func (c *Cluster) Ours() bool { return c.dir != "" }

// Start starts a new cluster and waits until all of it votes.
func Start(ctx context.Context, binary string, nodes int) (*Cluster, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startLimit, errors.New("the servers do not come up"))
	defer cancel()
	for {
		c, err := startOn(ctx, binary, nodes)
		if c == nil || err == nil {
			return c, err
		}
		c.Stop()
		if !c.portTaken() {
			return nil, err
		}
	}
}

// startOn starts a cluster on ports that are free now; somebody else may be faster.
func startOn(ctx context.Context, binary string, nodes int) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "holdfast-conformance-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir}
	port, err := c.claimPorts(3 * nodes)
	if err != nil {
		return c, err
	}
	var peers []string
	for i := range nodes {
		peers = append(peers, address(port+3*i+1))
	}
	for i := range nodes {
		name := "n" + strconv.Itoa(i+1)
		n := &Node{Name: name, URL: "http://" + address(port+3*i), argv: []string{binary, "server",
			"--dir", filepath.Join(dir, name), "--client-port", strconv.Itoa(port + 3*i)}}
		if nodes == 1 {
			n.argv = append(n.argv, "--bootstrap")
		} else {
			n.argv = append(n.argv, "--bootstrap-expect", strconv.Itoa(nodes), "--join", strings.Join(peers, ","))
		}
		if err := n.Restart(); err != nil {
			return c, err
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c, c.waitWhole(ctx)
}

// Other returns the only node of a second cluster, which starts on first use and stops with this one.
func (c *Cluster) Other(ctx context.Context) (_ *Node, err error) {
	if !c.Ours() {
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

// portTaken says whether a node has ended because another process has one of its ports.
func (c *Cluster) portTaken() bool {
	return slices.ContainsFunc(c.Nodes, func(n *Node) bool {
		return strings.Contains(n.process.LogTail(), "is taken by another process")
	})
}

// Stop ends all servers and removes their data.
func (c *Cluster) Stop() {
	if !c.Ours() {
		return
	}
	for _, n := range c.Nodes {
		n.process.Kill()
	}
	if c.other != nil {
		c.other.Stop()
	}
	c.releasePorts()
	_ = os.RemoveAll(c.dir)
}

// URLs are the nodes' addresses by name.
func (c *Cluster) URLs() map[string]string {
	urls := map[string]string{}
	for _, n := range c.Nodes {
		urls[n.Name] = n.URL
	}
	return urls
}

// Node finds a node by its name; nil if there is none.
func (c *Cluster) Node(name string) *Node {
	for _, n := range c.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// Status is the cluster as a node sees it.
func (n *Node) Status(ctx context.Context) (*v1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return holdfastv1connect.NewClusterServiceClient(http.DefaultClient, n.URL).GetStatus(ctx, &v1.GetStatusRequest{})
}

// waitWhole waits until all nodes vote.
func (c *Cluster) waitWhole(ctx context.Context) error {
	for {
		for _, n := range c.Nodes {
			if n.Ended() {
				return fmt.Errorf("%s has ended: %s", n.Name, n.process.LogTail())
			}
		}
		status, err := c.Nodes[0].Status(ctx)
		voters := 0
		for _, m := range status.GetMembers() {
			if m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER {
				voters++
			}
		}
		if err == nil && status.GetHealthy() && voters == len(c.Nodes) && c.answers(ctx) {
			return nil
		}
		if err := c.sleep(ctx); err != nil {
			return err
		}
	}
}

// answers says whether every node serves.
func (c *Cluster) answers(ctx context.Context) bool {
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
		words := ""
		for _, n := range c.Nodes {
			words += "\n" + n.Name + ": " + n.process.LogTail()
		}
		return fmt.Errorf("%w%s", context.Cause(ctx), words)
	case <-time.After(pollEvery):
		return nil
	}
}

// Leader waits until a node that runs leads.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startLimit, errors.New("no node leads"))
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
		case <-time.After(pollEvery):
		}
	}
}

// Transfer hands leadership to another node and waits until it leads.
func (c *Cluster) Transfer(ctx context.Context) error {
	from, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	_, err = holdfastv1connect.NewClusterServiceClient(http.DefaultClient, from.URL).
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

// Restart starts a node that has ended or never ran.
func (n *Node) Restart() (err error) {
	n.process, err = proc.Start(n.Name, n.argv, []string{"GOGC=100"}, false)
	n.paused = false
	return err
}

// Kill ends the node as kill -9 does.
func (n *Node) Kill() { n.process.Kill() }

// Wipe kills the node and deletes its data directory.
func (n *Node) Wipe() error {
	n.Kill()
	return os.RemoveAll(n.argv[slices.Index(n.argv, "--dir")+1])
}

// Swap kills two nodes and gives each the data of the other, so that they come back at each other's addresses.
func (n *Node) Swap(other *Node) {
	n.Kill()
	other.Kill()
	dir := slices.Index(n.argv, "--dir") + 1
	n.argv[dir], other.argv[dir] = other.argv[dir], n.argv[dir]
}

// WaitEnd waits until the node has ended by itself.
func (n *Node) WaitEnd(limit time.Duration) error {
	select {
	case <-n.process.Exited():
		return nil
	case <-time.After(limit):
		return fmt.Errorf("%s still runs after %s", n.Name, limit)
	}
}

// Pause stops the node as it stands.
func (n *Node) Pause() error {
	n.paused = true
	return n.process.Pause()
}

// Resume lets a paused node go on.
func (n *Node) Resume() error {
	n.paused = false
	return n.process.Signal(syscall.SIGCONT)
}

// Paused says whether the node stands still.
func (n *Node) Paused() bool { return n.paused }

// Ended says whether the node has ended.
func (n *Node) Ended() bool { return isDone(n.process.Exited()) }

// claimPorts finds free ports in a row, below those that the system gives to outgoing connections. The cluster holds the
// UDP ports of the same numbers until it stops, as the server's own tests do: so none takes those of a node that is down.
func (c *Cluster) claimPorts(n int) (int, error) {
	const low, high = 10_000, 32_000
	for range 200 {
		first := low + rand.IntN(high-low-n)
		if c.claim(first, n) {
			return first, nil
		}
		c.releasePorts()
	}
	return 0, errors.New("no free ports were found")
}

func (c *Cluster) claim(first, n int) bool {
	for port := first; port < first+n; port++ {
		claim, err := net.ListenPacket("udp", address(port))
		if err != nil {
			return false
		}
		c.claims = append(c.claims, claim)
		l, err := net.Listen("tcp", address(port))
		if err != nil {
			return false
		}
		_ = l.Close()
	}
	return true
}

func (c *Cluster) releasePorts() {
	for _, claim := range c.claims {
		_ = claim.Close()
	}
	c.claims = nil
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
