package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// fault describes one type of injected failure. Its inject function picks a target and returns an
// undo function and a description for the schedule. A nil undo means that the fault was skipped.
type fault struct {
	name   string
	inject func(sim *simulation, rng *lockedRand) (undo func(), detail string)
}

// injectFaults starts two goroutines that independently inject faults for the given duration.
func (sim *simulation) injectFaults(faults []fault, duration time.Duration) *sync.WaitGroup {
	var injectors sync.WaitGroup
	if len(faults) == 0 {
		sim.sleep(duration)
		return &injectors
	}
	deadline := time.Now().Add(duration)
	for i := range 2 {
		injectors.Go(func() {
			rng := newRand(sim.seed, uint64(10+i))
			for time.Now().Before(deadline) && sim.sleep(rng.between(50*time.Millisecond, 2*time.Second)) {
				sim.injectFault(pick(rng, faults), rng)
			}
		})
	}
	return &injectors
}

// injectFault starts a fault and reverts it after 50ms to 3s.
func (sim *simulation) injectFault(f fault, rng *lockedRand) {
	undo, detail := f.inject(sim, rng)
	if undo == nil {
		return
	}
	sim.recorder.countFault(f.name)
	sim.recorder.logSchedule(f.name + " " + detail)
	sim.sleep(rng.between(50*time.Millisecond, 3*time.Second))
	undo()
	sim.recorder.logSchedule("end of " + f.name + " " + detail)
}

// victim picks the leader half of the time, and otherwise a random host.
func victim(sim *simulation, rng *lockedRand) *host {
	if leader := sim.leader(); leader != nil && rng.percent(50) {
		return leader
	}
	return pick(rng, sim.allHosts())
}

// linksBetween returns the links from one group of hosts to another, and optionally the reverse
// links.
func linksBetween(from, to []*host, bidirectional bool) (list [][2]string) {
	for _, a := range from {
		for _, b := range to {
			if a == b {
				continue
			}
			list = append(list, [2]string{a.name, b.name})
			if bidirectional {
				list = append(list, [2]string{b.name, a.name})
			}
		}
	}
	return list
}

// shuffled returns the hosts in random order, with the first one picked by victim.
func shuffled(sim *simulation, rng *lockedRand) []*host {
	first := victim(sim, rng)
	list := []*host{first}
	rest := sim.allHosts()
	for len(rest) > 0 {
		i := rng.intN(len(rest))
		if rest[i] != first {
			list = append(list, rest[i])
		}
		rest = append(rest[:i], rest[i+1:]...)
	}
	return list
}

func names(hosts []*host) string {
	var list []string
	for _, h := range hosts {
		list = append(list, h.name)
	}
	return strings.Join(list, " ")
}

// allFaults lists every fault. Changing its order changes the schedule for a given seed.
var allFaults = []fault{
	{"partition", partition}, {"partition-one-way", partitionOneWay}, {"partition-ring", partitionRing}, {"partition-bridge", partitionBridge},
	{"network-slow", slowNetwork}, {"network-lossy", lossyNetwork}, {"network-resets", connectionResets},
	{"pause", pause}, {"pause-all", pauseAll},
	{"kill", kill}, {"kill-all", killAll}, {"power-loss", powerLoss}, {"power-loss-all", powerLossAll},
	{"disk-slow", diskSlow}, {"disk-stall", diskStall}, {"disk-full", diskFull}, {"disk-error", diskError},
	{"bit-flip", bitFlip}, {"replace-node", replaceNode}, {"node-outage", nodeOutage},
	{"follower-lag", followerLag}, {"transfer-storm", transferStorm},
	{"clock-fast", clockFast}, {"clock-slow", clockSlow}, {"clock-stop", clockStop}, {"clock-jump", clockJump},
	{"overload", overloadBurst},
}

// leaderChangeFaults are the faults most likely to cause a leader change.
var leaderChangeFaults = []fault{
	{"transfer-storm", transferStorm}, {"transfer-storm", transferStorm}, {"kill", kill}, {"power-loss", powerLoss},
	{"partition", partition}, {"partition-one-way", partitionOneWay}, {"pause", pause}, {"disk-full", diskFull},
}

func partition(sim *simulation, rng *lockedRand) (func(), string) {
	all := shuffled(sim, rng)
	k := 1 + rng.intN(len(all)/2)
	return sim.net.cutLinks(linksBetween(all[:k], all[k:], true)), fmt.Sprintf("%s | %s", names(all[:k]), names(all[k:]))
}

func partitionOneWay(sim *simulation, rng *lockedRand) (func(), string) {
	all := shuffled(sim, rng)
	k := 1 + rng.intN(len(all)/2)
	from, to := all[:k], all[k:]
	if rng.percent(50) {
		from, to = to, from
	}
	return sim.net.cutLinks(linksBetween(from, to, false)), fmt.Sprintf("%s -> %s", names(from), names(to))
}

// partitionRing connects each host only to its two neighbors, so that each sees a different
// majority. With three hosts it cuts one link.
func partitionRing(sim *simulation, rng *lockedRand) (func(), string) {
	all := shuffled(sim, rng)
	var cut [][2]string
	for i := range all {
		for j := range i {
			if i-j > 1 && i-j < len(all)-1 || len(all) == 3 && j == 0 && i == 2 {
				cut = append(cut, linksBetween(all[i:i+1], all[j:j+1], true)...)
			}
		}
	}
	return sim.net.cutLinks(cut), names(all)
}

// partitionBridge splits the cluster into two halves and one host that can reach both.
func partitionBridge(sim *simulation, rng *lockedRand) (func(), string) {
	all := shuffled(sim, rng)
	if len(all) < 3 {
		return nil, ""
	}
	half := 1 + (len(all)-1)/2
	left, right := all[1:half], all[half:]
	return sim.net.cutLinks(linksBetween(left, right, true)), fmt.Sprintf("%s | %s | %s", names(left), all[0].name, names(right))
}

func slowNetwork(sim *simulation, rng *lockedRand) (func(), string) {
	latency := rng.between(5*time.Millisecond, 200*time.Millisecond)
	return sim.net.impair(impairment{latency: latency}), fmt.Sprint(latency)
}

func lossyNetwork(sim *simulation, rng *lockedRand) (func(), string) {
	lossPercent := 5 + rng.intN(40)
	return sim.net.impair(impairment{latency: time.Millisecond, lossPercent: lossPercent}), fmt.Sprint(lossPercent, "%")
}

func connectionResets(sim *simulation, rng *lockedRand) (func(), string) {
	return sim.net.impair(impairment{latency: time.Millisecond, resetsPerMille: 1 + rng.intN(100)}), ""
}

// pauseHost approximates SIGSTOP by freezing a host's network, disk and clock.
func (sim *simulation) pauseHost(h *host) (resume func()) {
	network, disk := sim.net.isolate(h.name), h.disk.stallWrites()
	h.clock.setRate(0)
	return func() {
		h.clock.setRate(1)
		disk()
		network()
	}
}

func pause(sim *simulation, rng *lockedRand) (func(), string) {
	h := victim(sim, rng)
	disallowExit, resume := h.allowExit(), sim.pauseHost(h) // a node exits after a 5s disk stall
	return func() { resume(); sim.restart(h); disallowExit() }, h.name
}

func pauseAll(sim *simulation, _ *lockedRand) (func(), string) {
	var resume []func()
	for _, h := range sim.allHosts() {
		disallowExit, resumed := h.allowExit(), sim.pauseHost(h)
		resume = append(resume, func() { resumed(); sim.restart(h); disallowExit() })
	}
	return func() {
		for _, f := range resume {
			f()
		}
	}, ""
}

func kill(sim *simulation, rng *lockedRand) (func(), string) {
	h := victim(sim, rng)
	h.kill()
	return func() { sim.restart(h) }, h.name
}

func killAll(sim *simulation, _ *lockedRand) (func(), string) {
	all := sim.allHosts()
	for _, h := range all {
		h.kill()
	}
	return func() { sim.restart(all...) }, ""
}

// powerLoss kills a process and isolates its host, so that peers do not see its connections close.
func powerLoss(sim *simulation, rng *lockedRand) (func(), string) {
	h := victim(sim, rng)
	reconnect := sim.net.isolate(h.name)
	h.kill()
	return func() { reconnect(); sim.restart(h) }, h.name
}

func powerLossAll(sim *simulation, _ *lockedRand) (func(), string) {
	all := sim.allHosts()
	var reconnect []func()
	for _, h := range all {
		reconnect = append(reconnect, sim.net.isolate(h.name))
		h.kill()
	}
	return func() {
		for _, f := range reconnect {
			f()
		}
		sim.restart(all...)
	}, ""
}

func diskSlow(sim *simulation, rng *lockedRand) (func(), string) {
	h, latency := victim(sim, rng), rng.between(5*time.Millisecond, 300*time.Millisecond)
	h.disk.setLatency(latency)
	return func() { h.disk.setLatency(time.Millisecond) }, fmt.Sprint(h.name, " ", latency)
}

func diskStall(sim *simulation, rng *lockedRand) (func(), string) {
	h := victim(sim, rng)
	disallowExit, resume := h.allowExit(), h.disk.stallWrites()
	return func() { resume(); sim.restart(h); disallowExit() }, h.name
}

func diskFull(sim *simulation, rng *lockedRand) (func(), string) {
	h := victim(sim, rng)
	if h.disabled.Load() {
		return nil, ""
	}
	disallowExit := h.allowExit()
	h.disk.takeFailures()
	h.disk.setWriteHook(func(string) error { return errDiskFull })
	return func() {
		sim.checkFailStop(h)
		h.disk.setWriteHook(nil)
		sim.restart(h)
		disallowExit()
	}, h.name
}

// checkFailStop reports whether a write failed on h. If so, the node must exit within 1s (HF-10.4).
func (sim *simulation) checkFailStop(h *host) bool {
	if h.disk.takeFailures() == 0 {
		return false
	}
	if !sim.waitFor(time.Second, func() bool { return h.process() == nil }) {
		sim.recorder.fail("%s kept running after a failed write", h.name)
	}
	return true
}

// mustNotStart checks that h refuses to start and reports its data directory as corrupt.
func (sim *simulation) mustNotStart(h *host, cause string) {
	h.kill()
	h.disabled.Store(false)
	err := h.start(false)
	h.disabled.Store(true)
	var start *datadir.StartError
	if !errors.As(err, &start) || start.Failure != datadir.Corrupt {
		sim.recorder.fail("%s did not report corruption at startup after %s: %v", h.name, cause, err)
	}
}

// diskError fails writes with an I/O error. The node must exit and refuse to restart, and is then
// replaced.
func diskError(sim *simulation, rng *lockedRand) (func(), string) {
	if !sim.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(sim, rng)
	h.allowExit()
	h.disabled.Store(true)
	only := pick(rng, []string{"append", "set", "delete", ""})
	h.disk.takeFailures()
	h.disk.setWriteHook(func(op string) error {
		if only == "" || op == only {
			return errIO
		}
		return nil
	})
	return func() {
		broken := sim.checkFailStop(h)
		h.disk.setWriteHook(nil)
		if broken {
			sim.mustNotStart(h, "an I/O error")
		}
		sim.replace(h)
		sim.replacing.Store(false)
	}, h.name + " " + only
}

// bitFlip kills a node and corrupts its log. The node must refuse to restart, and is then replaced.
func bitFlip(sim *simulation, rng *lockedRand) (func(), string) {
	if !sim.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(sim, rng)
	h.allowExit()
	h.disabled.Store(true)
	h.kill()
	h.awaitExit()
	detail, flipped := h.disk.flipBit()
	return func() {
		if flipped {
			sim.mustNotStart(h, "a flipped bit")
		}
		sim.replace(h)
		sim.replacing.Store(false)
	}, h.name + " " + detail
}

// replaceNode adds a new member and then removes a healthy one while it is still running.
func replaceNode(sim *simulation, rng *lockedRand) (func(), string) {
	if !sim.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(sim, rng)
	return func() {
		sim.add()
		h.allowExit()
		h.disabled.Store(true)
		sim.remove(h)
		sim.replacing.Store(false)
	}, h.name
}

// nodeOutage keeps a node down until the others have committed an entry without it, despite any
// concurrent fault.
func nodeOutage(sim *simulation, rng *lockedRand) (func(), string) {
	if !sim.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(sim, rng)
	h.disabled.Store(true)
	h.starting <- struct{}{} // exclude a concurrent restart by another fault
	reconnect := sim.powerOff(h)
	<-h.starting
	return func() {
		sim.sleep(5 * time.Second)
		if !sim.waitFor(time.Minute, sim.canCommit) {
			sim.recorder.fail("cluster is unavailable without %s: %s", h.name, sim.describeHosts())
		}
		reconnect()
		h.disabled.Store(false)
		sim.restart(h)
		sim.replacing.Store(false)
	}, h.name
}

// followerLag partitions a node for over 8s, so that it is likely to need a snapshot to catch up.
func followerLag(sim *simulation, rng *lockedRand) (func(), string) {
	all := shuffled(sim, rng)
	last := all[len(all)-1:]
	heal := sim.net.cutLinks(linksBetween(last, all[:len(all)-1], true))
	return func() {
		sim.sleep(8 * time.Second)
		heal()
	}, names(last)
}

func transferStorm(sim *simulation, rng *lockedRand) (func(), string) {
	stop := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			sim.transfer(pick(rng, sim.allHosts()))
			select {
			case <-time.After(200 * time.Millisecond):
			case <-stop:
				return
			}
		}
	}()
	return func() { close(stop); <-stopped }, ""
}

func clockFast(sim *simulation, rng *lockedRand) (func(), string) {
	return sim.skewClock(victim(sim, rng), 1.009)
}
func clockSlow(sim *simulation, rng *lockedRand) (func(), string) {
	return sim.skewClock(victim(sim, rng), 0.5)
}
func clockStop(sim *simulation, rng *lockedRand) (func(), string) {
	return sim.skewClock(victim(sim, rng), 0)
}

func (sim *simulation) skewClock(h *host, rate float64) (func(), string) {
	h.clock.setRate(rate)
	return func() { h.clock.setRate(1) }, h.name
}

func clockJump(sim *simulation, rng *lockedRand) (func(), string) {
	h, delta := victim(sim, rng), pick(rng, []time.Duration{time.Second, time.Minute, time.Hour})
	h.clock.jump(delta)
	sim.recorder.recordClockJump()
	return func() {}, fmt.Sprint(h.name, " ", delta)
}

// transfer requests a leadership transfer to the given host.
func (sim *simulation) transfer(to *host) {
	leader := sim.leader()
	if leader == nil || leader == to {
		return
	}
	if p := leader.process(); p != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = p.node.TransferLeadership(ctx, to.id()) // failures are expected under faults
	}
}

// replace kills and removes a node, and then adds a new one.
func (sim *simulation) replace(h *host) {
	h.kill()
	h.awaitExit()
	sim.remove(h)
	sim.add()
}

// remove removes h from the cluster and from the simulation.
func (sim *simulation) remove(h *host) {
	removed := sim.waitFor(time.Minute, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		err := removeMember(ctx, sim, h)
		return err == nil || errors.Is(err, raftnode.ErrNotMember)
	})
	if !removed {
		sim.recorder.fail("timed out removing %s", h.name)
		return
	}
	h.starting <- struct{}{} // exclude a concurrent restart by another fault
	h.kill()
	h.awaitExit()
	<-h.starting
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.hosts = slices.DeleteFunc(sim.hosts, func(other *host) bool { return other == h })
}

// add starts a new host and joins it to the cluster as a voter.
func (sim *simulation) add() {
	next := sim.newHost()
	if err := next.start(false); err != nil {
		sim.recorder.fail("start %s: %v", next.name, err)
	}
	if !sim.addVoter(next, time.Minute) {
		sim.recorder.fail("%s failed to join", next.name)
	}
}
