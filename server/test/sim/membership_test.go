package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// nodeFault describes what happens to one node during a membership change.
type nodeFault struct {
	connected bool // the node receives the change
	lost      bool // the node fails permanently right after the change
}

func (f nodeFault) survives() bool { return !f.lost }

func (f nodeFault) String() string {
	return map[bool]string{true: "connected", false: "partitioned"}[f.connected] + map[bool]string{true: "+lost"}[f.lost]
}

var nodeFaults = []nodeFault{{false, false}, {true, false}, {false, true}, {true, true}}

// faultCombinations returns every assignment of faults to interchangeable nodes, ignoring order.
func faultCombinations(nodes int, choices []nodeFault) (all [][]nodeFault) {
	if nodes == 0 {
		return [][]nodeFault{nil}
	}
	for i, first := range choices {
		for _, rest := range faultCombinations(nodes-1, choices[i:]) {
			all = append(all, append([]nodeFault{first}, rest...))
		}
	}
	return all
}

// membershipChange adds or removes a voter. Its target is the last host or, if targetsLeader is
// set, the first.
type membershipChange struct {
	name          string
	adds          bool // adds a voter instead of removing one
	targetsLeader bool
	twoSteps      bool // a preliminary step needs the target and a quorum of the old voters
	prepare, do   func(context.Context, *simulation, *host) error
}

var membershipChanges = []membershipChange{
	{name: "join", adds: true, twoSteps: true, do: join},
	{name: "promote learner", adds: true, prepare: addLearner, do: promote},
	{name: "demote follower", do: demote},
	{name: "remove follower", do: removeMember},
	{name: "remove leader", targetsLeader: true, twoSteps: true, do: removeMember},
}

func addLearner(ctx context.Context, sim *simulation, h *host) error {
	return sim.onLeader(func(n *raftnode.Node) error { return n.AddLearner(ctx, h.id(), h.addr) })
}

func promote(ctx context.Context, sim *simulation, h *host) error {
	time.Sleep(50 * time.Millisecond) // let the learner catch up
	return sim.onLeader(func(n *raftnode.Node) error { return n.Promote(ctx, h.id()) })
}

func demote(ctx context.Context, sim *simulation, h *host) error {
	return sim.onLeader(func(n *raftnode.Node) error { return n.Demote(ctx, h.id()) })
}

func join(ctx context.Context, sim *simulation, h *host) error {
	if err := addLearner(ctx, sim, h); err != nil {
		return err
	}
	return promote(ctx, sim, h)
}

func removeMember(ctx context.Context, sim *simulation, h *host) error {
	remove := func(n *raftnode.Node) error { return n.Remove(ctx, h.id()) }
	if err := sim.onLeader(remove); !errors.Is(err, raftnode.ErrNotLeader) {
		return err
	}
	time.Sleep(50 * time.Millisecond) // wait for the new leader
	return sim.onLeader(remove)
}

// HF-10.3: the leader loses power during a partially replicated membership change. For every
// combination of partitioned and lost nodes, a surviving quorum of the new voters must elect a
// leader. If the change did not commit, a quorum of the old voters must survive too.
func TestElectionDuringMembershipChange(t *testing.T) {
	for _, c := range membershipChanges {
		for nodes := 2; nodes <= 5; nodes++ {
			for _, scenario := range c.scenarios(nodes) {
				t.Run(fmt.Sprint(c.name, scenario), func(t *testing.T) {
					t.Parallel()
					c.runInterrupted(t, scenario)
				})
			}
		}
	}
}

// scenarios returns the fault assignments that leave a quorum. The first element of each is the
// leader's.
func (c membershipChange) scenarios(nodes int) (all [][]nodeFault) {
	connected, survives := func(f nodeFault) bool { return f.connected }, nodeFault.survives
	for _, leader := range []nodeFault{{connected: true}, {connected: true, lost: true}} {
		for _, others := range faultCombinations(nodes-2, nodeFaults) {
			for _, last := range nodeFaults {
				scenario := slices.Concat([]nodeFault{leader}, others, []nodeFault{last})
				before, after := c.voters(scenario)
				committed := majority(after, connected) && (!c.twoSteps || majority(before, connected) && (c.targetsLeader || last.connected))
				if majority(after, survives) && (committed || majority(before, survives)) {
					all = append(all, scenario)
				}
			}
		}
	}
	return all
}

// voters returns the faults of the voters before and after the change.
func (c membershipChange) voters(scenario []nodeFault) (before, after []nodeFault) {
	switch {
	case c.adds:
		return scenario[:len(scenario)-1], scenario
	case c.targetsLeader:
		return scenario, scenario[1:]
	}
	return scenario, scenario[:len(scenario)-1]
}

func majority(voters []nodeFault, predicate func(nodeFault) bool) bool {
	return 2*len(slices.DeleteFunc(slices.Clone(voters), predicate)) < len(voters)
}

// runInterrupted starts the change, applies each node's fault and checks that the cluster recovers.
func (c membershipChange) runInterrupted(t *testing.T, scenario []nodeFault) {
	before, _ := c.voters(scenario)
	withClusterOfSize(t, len(before), nil, func(t *testing.T, sim *simulation) {
		target := c.setUp(t, sim)
		hosts := sim.allHosts()
		var partitioned []*host
		for i, h := range hosts {
			if !scenario[i].connected {
				partitioned = append(partitioned, h)
			}
		}
		heal := sim.net.cutLinks(linksBetween(hosts, partitioned, true))
		_, _ = hosts[0].process().submit(openSession("make partitioned nodes lag"), 20*time.Millisecond) // need not commit
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_ = c.do(ctx, sim, target) // may fail partway
		<-ctx.Done()
		var reconnect []func()
		for i, h := range hosts {
			if i == 0 || scenario[i].lost {
				reconnect = append(reconnect, sim.powerOff(h))
			}
		}
		for _, link := range linksBetween(hosts, partitioned, false) {
			sim.net.resetConns(link[0], link[1]) // drop delayed messages
		}
		heal()
		if !scenario[0].lost {
			reconnect[0]()
			var startErr *datadir.StartError
			if err := hosts[0].start(false); err != nil && (!errors.As(err, &startErr) || startErr.Failure != datadir.Removed) {
				t.Fatal(err)
			}
		}
		if !sim.waitFor(10*time.Second, sim.canCommit) {
			t.Error("no leader was elected")
		}
	})
}

// setUp prepares the cluster for the change and returns its target.
func (c membershipChange) setUp(t *testing.T, sim *simulation) *host {
	if c.adds {
		if err := sim.newHost().start(false); err != nil {
			t.Fatal(err)
		}
	}
	target := sim.allHosts()[len(sim.allHosts())-1]
	if c.targetsLeader {
		target = sim.allHosts()[0]
	}
	target.allowExit()
	sim.waitFor(recoveryTimeout, sim.canCommit)
	if c.prepare != nil {
		if err := c.prepare(t.Context(), sim, target); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(100 * time.Millisecond) // let the setup replicate to all nodes
	return target
}
