package directory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
)

const (
	// idleInterval is the time between polls of a cluster that has nothing to do.
	idleInterval = time.Second
	// busyInterval applies during a drain, and to the checks that need no other cluster.
	busyInterval = 100 * time.Millisecond
	// retryInterval applies after an error.
	retryInterval = 500 * time.Millisecond
)

// Run coordinates the clusters whenever this node leads the directory cluster, until ctx is done. Each
// cluster has its own goroutine, so an unreachable one delays only the moves that involve it.
func (n *Node) Run(ctx context.Context) {
	if n.Name == "" {
		return
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	if len(n.Directory) > 0 {
		workers.Go(func() { n.repeat(ctx, func() time.Duration { return n.checkMembership(ctx) }) })
	}
	started := map[string]bool{}
	n.repeat(ctx, func() time.Duration {
		err := n.supervise(ctx)
		if s := n.load(); s.surveyed() && n.checkSettings(s) == nil {
			for name := range s.dir.GetClusters() {
				if !started[name] {
					started[name] = true
					workers.Go(func() { n.repeat(ctx, func() time.Duration { return n.poll(ctx, name) }) })
				}
			}
		}
		if err != nil {
			return retryInterval
		}
		return busyInterval
	})
}

// repeat calls step while this node is the leader. It waits for the time that step returns, or until the
// directory changes.
func (n *Node) repeat(ctx context.Context, step func() time.Duration) {
	for ctx.Err() == nil {
		leader, wait := n.Local.IsLeader(), busyInterval
		n.mu.Lock()
		changed := n.changed
		if !leader {
			clear(n.polls)
		}
		n.mu.Unlock()
		if leader {
			wait = step()
		}
		select {
		case <-time.After(wait):
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// supervise does the work that is not specific to one cluster.
func (n *Node) supervise(ctx context.Context) (err error) {
	defer func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if err != nil && errorText(err) != n.problem && ctx.Err() == nil {
			n.Logger.Warn("cannot coordinate sharding yet", "reason", err)
		}
		n.problem = errorText(err)
	}()
	if err := n.enable(ctx); err != nil {
		return err
	}
	s := n.load()
	if err := cmp.Or(n.confirmDirectory(ctx, s), n.checkSettings(s)); err != nil {
		return err
	}
	if !s.IsDirectory {
		return cmp.Or(n.lapseMoves(ctx, s), n.sweepExports(ctx, s))
	}
	if err := n.migrateV0(ctx); err != nil {
		return err
	}
	if err := cmp.Or(n.recordClusters(ctx, s), n.settleLosses(ctx, s)); err != nil {
		return err
	}
	s = n.load()
	if !s.surveyed() {
		return n.survey(ctx, s)
	}
	return cmp.Or(n.abortExpiredMoves(ctx, s), n.sweepExports(ctx, s))
}

// recordClusters copies the configured endpoints to the directory. A cluster that has ever joined stays
// until it is forgotten, because it may have namespaces (HF-31.1).
func (n *Node) recordClusters(ctx context.Context, s state) error {
	obsolete := func(name string, c *dirv1.Cluster) bool {
		return n.Clusters[name] == nil && c.GetPinned() == nil && (c.GetLoss() == nil || c.GetLoss().GetSettled() && s.surveyed())
	}
	differs := false
	for name, endpoints := range n.Clusters {
		differs = differs || !slices.Equal(endpoints, s.dir.GetClusters()[name].GetEndpoints())
	}
	for name, c := range s.dir.GetClusters() {
		differs = differs || obsolete(name, c)
	}
	if !differs {
		return nil
	}
	return n.update(ctx, func(d *dirv1.Directory) error {
		d.Name = n.Name
		for name, endpoints := range n.Clusters {
			d.Clusters[name] = cmp.Or(d.Clusters[name], &dirv1.Cluster{})
			d.Clusters[name].Endpoints = endpoints
		}
		maps.DeleteFunc(d.Clusters, obsolete)
		return nil
	})
}

// decide is like update for a decision of the coordinator, which is logged and audited.
func (n *Node) decide(ctx context.Context, action, target string, edit func(*dirv1.Directory) error, others ...recordEdit) error {
	err := n.Local.Audit(ctx, "", action, target, func() error { return n.update(ctx, edit, others...) })
	if err == nil {
		n.Logger.Info("changed the directory", "action", action, "target", target)
	}
	return err
}
