package chaos

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/devcluster"
)

// fault is one kind of trouble.
type fault struct {
	name string
	// needs is what the machine has to let us do.
	needs need
	// ends: a node may end under it; damages: it may not start again with the data it has.
	ends, damages bool
	// inject begins it and returns what ends it; nil if there is nothing to break just now.
	inject func(r *round) (undo func() error, err error)
}

// menu is every fault there is. One that is neither injected nor impossible on the machine fails a run.
var menu = []fault{
	{name: "kill-leader", ends: true, inject: killOne(true)},
	{name: "kill-follower", ends: true, inject: killOne(false)},
	{name: "kill-all", ends: true, inject: killAll},
	{name: "kill-at-failpoint", needs: failpoints, ends: true, inject: killAtPoint},
	{name: "pause-leader", inject: pauseOne(true)},
	{name: "pause-follower", inject: pauseOne(false)},
	{name: "pause-all", inject: pauseAll},
	{name: "pause-client", inject: pauseClient},
	{name: "kill-client", inject: killClient},
	{name: "rolling-restart", ends: true, inject: rollingRestart},
	{name: "nodes-swap", ends: true, inject: swapNodes},
	{name: "transfer-storm", inject: transferStorm},

	{name: "partition", needs: network, inject: partition},
	{name: "partition-one-way", needs: network, inject: partitionOneWay},
	{name: "partition-ring", needs: network, inject: partitionRing},
	{name: "partition-bridge", needs: network, inject: partitionBridge},
	{name: "clients-cut-from-leader", needs: network, inject: clientsCut},
	{name: "network-black-hole", needs: network, inject: blackHole},
	{name: "network-delay", needs: shaper, inject: delayNetwork},
	{name: "network-loss", needs: filter, inject: loseSome},
	{name: "network-reset", needs: filter, inject: resetSome},
	{name: "replies-lost", inject: toClients("lost", 30)},
	{name: "replies-late", inject: toClients("late", 30)},
	{name: "requests-doubled", inject: toClients("doubled", 30)},

	{name: "disk-full", needs: disks, ends: true, damages: true, inject: diskFull},
	{name: "disk-error", needs: tracer, ends: true, damages: true, inject: diskError},
	{name: "disk-stall", needs: tracer, ends: true, inject: diskStall},
	{name: "power-loss", needs: disks, ends: true, inject: powerLoss},
	{name: "power-loss-all", needs: disks, ends: true, inject: powerLossAll},
	{name: "bit-flip", ends: true, damages: true, inject: damageFile(flipBit)},
	{name: "torn-write", ends: true, damages: true, inject: damageFile(tearPage)},
	{name: "truncated-file", ends: true, damages: true, inject: damageFile(cutFile)},
	{name: "data-wiped", ends: true, damages: true, inject: wipeData},
	{name: "data-stale", ends: true, inject: staleData},
	{name: "snapshot-damaged", ends: true, damages: true, inject: damageSnapshot},

	{name: "mass-expiry", inject: storm("expiry", 200)},
	{name: "thundering-herd", inject: storm("herd", 150)},
	{name: "deadlock-storm", inject: storm("deadlocks", 15)},
}

func (r *round) node(i int) *devcluster.Node { return r.cluster.Nodes[i] }

func killOne(leader bool) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		r.node(r.victim(leader)).Kill()
		return func() error { return nil }, nil // recovery starts what does not run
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
		n := r.node(r.victim(leader))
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

// pauseClient stops a client until its session must have ended, and lets it go on with what it was about.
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
			ctx, cancel := context.WithTimeout(context.Background(), patience)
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

// transferStorm hands leadership on every 200 ms.
func transferStorm(r *round) (func() error, error) {
	over, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for i := 0; ; i++ {
			r.transfer(i % len(r.cluster.Nodes))
			select {
			case <-over:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	}()
	return func() error { close(over); <-ended; return nil }, nil
}

func toClients(what string, percent int) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		for _, c := range r.clients {
			c.say("%s %d", what, percent)
		}
		return func() error {
			for _, c := range r.clients {
				c.say("%s 0", what)
			}
			return nil
		}, nil
	}
}

func storm(what string, n int) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		r.pickClient().say("%s %d", what, n)
		return func() error { return nil }, nil
	}
}
