package sim

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// simulation is a cluster with its network and clients, running on virtual time.
type simulation struct {
	seed        uint64
	dir         string
	rng         *lockedRand // shared source for draws whose order depends on scheduling
	net         *network
	recorder    *recorder
	config      raftnode.Config // template for all nodes
	clusterID   string
	minPipeline int // queued commands that trigger a second in-flight entry; 0 for default
	stopClients chan struct{}

	maxEntryCommands int          // see plan
	crowdClients     atomic.Int64 // started so far
	refusals         atomic.Int64 // of all clients

	background sync.WaitGroup // background requests that must finish before the run ends
	replacing  atomic.Bool    // ensures that only one node is replaced or kept down at a time

	mu           sync.Mutex
	hosts        []*host
	hostsCreated int // includes removed hosts
}

// plan holds the parameters of a simulation run.
type plan struct {
	nodes       int
	clients     int
	simpleLocks bool          // clients run simpleWorker
	duration    time.Duration // virtual time during which faults are injected
	faults      []fault
	config      func(*raftnode.Config)

	maxEntryCommands int               // 0 for default
	script           func(*simulation) // if set, runs under load before the faults
}

// result holds the history and statistics of a run.
type result struct {
	summary  check.Summary
	faults   map[string]int
	leaders  int // number of terms that had a leader
	refusals int // attempts that admission control refused
	restores int // snapshots installed or restored
	elapsed  time.Duration
	history  check.History
}

// simulate executes a plan in a new synctest bubble and fails the test on a violation.
func simulate(t *testing.T, seed uint64, p plan) (r result) {
	t.Helper()
	dir, remove := fastDir(t)
	defer remove()
	var failure string
	synctest.Test(t, func(*testing.T) {
		sim := newSimulation(seed, dir)
		r, failure = sim.run(p)
	})
	if failure != "" {
		t.Fatalf("seed %d (%d nodes, %d clients): %s", seed, p.nodes, p.clients, failure)
	}
	return r
}

// fastDir creates a temporary directory, in /dev/shm if possible. Durability is simulated, so real
// fsyncs would only slow the test down.
func fastDir(t *testing.T) (dir string, remove func()) {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "sim")
	if err != nil {
		dir = t.TempDir()
	}
	return dir, func() { _ = os.RemoveAll(dir) }
}

func newSimulation(seed uint64, dir string) *simulation {
	rng := newRand(seed, 1)
	return &simulation{
		seed: seed, dir: dir, rng: rng, net: newNetwork(rng), recorder: newRecorder(), stopClients: make(chan struct{}),
	}
}

// run starts the cluster, injects faults under load, waits for recovery and verifies the history.
func (sim *simulation) run(p plan) (r result, failure string) {
	defer sim.close()
	sim.config.SnapshotBytes, sim.maxEntryCommands = 64<<10, p.maxEntryCommands
	if sim.rng.percent(50) {
		sim.minPipeline = 1 // reach two in-flight entries even with few clients
	}
	sim.config.Trailing = uint64(sim.rng.between(8, 200))
	if p.config != nil {
		p.config(&sim.config)
	}
	if err := sim.startCluster(p.nodes); err != nil {
		return r, err.Error()
	}
	var clients, others sync.WaitGroup
	for i := range p.clients {
		c := newClient(sim, i)
		c.simpleLocks = p.simpleLocks
		clients.Go(c.run)
	}
	done := make(chan struct{})
	others.Go(func() { sim.compareHashes(done) })
	if p.script != nil {
		p.script(sim)
	}
	injectors := sim.injectFaults(p.faults, p.duration)
	injectors.Wait()
	sim.recorder.logSchedule("all faults ended")
	sim.restartAll()
	sim.sleep(2 * time.Second)
	close(sim.stopClients)
	clients.Wait()
	sim.background.Wait()
	sim.checkRecovery()
	close(done)
	others.Wait()
	return sim.verify()
}

// sleep waits for d. It returns false early if a violation is recorded.
func (sim *simulation) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-sim.recorder.failed:
		return false
	}
}

func (sim *simulation) allHosts() []*host {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	return append([]*host(nil), sim.hosts...)
}

func (sim *simulation) newHost() *host {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.hostsCreated++
	h := newHost(sim, sim.hostsCreated)
	sim.hosts = append(sim.hosts, h)
	return h
}

// hostAt returns the host at addr, or a placeholder that refuses connections if there is none.
func (sim *simulation) hostAt(addr string) *host {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	for _, h := range sim.hosts {
		if h.addr == addr {
			return h
		}
	}
	return &host{sim: sim, net: sim.net, name: addr}
}

// leader returns a host that considers itself leader, or nil. It may already have been deposed.
func (sim *simulation) leader() *host {
	for _, h := range sim.allHosts() {
		if h.isLeader() {
			return h
		}
	}
	return nil
}

// waitFor polls ok every 10ms and reports whether it became true within d.
func (sim *simulation) waitFor(d time.Duration, ok func() bool) bool {
	for deadline := time.Now().Add(d); !ok(); {
		if time.Now().After(deadline) || !sim.sleep(10*time.Millisecond) {
			return false
		}
	}
	return true
}

const recoveryTimeout = 30 * time.Second

// startCluster bootstraps the first node and joins the others to it.
func (sim *simulation) startCluster(nodes int) error {
	first := sim.newHost()
	if err := first.start(true); err != nil {
		return err
	}
	sim.clusterID = first.process().node.ClusterID()
	for range nodes - 1 {
		h := sim.newHost()
		if err := h.start(false); err != nil {
			return err
		}
		if !sim.addVoter(h, recoveryTimeout) {
			return fmt.Errorf("%s failed to join", h.name)
		}
	}
	return nil
}

// addVoter adds h as a learner and promotes it, retrying until the timeout.
func (sim *simulation) addVoter(h *host, timeout time.Duration) bool {
	return sim.waitFor(timeout, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return addLearner(ctx, sim, h) == nil && sim.onLeader(func(n *raftnode.Node) error { return n.Promote(ctx, h.id()) }) == nil
	})
}

// onLeader calls do with the leader's node. It returns ErrNotLeader if there is no leader.
func (sim *simulation) onLeader(do func(*raftnode.Node) error) error {
	if leader := sim.leader(); leader != nil {
		if p := leader.process(); p != nil {
			return do(p.node)
		}
	}
	return raftnode.ErrNotLeader
}

// powerOff kills and isolates h, and drops its in-flight messages. The returned function reconnects
// the host but does not restart it.
func (sim *simulation) powerOff(h *host) (reconnect func()) {
	reconnect = sim.net.isolate(h.name)
	h.kill()
	h.awaitExit()
	for _, other := range sim.allHosts() {
		sim.net.resetConns(h.name, other.name)
	}
	return reconnect
}

// compareHashes compares the nodes' state hashes every 2s until done is closed.
func (sim *simulation) compareHashes(done chan struct{}) {
	tick := time.NewTicker(2 * time.Second)
	defer tick.Stop()
	for {
		for _, h := range sim.allHosts() {
			if p := h.process(); p != nil {
				sim.recorder.compareHashes(h.name, p.node.StateHashes())
			}
		}
		select {
		case <-tick.C:
		case <-done:
			return
		}
	}
}

func (sim *simulation) restartAll() { sim.restart(sim.allHosts()...) }

// restart starts the given hosts unless they are running or disabled.
func (sim *simulation) restart(hosts ...*host) {
	for _, h := range hosts {
		if err := h.start(false); err != nil {
			sim.recorder.fail("restart %s: %v", h.name, err)
		}
	}
}

// checkRecovery checks that the cluster can commit, that abandoned sessions expire in bounded time
// (HF-2.7), and that the replicas converge.
func (sim *simulation) checkRecovery() {
	if !sim.waitFor(recoveryTimeout, sim.canCommit) {
		sim.recorder.fail("cluster is still unavailable %v after the last fault", recoveryTimeout)
	}
	timeout := maxTTL + maxWait + 5*time.Second
	if !sim.waitFor(timeout, sim.noSessions) {
		sim.recorder.fail("sessions remain %v after the last client stopped: %s", timeout, sim.describeHosts())
	}
	if !sim.waitFor(recoveryTimeout, sim.converged) {
		sim.recorder.fail("nodes did not converge within %v of the last fault", recoveryTimeout)
	}
}

func (sim *simulation) canCommit() bool {
	leader := sim.leader()
	if leader == nil {
		return false
	}
	p := leader.process()
	if p == nil {
		return false
	}
	_, err := p.submit(nil, time.Second)
	return err == nil
}

func (sim *simulation) noSessions() bool {
	for _, h := range sim.allHosts() {
		if p := h.process(); p != nil {
			sessions := 0
			p.node.View(func(t locktable.Table) { sessions = t.Status().Sessions })
			if sessions > 0 {
				return false
			}
		}
	}
	return true
}

// describeHosts formats the status of each host for a failure message.
func (sim *simulation) describeHosts() (text string) {
	for _, h := range sim.allHosts() {
		p := h.process()
		if p == nil {
			text += h.name + " is down; "
			continue
		}
		p.node.View(func(t locktable.Table) {
			deadline, _ := t.NextDeadline()
			text += fmt.Sprintf("%s leader %v, index %d, T %d, %d sessions, next deadline %d; ", h.name, h.isLeader(), t.Index(),
				t.Time(), t.Status().Sessions, deadline)
		})
	}
	return text
}

func (sim *simulation) converged() bool {
	var first *raftnode.Checkpoint
	for _, h := range sim.allHosts() {
		p := h.process()
		if p == nil {
			return false
		}
		now := p.node.StateHash()
		if first == nil {
			first = &now
		}
		if now.Index == first.Index && now.Hash != first.Hash {
			sim.recorder.fail("state hash mismatch on %s at index %d", h.name, now.Index)
		}
		if now != *first {
			return false
		}
	}
	return true
}

// verify checks the history against the reference model. The string describes any violation.
func (sim *simulation) verify() (result, string) {
	if failure := sim.recorder.failureReport(); failure != "" {
		return result{}, failure
	}
	r := result{history: sim.recorder.fullHistory(), faults: sim.recorder.faults, elapsed: sim.recorder.now(),
		leaders: len(sim.recorder.leaderByTerm), restores: sim.recorder.restores, refusals: int(sim.refusals.Load())}
	var err error
	if r.summary, err = check.Verify(r.history); err != nil {
		sim.recorder.fail("%v", err)
	}
	return r, sim.recorder.failureReport()
}

// close stops all goroutines so that the synctest bubble can exit.
func (sim *simulation) close() {
	select {
	case <-sim.stopClients:
	default:
		close(sim.stopClients)
	}
	for _, h := range sim.allHosts() {
		h.kill()
	}
	sim.net.close()
	for _, h := range sim.allHosts() {
		h.awaitExit()
		for _, file := range h.logs {
			_ = file.Close()
		}
	}
}
