package devcluster

import (
	"errors"
	"os"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// removed reports whether a stopped node's directory is marked as removed from the cluster.
func (n *Node) removed() bool {
	if !hasData(n.Dir) {
		return false
	}
	dir, err := datadir.Open(n.Dir)
	if err == nil {
		_ = dir.Close()
	}
	startErr, ok := errors.AsType[*datadir.StartError](err)
	return ok && startErr.Failure == datadir.Removed
}

// resetRemoved deletes the data of removed nodes, which can never start again, so that they join
// as new members. It reports whether there were any. No node may be running.
func (c *Cluster) resetRemoved() (found bool, err error) {
	for _, n := range c.Nodes {
		if len(c.Nodes) > 1 && n.removed() {
			if err := os.RemoveAll(n.Dir); err != nil {
				return false, err
			}
			c.joinOthers(n)
			found = true
		}
	}
	return found, nil
}

// joinOthers makes n join through any other node if it starts without data.
func (c *Cluster) joinOthers(n *Node) {
	var peers []string
	for _, other := range c.Nodes {
		if other != n {
			peers = append(peers, other.PeerAddr)
		}
	}
	if len(peers) > 0 {
		n.JoinAt(strings.Join(peers, ","))
	}
}
