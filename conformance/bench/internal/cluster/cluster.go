// Package cluster runs a three-node Holdfast cluster as child processes with on-disk storage.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	nodes        = 3
	portsPerNode = 3 // client, peer and admin ports

	startTimeout = 60 * time.Second
	stopTimeout  = 15 * time.Second
	pollInterval = 10 * time.Millisecond
)

// Cluster is a running three-node cluster.
type Cluster struct {
	Nodes []*Node

	group *proc.Group
	http  *http.Client
}

// Node is one server.
type Node struct {
	Name    string
	Process *proc.Process // replaced by Restart
	URL     string
	Admin   string

	dir     string
	command proc.Command
}

// Start creates a cluster with its data in dir and waits until it is healthy.
func Start(ctx context.Context, binary, dir string) (*Cluster, error) {
	return StartIn(ctx, &proc.Group{}, binary, dir)
}

// StartIn is like Start but adds the server processes to an existing group.
func StartIn(ctx context.Context, group *proc.Group, binary, dir string) (*Cluster, error) {
	first, err := proc.FreePorts(nodes * portsPerNode)
	if err != nil {
		return nil, err
	}
	c := &Cluster{group: group, http: &http.Client{Timeout: 5 * time.Second}}
	for i := range nodes {
		port, name := first+portsPerNode*i, fmt.Sprintf("n%d", i+1)
		args := []string{"server", "--dir", filepath.Join(dir, name), "--client-port", strconv.Itoa(port)}
		if i == 0 {
			args = append(args, "--bootstrap")
		} else {
			args = append(args, "--join", proc.Address(first+1))
		}
		c.Nodes = append(c.Nodes, &Node{
			Name: name, dir: filepath.Join(dir, name), URL: "http://" + proc.Address(port), Admin: "http://" + proc.Address(port+2),
			command: proc.Command{Name: name, Path: binary, Args: args, LogFile: filepath.Join(dir, name+".log")},
		})
	}
	if err := c.startAll(ctx); err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// startAll starts the nodes sequentially, because only one node can join at a time.
func (c *Cluster) startAll(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errors.New("timed out starting the cluster"))
	defer cancel()
	for _, n := range c.Nodes {
		if err := c.Restart(n); err != nil {
			return err
		}
		if err := c.WaitReady(ctx, n); err != nil {
			return err
		}
	}
	return c.WaitHealthy(ctx)
}

// Restart starts a process for n, which must not be running.
func (c *Cluster) Restart(n *Node) (err error) {
	n.Process, err = c.group.Start(n.command)
	return err
}

// Stop terminates every process in the cluster's group.
func (c *Cluster) Stop() { c.group.Stop(stopTimeout) }

// Endpoints returns the client URL of each node.
func (c *Cluster) Endpoints() []string {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, n.URL)
	}
	return all
}

// Processes returns the current process of each node.
func (c *Cluster) Processes() []*proc.Process {
	var all []*proc.Process
	for _, n := range c.Nodes {
		all = append(all, n.Process)
	}
	return all
}

// WaitReady polls the node's /readyz endpoint until it succeeds.
func (c *Cluster) WaitReady(ctx context.Context, n *Node) error {
	for {
		if c.ready(ctx, n) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w; log tail:\n%s", n.Name, context.Cause(ctx), n.Process.LogTail())
		case <-n.Process.Exited():
			return errors.New(n.Process.ExitSummary())
		case <-time.After(pollInterval):
		}
	}
}

func (c *Cluster) ready(ctx context.Context, n *Node) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Admin+"/readyz", nil)
	if err != nil {
		return false
	}
	response, err := c.http.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// Status returns the cluster status reported by n.
func (c *Cluster) Status(ctx context.Context, n *Node) (*v1.GetStatusResponse, error) {
	return holdfastv1connect.NewClusterServiceClient(c.http, n.URL).GetStatus(ctx, &v1.GetStatusRequest{})
}

// maxLag is the number of unapplied entries at which a node no longer counts as caught up.
const maxLag = 64

// WaitHealthy waits until there is a leader and all nodes are reachable, caught-up voters.
func (c *Cluster) WaitHealthy(ctx context.Context) error {
	for {
		err := c.checkHealth(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(5 * pollInterval):
		}
	}
}

func (c *Cluster) checkHealth(ctx context.Context) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	status, err := c.Status(ctx, leader)
	if err != nil {
		return err
	}
	voters := 0
	for _, m := range status.GetMembers() {
		lag := int64(status.GetStamp().GetIndex()) - int64(m.GetAppliedIndex())
		if m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER && m.GetReachable() && lag < maxLag {
			voters++
		}
	}
	if !status.GetHealthy() || voters < len(c.Nodes) {
		return fmt.Errorf("cluster is unhealthy: %d of %d nodes are caught-up voters", voters, len(c.Nodes))
	}
	return nil
}

// Leader returns the first reachable node that reports itself as the leader.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	for _, n := range c.Nodes {
		status, err := c.Status(ctx, n)
		if err != nil {
			if connect.CodeOf(err) == connect.CodeUnavailable {
				continue
			}
			return nil, err
		}
		for _, m := range status.GetMembers() {
			if m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEADER || m.GetNodeId() != status.GetNodeId() {
				continue
			}
			return n, nil
		}
	}
	return nil, errors.New("no leader")
}

// WaitLeader retries Leader until it succeeds or ctx is done.
func (c *Cluster) WaitLeader(ctx context.Context) (*Node, error) {
	for {
		n, err := c.Leader(ctx)
		if err == nil {
			return n, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(pollInterval):
		}
	}
}

// Transfer transfers leadership to another node.
func (c *Cluster) Transfer(ctx context.Context) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	_, err = holdfastv1connect.NewClusterServiceClient(c.http, leader.URL).
		TransferLeadership(ctx, &v1.TransferLeadershipRequest{})
	return err
}
