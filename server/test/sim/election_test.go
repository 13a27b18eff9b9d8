package sim

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// HF-10.3: a quorum must elect a leader after a node is permanently lost during disrupted
// elections, transfers and membership changes. Temporary faults hide such bugs, because the
// returning node unblocks the election.
func TestElectionAfterPermanentNodeLoss(t *testing.T) {
	for seed := range seeds(t, 40) {
		rng := newRand(seed, 0)
		change, nodes := pick(rng, membershipChanges), 3+rng.intN(3)
		before, _ := change.voters(make([]nodeFault, nodes))
		withClusterOfSize(t, len(before), nil, func(t *testing.T, sim *simulation) {
			target := change.setUp(t, sim)
			steps := disrupt(sim, rng, func(ctx context.Context) { _ = change.do(ctx, sim, target) })
			hosts := sim.allHosts()
			lost, _ := sim.latestLeader()
			if lost == nil {
				lost = pick(rng, hosts)
			}
			scenario := make([]nodeFault, nodes)
			scenario[slices.Index(hosts, lost)].lost = true
			if before, after := change.voters(scenario); majority(before, nodeFault.survives) && majority(after, nodeFault.survives) {
				sim.powerOff(lost)
			}
			sim.net.block(nil)
			defer sim.background.Wait()
			if !sim.waitFor(20*time.Second, sim.canCommit) {
				t.Fatalf("seed %d, %s, %d nodes: no leader without %s after %v", seed, change.name, nodes, lost.name, steps)
			}
		})
	}
}

func isVote(message []byte) bool { return bytes.Contains(message, []byte("LastLogTerm")) }

// disrupt starts one to three random operations while blocking random message types, and returns
// their names. Most steps end just after an election. Messages still blocked at that point are
// dropped.
func disrupt(sim *simulation, rng *lockedRand, change func(context.Context)) (steps []string) {
	hosts := sim.allHosts()
	for range 1 + rng.intN(3) {
		op, to := pick(rng, []string{"write", "change", "transfer"}), pick(rng, hosts)
		sim.net.block(randomFilter(hosts, rng))
		ctx, cancel := context.WithCancel(context.Background())
		sim.background.Go(map[string]func(){
			"write": func() { sim.canCommit() }, "change": func() { change(ctx) }, "transfer": func() { sim.transfer(to) },
		}[op])
		if rng.percent(70) {
			term := sim.latestTerm()
			sim.waitFor(3*time.Second, func() bool { return sim.latestTerm() > term })
		}
		time.Sleep(rng.between(10*time.Millisecond, 100*time.Millisecond))
		cancel()
		for _, link := range linksBetween(hosts, hosts, false) {
			sim.net.resetConns(link[0], link[1])
		}
		steps = append(steps, op)
	}
	return steps
}

// randomFilter returns a filter that blocks random incoming and outgoing message types per host.
func randomFilter(hosts []*host, rng *lockedRand) func(from, to string, message []byte) bool {
	kinds := []func([]byte) bool{isAppend, isAppendOrHeartbeat, isVote}
	out, in := map[string]func([]byte) bool{}, map[string]func([]byte) bool{}
	for _, h := range hosts {
		for _, filters := range []map[string]func([]byte) bool{out, in} {
			filters[h.name] = func([]byte) bool { return false }
			if rng.percent(35) {
				filters[h.name] = pick(rng, kinds)
			}
		}
	}
	return func(from, to string, message []byte) bool { return out[from](message) || in[to](message) }
}

// latestLeader returns the host that is leader in the highest term, or nil if there is none.
func (sim *simulation) latestLeader() (leader *host, term uint64) {
	for _, h := range sim.allHosts() {
		if p := h.process(); p != nil && p.node.State() == raftnode.Leader && p.node.Term() > term {
			leader, term = h, p.node.Term()
		}
	}
	return leader, term
}

func (sim *simulation) latestTerm() uint64 {
	_, term := sim.latestLeader()
	return term
}
