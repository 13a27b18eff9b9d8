package sharding

import (
	"time"

	directoryv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/test/regions"
)

// combination returns the i-th combination. All three parts change from one to the next, and each combination
// occurs once per cycle, because the numbers of steps and roles are coprime.
func combination(i int) (step, string, fault) {
	pairs := len(steps) * len(roles)
	return steps[i%len(steps)], roles[i%len(roles)], faults[(i%pairs+i/pairs)%len(faults)]
}

// needsFollowers reports whether the fault of the i-th combination has no effect on a single node.
func needsFollowers(i int) bool {
	_, _, f := combination(i)
	return f.name == "pause-followers" || f.name == "isolate-leader"
}

// step is a call that the directory makes during a move.
type step struct {
	name     string
	atTarget bool // otherwise the source receives it
	matches  func(c *call, namespace string) bool
}

var steps = []step{
	{"preflight", true, inspects},
	{"drain", false, places(directoryv1.State_STATE_DRAINING)},
	{"revoke", false, places(directoryv1.State_STATE_REVOKING)},
	{"seal", false, places(directoryv1.State_STATE_SEALED)},
	{"export", false, inspects},
	{"activate", true, places(directoryv1.State_STATE_SERVING)},
	{"retire", false, places(directoryv1.State_STATE_AWAY)},
	{"abort", false, places(directoryv1.State_STATE_SERVING)},
}

func inspects(c *call, namespace string) bool { return c.inspect.GetNamespace() == namespace }

func places(state directoryv1.State) func(*call, string) bool {
	return func(c *call, namespace string) bool {
		p := c.apply.GetPlace().GetPlacement()
		return p.GetNamespace() == namespace && p.GetState() == state
	}
}

var roles = []string{"source", "target", "directory"}

// A fault is injected while a call is stopped. The call then continues, and repair lets the fault last
// for a while before ending it.
type fault struct {
	name   string
	inject func(r *chaosRun, victim *devcluster.Cluster) (repair func())
}

var faults = []fault{
	{"kill-leader", func(r *chaosRun, c *devcluster.Cluster) func() {
		leader := r.leader(c)
		leader.Kill()
		return func() { r.pause(time.Second); r.restart(leader) }
	}},
	{"partition", func(r *chaosRun, c *devcluster.Cluster) func() {
		r.net.partitioned.Store(c)
		return func() { r.pause(2 * maxTTL); r.net.partitioned.Store(nil) }
	}},
	{"restore", func(r *chaosRun, c *devcluster.Cluster) func() { return r.lose(c) }},
	{"pause-followers", func(r *chaosRun, c *devcluster.Cluster) func() {
		leader := r.leader(c) // loses its quorum, but still reaches clients and other clusters
		for _, n := range c.Nodes {
			if n != leader {
				n.Pause()
			}
		}
		return func() {
			r.pause(maxTTL)
			for _, n := range c.Nodes {
				n.Resume()
			}
		}
	}},
	{"isolate-leader", func(r *chaosRun, c *devcluster.Cluster) func() {
		leader := r.leader(c) // is replaced, but still reaches clients and other clusters
		r.net.eachLink(leader, (*regions.Link).Cut)
		return func() { r.awaitSuccessor(c, leader); r.net.eachLink(leader, (*regions.Link).Heal) }
	}},
	{"kill-all", func(r *chaosRun, c *devcluster.Cluster) func() {
		kill(c)
		return func() { r.pause(time.Second / 2); r.restart(c.Nodes...) }
	}},
	{"pause-leader", func(r *chaosRun, c *devcluster.Cluster) func() {
		leader := r.leader(c)
		leader.Pause()
		return func() { r.awaitSuccessor(c, leader); leader.Resume() }
	}},
	{"restore-two", func(r *chaosRun, c *devcluster.Cluster) func() { return r.lose(c, r.otherCluster(r.clusters, c)) }},
}

// lose kills clusters while they have holders. The repair restores each from one of its earlier backups.
func (r *chaosRun) lose(clusters ...*devcluster.Cluster) (repair func()) {
	for _, c := range clusters {
		for _, namespace := range chaosNamespaces {
			_ = r.load.holdSilently(r.Context(), c, namespace) // fails unless c serves the namespace
		}
		kill(c)
	}
	return func() {
		for _, c := range clusters {
			backups := r.backups[c]
			backup := backups[max(0, len(backups)-1-int(3*r.rng.ExpFloat64()))]
			r.Logf("restoring %s", backup)
			r.restore(c, backup)
			r.counts.add("restores of " + c.Name)
		}
	}
}
