package devcluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const (
	clusterPortStep = 10 // distance between the first client ports of consecutive clusters
	maxClusters     = portStep / clusterPortStep
)

// GroupConfig describes clusters that share a directory of namespaces.
type GroupConfig struct {
	// Config describes the first cluster. The others are like it, but use the subdirectories c2, c3, ...
	// of Dir and, unless ClientPort is 0, ports that are higher by 10, 20, ...
	Config
	// Clusters is from 1 to 10. A single cluster is not sharded.
	Clusters int
	// Adjust changes the configuration of a cluster, counting from 0. It may be nil.
	Adjust func(cluster int, config *Config)
	// Endpoint returns the URL at which other clusters and redirected clients reach a node, such as that
	// of a proxy. If it is nil, they use the node's ClientURL.
	Endpoint func(c *Cluster, n *Node) string
}

// Group is a list of clusters named c1, c2, ..., which share their credentials. The first is the directory.
type Group []*Cluster

// NewGroup validates config and returns clusters that are not started yet. Existing data is reused, and
// may be that of fewer clusters.
func NewGroup(config GroupConfig) (Group, error) {
	if config.Clusters < 1 || config.Clusters > maxClusters {
		return nil, fmt.Errorf("invalid cluster count %d: must be from 1 to %d", config.Clusters, maxClusters)
	}
	for i := maxClusters - 1; i >= config.Clusters; i-- {
		if existingNodes(filepath.Join(config.Dir, clusterName(i))) > 0 {
			return nil, fmt.Errorf("%s contains %d clusters, which requires --clusters %[2]d", config.Dir, i+1)
		}
	}
	var g Group
	for i := range config.Clusters {
		own := config.Config
		if i > 0 {
			own.Dir, own.credentials = filepath.Join(config.Dir, clusterName(i)), g[0].Credentials
		}
		if own.ClientPort != 0 {
			own.ClientPort += clusterPortStep * i
		}
		if config.Adjust != nil {
			config.Adjust(i, &own)
		}
		c, err := New(own)
		if err != nil {
			return nil, err
		}
		c.Name = clusterName(i)
		g = append(g, c)
	}
	if len(g) > 1 {
		g.addShardingArgs(config.Endpoint)
	}
	return g, nil
}

func clusterName(i int) string { return "c" + strconv.Itoa(i+1) }

func (g Group) addShardingArgs(endpoint func(*Cluster, *Node) string) {
	var all, directory []string
	for _, c := range g {
		for _, n := range c.Nodes {
			n.Name = c.Name + "/" + n.Name
			url := n.ClientURL
			if endpoint != nil {
				url = endpoint(c, n)
			}
			all = append(all, c.Name+"="+url)
			if c == g[0] {
				directory = append(directory, url)
			}
		}
	}
	for _, c := range g {
		role := "--sharding-directory=" + strings.Join(directory, ",")
		if c == g[0] {
			role = "--sharding-clusters=" + strings.Join(all, ",")
		}
		for _, n := range c.Nodes {
			n.args = append(n.args, "--sharding-name", c.Name, role)
			if c.Credentials != nil {
				n.args = append(n.args, "--sharding-ca-file", c.Credentials.CAFile, "--sharding-token-file", c.Credentials.AdminTokenFile)
			}
		}
	}
}

// Nodes returns the nodes of all clusters.
func (g Group) Nodes() (nodes []*Node) {
	for _, c := range g {
		nodes = append(nodes, c.Nodes...)
	}
	return nodes
}

// Start starts all clusters and calls WaitReady. If that fails, it kills all nodes.
func (g Group) Start(ctx context.Context) error {
	err := errors.Join(parallel.Map(g, func(c *Cluster) error { return c.Start(ctx) })...)
	if err == nil {
		err = g.WaitReady(ctx)
	}
	if err != nil {
		g.Kill()
	}
	return err
}

// WaitReady waits until the directory reports that every cluster is reconciled.
func (g Group) WaitReady(ctx context.Context) error {
	if len(g) == 1 {
		return nil
	}
	client := holdfastv1connect.NewNamespaceServiceClient(rpcclient.New(g[0].AdminClient(), g[0].Nodes[0].ClientURL))
	notReady := func(c *holdfastv1.DirectoryCluster) bool { return !c.GetReady() }
	for {
		directory, err := client.GetDirectory(ctx, &holdfastv1.GetDirectoryRequest{})
		if clusters := directory.GetClusters(); len(clusters) == len(g) && !slices.ContainsFunc(clusters, notReady) {
			return nil
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("not all clusters are ready (%w); the directory reports: %v", errors.Join(ctx.Err(), err), directory)
		}
	}
}

// Supervise calls Cluster.Supervise for all clusters, and returns when it has ended for each of them.
func (g Group) Supervise(ctx context.Context, logf func(format string, args ...any)) error {
	return errors.Join(parallel.Map(g, func(c *Cluster) error { return c.Supervise(ctx, logf) })...)
}

// Stop shuts down all nodes gracefully, and kills any that are still running when ctx is done.
func (g Group) Stop(ctx context.Context) { (&Cluster{Nodes: g.Nodes()}).Stop(ctx) }

// Kill kills all nodes.
func (g Group) Kill() {
	for _, n := range g.Nodes() {
		n.Kill()
	}
}
