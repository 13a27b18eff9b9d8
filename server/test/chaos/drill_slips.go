package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// The drill also makes an operator's mistakes: it runs steps on the wrong node, twice, out of order, and while a
// supervisor restarts the nodes. Each must be refused, or else leave a history that passes the usual checks.

const hasQuorum = "the cluster still has a quorum"

// refused runs a command that must fail with the given text.
func (r *round) refused(want string, args ...string) error {
	if err := r.cli(nil, args...); err == nil || !strings.Contains(err.Error(), want) {
		return errors.Join(fmt.Errorf("holdfast %s was not refused with %q", strings.Join(args, " "), want), err)
	}
	r.refusals++
	return nil
}

// restoreBesideQuorum loses one disk, and tries to recover or restore before it replaces the node.
func restoreBesideQuorum(r *round) (func() error, error) {
	path := filepath.Join(r.testbed.dir, "nightly.hfb")
	if err := r.cli(nil, "backup", "save", path); err != nil {
		return nil, err
	}
	i := r.shuffledNodes()[0]
	n := r.node(i)
	config, err := r.configFlag(n)
	if err != nil {
		return nil, err
	}
	err = errors.Join(r.refused("in use by another process", "cluster", "recover", config, "--force"),
		r.refused("is not empty", "backup", "restore", path, config),
		r.refused("none of the responding endpoints is a standby", "standby", "promote", "--force"))
	old := r.memberID(n.PeerAddr)
	n.Kill()
	if err := errors.Join(err, r.work(), r.refused(hasQuorum, "cluster", "recover", config, "--force")); err != nil {
		return nil, err
	}
	replace, err := r.destroyNode(i, old)
	if err == nil {
		// Without --config, the command cannot ask the other nodes. The restored node can.
		err = errors.Join(r.refused(hasQuorum, "backup", "restore", path, config), r.cli(nil, "backup", "restore", path, "--dir", n.Dir, "--grace=0s"))
	}
	for restarts := 0; restarts < 2 && err == nil; restarts++ {
		err = r.startRefused(n, "would start a second cluster")
	}
	return replace, errors.Join(err, wipe(n.Dir))
}

// startRefused starts a node that must exit with the given text.
func (r *round) startRefused(n *devcluster.Node, want string) error {
	if err := errors.Join(os.Rename(n.LogFile, fmt.Sprint(n.LogFile, ".", r.refusals)), n.Start()); err != nil {
		return err
	}
	if !waitFor(recoveryTimeout, func() bool { return n.PID() == 0 }) || !strings.Contains(n.LogTail(), want) {
		return fmt.Errorf("%s did not exit with %q:\n%s", n.Name, want, n.LogTail())
	}
	r.refusals++
	return nil
}

// loseMajorityUnderSupervisor is like loseMajority, but all nodes are restarted before the operator arrives.
// The empty ones then try to join the survivor's old incarnation, and keep running during the recovery.
func loseMajorityUnderSupervisor(r *round) (func() error, error) {
	repair, err := loseMajority(r)
	if err != nil {
		return nil, err
	}
	hasCluster := func(n *devcluster.Node) bool {
		_, in, _ := datadir.Identify(n.Dir)
		return in.ClusterID != ""
	}
	first := slices.IndexFunc(r.cluster.Nodes, hasCluster)
	survivor, emptied := r.node(first), r.node((first+1)%drillNodes)
	for _, n := range r.cluster.Nodes {
		n.JoinAt(survivor.PeerAddr)
		err = errors.Join(err, n.Start())
	}
	for _, n := range r.cluster.Nodes {
		if err == nil && !waitFor(recoveryTimeout, func() bool { _, err := r.status(n); return err == nil && hasCluster(n) }) {
			err = fmt.Errorf("%s did not find the survivor:\n%s", n.Name, n.LogTail())
		}
	}
	err = errors.Join(err, r.refused("in use by another process", "cluster", "recover", "--dir", survivor.Dir))
	emptied.Kill()
	err = errors.Join(err, r.refused("has no cluster state", "cluster", "recover", "--dir", emptied.Dir, "--force"), emptied.Start())
	survivor.Kill()
	return repair, err
}

// repeatStep runs a restore or recovery again on its node, which has started.
func (r *round) repeatStep(args []string) error {
	if args[0] == "backup" {
		return r.refused("is not empty", args...)
	}
	return r.refused("in use by another process", args...)
}

// loseRegionCarelessly is like loseRegion, but promotes too early and twice. When the region returns, it tries to
// recover one of its nodes.
func loseRegionCarelessly(r *round) (func() error, error) {
	if err := r.refused("the primary is still running", "standby", "promote"); err != nil {
		return nil, err
	}
	old := r.node(0)
	config, err := r.configFlag(old)
	if err != nil {
		return nil, err
	}
	repair, err := loseRegion(r)
	return func() error {
		if err := repair(); err != nil {
			return err
		}
		var status struct{ Cluster struct{ Epoch uint32 } }
		if err := r.cli(&status, "standby", "promote", "--force"); err != nil || status.Cluster.Epoch != r.epoch().number {
			return errors.Join(fmt.Errorf("a second promotion reported epoch %d, want %d", status.Cluster.Epoch, r.epoch().number), err)
		}
		r.regions.Link.Heal()
		return r.refused(hasQuorum, "cluster", "recover", config, "--force")
	}, err
}
