package servers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// Old returns a node that is down until Recover starts it with the state from before the recovery.
// It stands for an old cluster that is still alive.
func (c *Cluster) Old() (*Node, error) {
	c.otherMu.Lock()
	defer c.otherMu.Unlock()
	if c.old == nil {
		old := &Cluster{dir: filepath.Join(c.dir, "old")}
		port, err := old.reservePorts(3)
		if err != nil {
			return nil, err
		}
		old.Nodes = []*Node{{Name: "old", URL: "http://" + address(port), Client: http.DefaultClient,
			argv: []string{c.Nodes[0].argv[0], "server", "--dir", old.dir, "--client-port", strconv.Itoa(port)}}}
		c.old = old
	}
	return c.old.Nodes[0], nil
}

// Recover kills the only node of the cluster, forces a recovery from its data directory, and waits
// until it serves the new epoch.
func (c *Cluster) Recover(ctx context.Context, n *Node, grace time.Duration) error {
	if len(c.Nodes) != 1 {
		return errors.New("recover requires nodes: 1")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errors.New("timed out waiting for the recovery"))
	defer cancel()
	// A new node is healthy shortly before it has committed its cluster ID, without which there is nothing to recover.
	for status, _ := n.Status(ctx); status.GetCluster().GetClusterId() == ""; status, _ = n.Status(ctx) {
		if err := c.sleep(ctx); err != nil {
			return err
		}
	}
	n.Kill()
	dir := n.dir()
	if c.old != nil {
		if err := c.old.startCopy(ctx, dir); err != nil {
			return err
		}
	}
	cmd := exec.CommandContext(ctx, n.argv[0], "cluster", "recover", "--dir", dir, "--grace", grace.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("cluster recover: %w: %s", err, out)
	}
	if err := n.Restart(); err != nil {
		return err
	}
	return c.waitReady(ctx)
}

// startCopy starts the cluster's only node from a copy of dir, and waits until it has recorded its new
// address. If it found the recovered node at its former address, it would stop (HF-23.6).
func (c *Cluster) startCopy(ctx context.Context, dir string) error {
	n := c.Nodes[0]
	if err := os.CopyFS(c.dir, os.DirFS(dir)); err != nil {
		return err
	}
	if err := n.Restart(); err != nil {
		return err
	}
	peerAddress := c.reservations[1].LocalAddr().String()
	for {
		if status, _ := n.Status(ctx); status.GetHealthy() && status.GetMembers()[0].GetPeerAddress() == peerAddress {
			return nil
		}
		if err := c.sleep(ctx); err != nil {
			return err
		}
	}
}
