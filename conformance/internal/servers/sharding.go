package servers

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// Names of the two clusters after Shard.
const (
	MainCluster  = "main"
	OtherCluster = "other"
)

// Shard makes a new cluster the directory of a second one, which has one node and the same CA and
// administrator. It restarts the nodes, because each cluster's settings contain the other's ports.
func (c *Cluster) Shard(ctx context.Context) (err error) {
	if c.other, err = start(ctx, c.Nodes[0].argv[0], 1, c.Security, nil); err != nil {
		return err
	}
	c.sharded = true
	clusters, directory := OtherCluster+"="+c.other.Nodes[0].URL, []string{}
	for _, n := range c.Nodes {
		clusters, directory = clusters+","+MainCluster+"="+n.URL, append(directory, n.URL)
	}
	err = errors.Join(c.restartSharded(MainCluster, "--sharding-clusters", clusters),
		c.other.restartSharded(OtherCluster, "--sharding-directory", strings.Join(directory, ",")))
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errors.New("timed out waiting for the directory"))
	defer cancel()
	for ; err == nil; err = c.sleep(ctx) {
		resp, _ := c.Namespaces().GetDirectory(ctx, &v1.GetDirectoryRequest{}) // fails until there is a leader
		if all := resp.GetClusters(); len(all) == 2 && all[0].GetReady() && all[1].GetReady() {
			return c.waitReady(ctx)
		}
	}
	return err
}

func (c *Cluster) restartSharded(name, flag, value string) error {
	for _, n := range c.Nodes {
		n.Kill()
		n.argv = append(n.argv, "--sharding-name", name, flag, value)
		if c.Security != nil {
			secrets := n.argv[slices.Index(n.argv, "--tls-dir")+1]
			n.argv = append(n.argv, "--sharding-token-file", filepath.Join(secrets, "admin.token"),
				"--sharding-ca-file", filepath.Join(secrets, "ca.crt"))
		}
		if err := n.Restart(); err != nil {
			return err
		}
	}
	return nil
}

// Namespaces returns the administrator's NamespaceService client.
func (c *Cluster) Namespaces() holdfastv1connect.NamespaceServiceClient {
	return holdfastv1connect.NewNamespaceServiceClient(c.Nodes[0].RPC())
}

// AllNodes returns the nodes that may serve a namespace, including that of the cluster added by Shard.
func (c *Cluster) AllNodes() []*Node {
	if !c.sharded {
		return c.Nodes
	}
	return slices.Concat(c.Nodes, c.other.Nodes)
}
