package sharding

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	directoryv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

const shortRunMoves = 4

var (
	movesFlag = flag.Int("moves", shortRunMoves, "number of moves that TestChaosMoves must complete, each with a fault")
	nodesFlag = flag.Int("nodes", 3, "nodes per cluster; 1 needs less CPU, but has no failover")
	seedFlag  = flag.Uint64("seed", 0, "seed of the fault schedule (default: random)")
)

var chaosNamespaces = []string{"red", "blue"}

// maxFruitlessAttempts bounds the consecutive moves that are aborted or undone, or never reach their step.
const maxFruitlessAttempts = 10

type chaosRun struct {
	*testbed
	net     *network
	load    *workload
	rng     *rand.Rand
	counts  counters
	covered *counters                        // by combination; shared by all groups
	homes   map[string]*devcluster.Cluster   // by namespace
	backups map[*devcluster.Cluster][]string // oldest first
}

// attempt is a move and the fault that hits it.
type attempt struct {
	namespace      string
	source, target *devcluster.Cluster
	step           step
	role           string
	fault          fault
}

// HF-31.5, HF-31.7, HF-31.8, HF-31.9
func TestChaosMoves(t *testing.T) {
	t.Parallel()
	seed := cmp.Or(*seedFlag, rand.Uint64())
	t.Log("seed", seed)
	combinations, covered := len(steps)*len(roles)*len(faults), &counters{}
	t.Cleanup(func() {
		t.Logf("injected %d of %d combinations of step, role and fault", len(covered.values), combinations)
	})
	groups := 1
	if *movesFlag > shortRunMoves { // most of the time goes to TTLs and elections
		groups = 2
	}
	for i := range groups {
		t.Run(fmt.Sprint("group", i+1), func(t *testing.T) {
			t.Parallel()
			r := &chaosRun{rng: rand.New(rand.NewPCG(seed, uint64(i))), backups: map[*devcluster.Cluster][]string{}, covered: covered}
			r.run(t, (*movesFlag+i)/groups, int(seed%uint64(combinations))+i*combinations/groups)
		})
	}
}

// run completes a number of moves in a new group of clusters, starting with the combination next.
func (r *chaosRun) run(t *testing.T, moves, next int) {
	r.testbed, r.net = startProxied(t, 3, *nodesFlag)
	for _, c := range r.clusters {
		r.backups[c] = []string{r.backup(c)}
	}
	r.load = startWorkload(r.testbed, r.net, chaosNamespaces...)
	r.load.running.Go(func() { r.net.replayChanges(r.load.pace) })

	completed := 0
	defer func() {
		r.load.stop()
		found := r.load.violations()
		t.Logf("%d moves completed in %v; %d grants, %d double grants, %d falling tokens\n%v%v%v",
			completed, r.load.now().Round(time.Second), len(r.load.holds),
			len(found[doubleGrant]), len(found[fallingToken]), &r.counts, &r.net.counts, &r.load.counts)
		for kind, pairs := range found {
			t.Errorf("%s:\n%v\n%v", kind, pairs[0][0], pairs[0][1])
		}
	}()
	r.settle()
	for fruitless := 0; completed < moves && len(r.load.violations()) == 0; fruitless++ {
		if fruitless > maxFruitlessAttempts {
			t.Fatalf("none of the last %d moves was completed with a fault", maxFruitlessAttempts)
		}
		for *nodesFlag == 1 && needsFollowers(next) {
			next++
		}
		a := r.plan(next)
		if !r.move(a) {
			r.counts.add("moves without a fault")
			continue
		}
		next++
		r.covered.add(a.step.name + " " + a.role + " " + a.fault.name)
		if r.homes[a.namespace] == a.target {
			completed, fruitless = completed+1, 0
			r.counts.add(fmt.Sprintf("moves completed from %s to %s", a.source.Name, a.target.Name))
		} else {
			r.counts.add("moves aborted, or undone by a restore")
		}
	}
}

// plan chooses a move for the i-th combination. The recipient of the step is a member cluster, because
// the directory's calls to itself do not pass through a proxy.
func (r *chaosRun) plan(i int) attempt {
	var a attempt
	a.step, a.role, a.fault = combination(i)
	directory, members := r.clusters[0], r.clusters[1:]
	for _, j := range r.rng.Perm(len(chaosNamespaces)) {
		a.namespace = chaosNamespaces[j]
		if (r.homes[a.namespace] == directory) == a.step.atTarget {
			break
		}
	}
	targets := r.clusters
	if a.step.atTarget {
		targets = members
	} else if r.homes[a.namespace] == directory {
		r.homes[a.namespace] = r.otherCluster(members, nil)
		r.cli(directory, "namespace", "move", a.namespace, "--to", r.homes[a.namespace].Name)
		r.counts.add("moves without a fault")
	}
	a.source = r.homes[a.namespace]
	a.target = r.otherCluster(targets, a.source)
	return a
}

// move runs an attempt until the clusters have settled, and reports whether its fault was injected.
func (r *chaosRun) move(a attempt) (injected bool) {
	request := &v1.MoveNamespaceRequest{Namespace: a.namespace, Cluster: a.target.Name, Revoke: a.step.name == "revoke"}
	renewing, stopRenewing := context.WithCancel(r.Context())
	defer stopRenewing()
	if request.Revoke || a.step.name == "abort" {
		request.DrainTimeout = durationpb.New(200 * time.Millisecond)
		r.eventually(func(context.Context) error { return r.load.holdSilently(renewing, a.source, a.namespace) })
	}
	trap := a.newTrap(r.rng.IntN(2) == 0)
	r.net.trap.Store(trap)
	started := make(chan error, 1)
	go func() {
		started <- retry(r.Context(), func(ctx context.Context) error {
			_, err := namespaceService(r.clusters[0]).MoveNamespace(ctx, request)
			return err
		})
	}()
	select {
	case <-trap.hit:
	case <-time.After(callTimeout): // on a slow machine, the silent holder can expire before the deadline
	}
	stopRenewing()
	injected = r.net.trap.Swap(nil) == nil
	if injected {
		r.inject(a, trap)
	} else {
		r.Logf("the move of %s did not reach the step %s", a.namespace, a.step.name)
	}
	r.must(<-started)
	repaired := time.Now()
	r.settle()
	r.Logf("all clients were served %v after the repair", time.Since(repaired).Round(time.Millisecond))
	return injected
}

func (a attempt) newTrap(executed bool) *trap {
	recipient := a.source
	if a.step.atTarget {
		recipient = a.target
	}
	var sealed atomic.Bool // the preflight also exports
	return &trap{executed: executed, hit: make(chan struct{}), resume: make(chan struct{}), matches: func(c *call) bool {
		if places(directoryv1.State_STATE_SEALED)(c, a.namespace) {
			sealed.Store(true)
		}
		return c.to == recipient && a.step.matches(c, a.namespace) && (a.step.name != "export" || sealed.Load())
	}}
}

func (r *chaosRun) inject(a attempt, trap *trap) {
	victim := map[string]*devcluster.Cluster{"source": a.source, "target": a.target, "directory": r.clusters[0]}[a.role]
	when := "before"
	if trap.executed {
		when = "after"
	}
	r.Logf("%s (%v): %s from %s to %s: %s of the %s %s %s", time.Now().Format("15:04:05.000"), r.load.now().Round(time.Millisecond),
		a.namespace, a.source.Name, a.target.Name, a.fault.name, a.role, when, a.step.name)
	c := r.otherCluster(r.clusters, nil)
	r.backups[c] = append(r.backups[c], r.backup(c)) // a later restore returns to the middle of this move
	repair := a.fault.inject(r, victim)
	close(trap.resume)
	repair()
	r.counts.add(fmt.Sprintf("faults at %s (%s)", a.step.name, when))
	r.counts.add(fmt.Sprintf("faults of the %s: %s", a.role, a.fault.name))
}

// settle requires that all nodes run, all moves end, and every client that can reach a home is served again.
func (r *chaosRun) settle() {
	for _, c := range r.clusters {
		for _, n := range c.Nodes {
			r.must(n.WaitReady(r.ctx()))
		}
		r.leader(c)
	}
	since := r.load.now()
	r.eventually(func(ctx context.Context) error {
		if err := r.readHomes(ctx); err != nil {
			since = r.load.now()
			return err
		}
		var errs []error
		for namespace, home := range r.homes {
			errs = append(errs, r.load.servedSince(since, rawName(home), namespace))
			for _, c := range r.clusters {
				errs = append(errs, r.load.servedSince(since, sdkName(c), namespace))
			}
		}
		return errors.Join(errs...)
	})
}

// readHomes updates r.homes. It fails while a cluster is not ready or a namespace is moving.
func (r *chaosRun) readHomes(ctx context.Context) error {
	directory, err := namespaceService(r.clusters[0]).GetDirectory(ctx, &v1.GetDirectoryRequest{})
	if !directory.GetReconciled() || slices.ContainsFunc(directory.GetClusters(), func(c *v1.DirectoryCluster) bool { return !c.GetReady() }) {
		return errors.Join(err, fmt.Errorf("not all clusters are ready: %v", directory))
	}
	r.homes = map[string]*devcluster.Cluster{}
	for _, namespace := range chaosNamespaces {
		r.homes[namespace] = r.clusters[0]
	}
	for _, e := range directory.GetNamespaces() {
		if m := e.GetMove(); m != nil && m.GetPhase() != v1.MovePhase_MOVE_PHASE_COMPLETED && m.GetPhase() != v1.MovePhase_MOVE_PHASE_ABORTED {
			return fmt.Errorf("the move has not ended: %v", e)
		}
		r.homes[e.GetNamespace()] = r.clusters[slices.IndexFunc(r.clusters, func(c *devcluster.Cluster) bool { return c.Name == e.GetCluster() })]
	}
	return nil
}

func (r *chaosRun) otherCluster(among devcluster.Group, not *devcluster.Cluster) *devcluster.Cluster {
	for {
		if c := among[r.rng.IntN(len(among))]; c != not {
			return c
		}
	}
}

// pause sleeps for between a tenth of limit and limit.
func (r *chaosRun) pause(limit time.Duration) {
	time.Sleep(time.Duration((0.1 + 0.9*r.rng.Float64()) * float64(limit)))
}

// awaitSuccessor waits until another node has replaced a leader and has had some time to continue the move.
func (r *chaosRun) awaitSuccessor(c *devcluster.Cluster, old *devcluster.Node) {
	r.eventually(func(ctx context.Context) error {
		if len(c.Nodes) == 1 {
			return nil
		}
		url := anyURL(c)
		if url != old.ClientURL {
			res, err := holdfastv1connect.NewClusterServiceClient(rpcclient.New(c.AdminClient(), url)).AwaitLeader(ctx, &v1.AwaitLeaderRequest{})
			if err != nil || !slices.Contains([]string{"", old.ClientURL}, res.GetCluster().GetLeader()) {
				return err
			}
		}
		return fmt.Errorf("%s has not been replaced", old.Name)
	})
	r.pause(time.Second)
}

// The control shows that the workload and the checker notice two clusters that serve one namespace. It
// gets there by misusing force-reconcile (HF-31.11), without which the same restore is harmless.
func TestChaosControlIsCaught(t *testing.T) {
	t.Parallel()
	b, net := startProxied(t, 2, 1)
	directory, member := b.clusters[0], b.clusters[1]
	b.cli(directory, "namespace", "create", "red", "--cluster", "c2")
	load := startWorkload(b, net, "red")
	backup := b.backup(member)
	b.cli(directory, "namespace", "move", "red", "--to", "c1")
	net.partitioned.Store(member)
	b.restore(member, backup)
	b.eventually(func(ctx context.Context) error {
		status, err := holdfastv1connect.NewClusterServiceClient(rpcclient.New(member.AdminClient(), anyURL(member))).GetStatus(ctx, &v1.GetStatusRequest{})
		if status.GetGraceRemaining().AsDuration() > 0 {
			return errors.New("the grace period has not ended")
		}
		return err
	})
	b.awaitRefusal(member, "red", v1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE)
	if found := load.violations(); len(found) > 0 {
		t.Fatalf("violations before the override: %v", found)
	}

	b.cli(member, "namespace", "force-reconcile", "c2", "--yes")
	b.eventually(func(context.Context) error {
		found := load.violations()
		summary := fmt.Sprintf("%d double grants and %d falling tokens", len(found[doubleGrant]), len(found[fallingToken]))
		if len(found) < 2 {
			return fmt.Errorf("found %s, want some of each", summary)
		}
		t.Log("the control was caught with", summary)
		return nil
	})
}
