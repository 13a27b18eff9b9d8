package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Nodes that have all lost their data look like a new installation. A cluster that they bootstrapped
// would grant held locks at once, and lack the policy. They therefore look for what the old cluster has
// left: members that are not in --join, such as standbys, and backups (HF-10.9).

// bootstrapGuard notes whether a cluster dials this node during discovery. It never forgets one, because a
// member that has stopped dialing may have been promoted or cut off.
type bootstrapGuard struct {
	contactedBy <-chan string
	listenUntil time.Time
	cluster     string // received from contactedBy
}

// objection returns the reason why this node must not take part in a bootstrap now, or nil.
func (g *bootstrapGuard) objection() error {
	select {
	case g.cluster = <-g.contactedBy:
	default:
	}
	if g.cluster != "" {
		return fmt.Errorf("cluster %s expects a member at this address; add one of its members to --join, or promote its standbys; "+
			"to create a new cluster, stop all old nodes and restart this one", g.cluster)
	}
	if time.Now().Before(g.listenUntil) {
		return errors.New("listening for members of an existing cluster")
	}
	return nil
}

// hintOf returns the advice that comes with an error of DiscoveryConfig.CheckStoreUnused.
func hintOf(err error) string {
	var hinted interface{ Hint() string }
	if errors.As(err, &hinted) {
		return hinted.Hint()
	}
	return ""
}

// CheckSafeToBootstrap fails if an existing cluster has a member at this node's address. A second
// cluster at that address would grant locks that are already held in the first.
//
// The existing cluster's ID is persisted, so that the check keeps failing after the old member is
// removed and the cluster stops dialing it.
func CheckSafeToBootstrap(ctx context.Context, config DiscoveryConfig) error {
	dir := config.Dir
	if dir.ClusterID() == "" && config.BootstrapWait > 0 {
		select {
		case cluster := <-config.Port.ContactedBy():
			if err := dir.Join(cluster); err != nil {
				return err
			}
		case <-time.After(config.BootstrapWait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if dir.ClusterID() == "" {
		if err := config.CheckStoreUnused(ctx); err != nil {
			return cmp.Or[error](context.Cause(ctx), &SafetyError{"cannot bootstrap: " + err.Error(), hintOf(err)})
		}
	}
	if !dir.JoinPending() {
		return nil
	}
	return &SafetyError{
		fmt.Sprintf("cannot bootstrap: cluster %s expects a member at %s", dir.ClusterID(), config.Port.Addr()),
		"if this node has lost its data, start it with --join instead of --bootstrap, and remove the old member; " +
			"to create a new cluster, stop all old nodes and empty the data directory",
	}
}
