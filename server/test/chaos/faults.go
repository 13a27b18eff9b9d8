package chaos

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// fault describes one type of injected failure.
type fault struct {
	name string
	// needs is the host capability that the fault requires.
	needs capability
	// mayExit allows nodes to exit during the fault. mayCorrupt also allows their restart to fail.
	mayExit, mayCorrupt bool
	// newEpoch is set if the fault destroys the cluster, and its undo function recovers it.
	newEpoch bool
	// forks is set if the cluster continues from an earlier state. Such a fault has a round to itself.
	forks bool
	// inject starts the fault and returns a function that ends it, or nil if there is no target.
	inject func(r *round) (undo func() error, err error)
}

// allFaults lists every fault. A run fails if a selected, supported fault was never injected.
var allFaults = []fault{
	{name: "kill-leader", mayExit: true, inject: killOne(true)},
	{name: "kill-follower", mayExit: true, inject: killOne(false)},
	{name: "kill-all", mayExit: true, inject: killAll},
	{name: "kill-at-failpoint", needs: capFailpoints, mayExit: true, inject: killAtFailpoint},
	{name: "pause-leader", inject: pauseOne(true)},
	{name: "pause-follower", inject: pauseOne(false)},
	{name: "pause-all", inject: pauseAll},
	{name: "pause-client", inject: pauseClient},
	{name: "kill-client", inject: killClient},
	{name: "rolling-restart", mayExit: true, inject: rollingRestart},
	{name: "address-swap", mayExit: true, inject: swapNodes},
	{name: "transfer-storm", inject: transferStorm},

	{name: "partition", needs: capNetwork, inject: partition},
	{name: "partition-one-way", needs: capNetwork, inject: partitionOneWay},
	{name: "partition-ring", needs: capNetwork, inject: partitionRing},
	{name: "partition-bridge", needs: capNetwork, inject: partitionBridge},
	{name: "clients-cut-from-leader", needs: capNetwork, inject: cutClientsFromLeader},
	{name: "network-black-hole", needs: capNetwork, inject: blackHole},
	{name: "network-delay", needs: capShaping, inject: delayNetwork},
	{name: "network-loss", needs: capFiltering, inject: dropPackets},
	{name: "network-reset", needs: capFiltering, inject: resetConnections},
	{name: "responses-lost", inject: messageFault("lost", 30)},
	{name: "responses-delayed", inject: messageFault("delayed", 30)},
	{name: "requests-duplicated", inject: messageFault("duplicated", 30)},

	{name: "disk-full", needs: capDisks, mayExit: true, mayCorrupt: true, inject: diskFull},
	{name: "disk-error", needs: capStrace, mayExit: true, mayCorrupt: true, inject: diskError},
	{name: "disk-stall", needs: capStrace, mayExit: true, inject: diskStall},
	{name: "power-loss", needs: capDisks, mayExit: true, inject: powerLoss},
	{name: "power-loss-all", needs: capDisks, mayExit: true, inject: powerLossAll},
	{name: "bit-flip", mayExit: true, mayCorrupt: true, inject: corruptFile(flipBit)},
	{name: "torn-write", mayExit: true, mayCorrupt: true, inject: corruptFile(tearPage)},
	{name: "truncated-file", mayExit: true, mayCorrupt: true, inject: corruptFile(truncateFile)},
	{name: "data-wiped", mayExit: true, mayCorrupt: true, inject: wipeData},
	{name: "snapshot-corrupt", mayExit: true, mayCorrupt: true, inject: corruptSnapshot},

	{name: "data-stale", mayExit: true, inject: staleData},
	{name: "reverted-into-quorum", mayExit: true, inject: revertIntoQuorum},
	{name: "reverted-all", forks: true, inject: revertAll},
	{name: "reverted-behind-archive", newEpoch: true, inject: revertBehindArchive},
	{name: "clock-jump", needs: capClocks, inject: jumpClocks(false)},
	{name: "clock-jump-all", needs: capClocks, inject: jumpClocks(true)},

	{name: "node-replaced", inject: replaceNode},
	{name: "restore-backup", newEpoch: true, inject: restoreBackup},
	{name: "restore-archive", newEpoch: true, inject: restoreArchive},
	{name: "restore-to-time", newEpoch: true, inject: restoreToTime},
	{name: "majority-lost", newEpoch: true, inject: loseMajority},

	{name: "key-rotation", needs: capSecurity, inject: rotateKeys},
	{name: "key-rotation-crash", needs: capSecurity, mayExit: true, inject: crashDuringRotation},
	{name: "certificate-rotation", needs: capSecurity, inject: rotateCertificates},

	{name: "mass-expiry", inject: loadBurst("expiry", 200)},
	{name: "thundering-herd", inject: loadBurst("herd", 150)},
	{name: "deadlock-storm", inject: loadBurst("deadlocks", 15)},
	{name: "overload", inject: overload},
}

func (r *round) node(i int) *devcluster.Node { return r.cluster.Nodes[i] }

func killOne(leader bool) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		r.node(r.pickNode(leader)).Kill()
		return func() error { return nil }, nil // recoverCluster restarts the node
	}
}

func killAll(r *round) (func() error, error) {
	for _, n := range r.cluster.Nodes {
		n.Kill()
	}
	return func() error { return nil }, nil
}

func pauseOne(leader bool) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		n := r.node(r.pickNode(leader))
		n.Pause()
		return func() error { n.Resume(); return nil }, nil
	}
}

func pauseAll(r *round) (func() error, error) {
	for _, n := range r.cluster.Nodes {
		n.Pause()
	}
	return func() error {
		for _, n := range r.cluster.Nodes {
			n.Resume()
		}
		return nil
	}, nil
}

// pauseClient suspends a client for longer than its session TTL, so that it resumes with stale
// locks.
func pauseClient(r *round) (func() error, error) {
	c := r.pickClient()
	if err := c.pause(); err != nil {
		return nil, err
	}
	return func() error {
		time.Sleep(ttl + 2*time.Second)
		return c.resume()
	}, nil
}

func killClient(r *round) (func() error, error) {
	return func() error { return nil }, r.replaceClient(r.pickClient())
}

func rollingRestart(r *round) (func() error, error) {
	return func() error {
		for i, n := range r.cluster.Nodes {
			ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
			n.Stop(ctx)
			err := r.start(i)
			if err == nil {
				err = n.WaitReady(ctx)
			}
			cancel()
			if err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// transferStorm transfers leadership every 200ms.
func transferStorm(r *round) (func() error, error) {
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for i := 0; ; i++ {
			r.transfer(i % len(r.cluster.Nodes))
			select {
			case <-stop:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	}()
	return func() error { close(stop); <-stopped; return nil }, nil
}

func messageFault(name string, percent int) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		for _, c := range r.clients {
			c.sendCommand("%s %d", name, percent)
		}
		return func() error {
			for _, c := range r.clients {
				c.sendCommand("%s 0", name)
			}
			return nil
		}, nil
	}
}

func loadBurst(name string, n int) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		r.pickClient().sendCommand("%s %d", name, n)
		return func() error { return nil }, nil
	}
}
