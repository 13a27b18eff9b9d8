package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// isSettling reports whether a cluster has been declared lost, but still has its namespaces.
func isSettling(c *dirv1.Cluster) bool { return c.GetLoss() != nil && !c.GetLoss().GetSettled() }

// isForgotten reports whether a cluster was declared lost to this incarnation of the directory. A
// declaration in a backup does not count, because the cluster may have returned since.
func (s state) isForgotten(name string) bool {
	loss := s.dir.GetClusters()[name].GetLoss()
	return loss != nil && loss.GetEpoch() == s.self.GetEpoch()
}

// forgetCluster records that a cluster is lost (HF-31.10). settleLosses does the rest.
func (n *Node) forgetCluster(ctx context.Context, req *v1.ForgetClusterRequest) (*v1.ForgetClusterResponse, error) {
	s, name := n.load(), req.GetCluster()
	if err := n.checkCoordinator(s); err != nil {
		return nil, err
	}
	if err := n.checkLost(ctx, s, name); err != nil {
		return nil, err
	}
	resp := &v1.ForgetClusterResponse{}
	return resp, n.update(ctx, func(d *dirv1.Directory) error {
		record := cmp.Or(d.GetClusters()[name], &dirv1.Cluster{})
		if !same(d.GetSurveyedBy(), s.dir.GetSurveyedBy()) || !same(record.GetPinned(), s.dir.GetClusters()[name].GetPinned()) {
			return errConflict
		}
		record.Loss = &dirv1.Loss{Epoch: s.self.GetEpoch(), Version: d.GetVersion(), Grace: req.GetGrace()}
		d.Clusters[name] = record
		resp.Namespaces = slices.DeleteFunc(sortedKeys(d.GetEntries()), func(namespace string) bool { return entryOf(d, namespace).GetHome() != name })
		return nil
	})
}

// checkLost rejects a declaration that is evidently wrong.
func (n *Node) checkLost(ctx context.Context, s state, name string) error {
	record := s.dir.GetClusters()[name]
	switch {
	case name == s.Name && (s.surveyed() || s.Reconciled):
		return invalidf("cluster", "%s is the directory cluster, and is in service", name)
	case record == nil && (s.surveyed() || !n.isRemembered(ctx, s, name)):
		return invalidf("cluster", "%s is not one of %s", name, strings.Join(sortedKeys(s.dir.GetClusters()), ", "))
	case record == nil || name == s.Name:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout) // within the CLI's default timeout
	defer cancel()
	report, err := n.inspectCluster(ctx, s, &dirv1.InspectRequest{Name: name})
	if err == nil && (report.GetReconciled() || report.GetCluster().GetClusterId() == record.GetPinned().GetClusterId()) {
		return invalidf("cluster", "%s is running; stop it first", name)
	}
	return nil
}

// isRemembered reports whether a member's copy of the directory lists a cluster that this directory does not know.
func (n *Node) isRemembered(ctx context.Context, s state, name string) bool {
	for _, report := range n.inspectResponsive(ctx, s) {
		if report.GetCopy().GetClusters()[name] != nil {
			return true
		}
	}
	return false
}

// inspectResponsive returns the reports of the members that respond, within the CLI's default timeout.
func (n *Node) inspectResponsive(ctx context.Context, s state) reports {
	all := reports{}
	for _, name := range sortedKeys(s.dir.GetClusters()) {
		ctx, cancel := context.WithTimeout(ctx, 2*callTimeout/time.Duration(len(s.dir.GetClusters())))
		if report, err := n.inspectCluster(ctx, s, &dirv1.InspectRequest{Name: name}); err == nil && name != s.Name {
			all[name] = report
		}
		cancel()
	}
	return all
}

// recheckLoss cancels a declaration if the cluster responds during the grace period. It was only cut off,
// and still serves its namespaces (HF-31.10).
func (r *round) recheckLoss(ctx context.Context, seen *dirv1.Cluster) error {
	report, err := r.node.inspectCluster(ctx, r.state, &dirv1.InspectRequest{Name: r.name})
	if err != nil || report.GetCluster().GetClusterId() != seen.GetPinned().GetClusterId() {
		return errors.New("it has been declared lost, and its grace period is running")
	}
	return r.node.decide(ctx, "sharding.cancel_loss", r.name, func(d *dirv1.Directory) error {
		if !proto.Equal(d.GetClusters()[r.name], seen) {
			return errConflict
		}
		d.Clusters[r.name].Loss = nil
		return nil
	})
}

// settleLosses reassigns the namespaces of lost clusters whose grace period has passed. The period is
// measured on this node's monotonic clock, so a failover can only lengthen it.
func (n *Node) settleLosses(ctx context.Context, s state) error {
	for _, name := range sortedKeys(s.dir.GetClusters()) {
		loss := s.dir.GetClusters()[name].GetLoss()
		if !s.isForgotten(name) || loss.GetSettled() {
			continue
		}
		// Like a recovery, this takes the epoch from the clock and waits until that second is over (HF-23.4).
		since, now := n.firstSeen(loss), n.Now()
		if now.Sub(since) < max(loss.GetGrace().AsDuration(), time.Second) {
			continue
		}
		if err := n.CheckClock(); err != nil {
			return fmt.Errorf("cannot choose the tokens that follow those of cluster %s, because %w", name, err)
		}
		epoch, err := recovery.EpochAt(now.Add(-now.Sub(since))) // The date of since may have been wrong.
		if err != nil {
			return err
		}
		err = n.decide(ctx, "sharding.take_over", name, func(d *dirv1.Directory) error {
			if !proto.Equal(d.GetClusters()[name].GetLoss(), loss) {
				return errConflict
			}
			takeOver(d, name, epoch)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) firstSeen(loss *dirv1.Loss) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, ok := n.lossSeen[loss.GetVersion()]; !ok {
		n.lossSeen[loss.GetVersion()] = n.Now()
	}
	return n.lossSeen[loss.GetVersion()]
}

// takeOver gives the directory cluster what a lost cluster had. All tokens and generations of the lost
// cluster are below those of epoch.
func takeOver(d *dirv1.Directory, lost string, epoch uint32) {
	if lockcmd.IsV0Token(d.GetTokenFloor()) {
		d.TokenFloor = max(d.GetTokenFloor(), lockcmd.FirstV0Token(epoch))
	}
	d.Clusters[lost].Pinned, d.Clusters[lost].Loss.Settled = nil, true
	d.TokenFloor = max(d.GetTokenFloor(), uint64(lockcmd.FirstToken(epoch)))
	if lost == d.GetName() {
		d.Replaces, d.BaseGeneration = true, max(d.GetBaseGeneration(), uint64(epoch)<<generationShift)
		return
	}
	for _, entry := range d.GetEntries() {
		switch move := entry.GetMove(); {
		case entry.GetHome() == lost:
			entry.Home, entry.Generation, entry.Move, entry.Expiry = d.GetName(), entry.GetGeneration()+1, nil, nil
		case isUndecided(move) && move.GetTarget() == lost:
			abort(entry, dirv1.AbortCause_ABORT_CAUSE_TARGET_LOST)
		}
	}
}

// forceReconcile trusts the cluster's own records (HF-31.11).
func (n *Node) forceReconcile(ctx context.Context, req *v1.ForceReconcileRequest) error {
	s := n.load()
	if s.Name == "" {
		return errNotSharded
	}
	if req.GetCluster() != s.Name {
		return invalidf("cluster", "the request reached cluster %s, not %s", s.Name, req.GetCluster())
	}
	if err := n.checkSettings(s); err != nil || s.Reconciled && !n.isUnconfirmed(s.Sharding) { // The backup may be that of another cluster.
		return err
	}
	if p := n.findDeparted(ctx, s); p != nil {
		return invalidf("cluster", "namespace %s has moved from %s to %s, so both would grant its locks; wait for the reconciliation, which 'holdfast namespace list' explains",
			p.GetNamespace(), s.Name, p.GetHome())
	}
	if err := n.submit(ctx, &lockcmd.Reconcile{Guard: s.guard(), TokenFloor: s.dir.GetTokenFloor()}); err != nil {
		return err
	}
	n.Confirmation.Confirm()
	return nil
}

// findDeparted returns a namespace that this cluster would serve although another one that responds knows
// better, or nil.
func (n *Node) findDeparted(ctx context.Context, s state) (departed *dirv1.Placement) {
	if !s.IsDirectory {
		ctx, cancel := context.WithTimeout(ctx, 2*callTimeout) // within the CLI's default timeout
		defer cancel()
		if taken := n.findTakenOver(ctx, s); len(taken) > 0 {
			return taken[0]
		}
		return nil
	}
	all := n.inspectResponsive(ctx, s)
	n.Local.View(func(t locktable.Table) {
		for _, name := range sortedKeys(all) {
			for _, p := range all[name].GetPlacements() {
				if own := t.Placement(p.GetNamespace()); own.State < lockcmd.Sealed && p.GetGeneration() > own.Generation {
					if p.GetState() < sealed {
						departed = &dirv1.Placement{Namespace: p.GetNamespace(), Home: name}
					} else if p.GetHome() != s.Name {
						departed = p
					}
				}
			}
		}
	})
	return departed
}
