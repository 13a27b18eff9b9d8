package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// load continuously submits commands to the current leader.
type load struct {
	sim     *simulation
	stopped chan struct{}
	callers sync.WaitGroup
	done    atomic.Int64
	unknown atomic.Int64 // commands with an unknown outcome
}

func newLoad(sim *simulation, callers int) *load {
	l := &load{sim: sim, stopped: make(chan struct{})}
	for i := range callers {
		l.callers.Go(func() { l.call(i) })
	}
	return l
}

func (l *load) call(caller int) {
	for n := 0; ; n++ {
		select {
		case <-l.stopped:
			return
		case <-time.After(time.Millisecond):
		}
		leader := l.sim.leader()
		if leader == nil {
			continue
		}
		_, err := leader.process().submit(openSession(fmt.Sprintf("%d-%d", caller, n)), 2*time.Second)
		switch {
		case err == nil:
			l.done.Add(1)
		case errors.Is(err, proposer.ErrOutcomeUnknown):
			l.unknown.Add(1)
		}
	}
}

func (l *load) stop() {
	close(l.stopped)
	l.callers.Wait()
}

// awaitProgress waits for the next command to complete and returns the elapsed time.
func (l *load) awaitProgress() time.Duration {
	start, before := time.Now(), l.done.Load()
	for l.done.Load() == before {
		time.Sleep(time.Millisecond)
	}
	return time.Since(start)
}

// The leader must not append after sending TimeoutNow. The target would lack that entry and lose
// the election, leaving the cluster without a leader until the election timeout.
func TestTransferUnderLoadTakesOneElection(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		l := newLoad(sim, 8)
		defer l.stop()
		for i := range 20 {
			l.awaitProgress()
			from := sim.leader()
			node := from.process().node
			term := node.Term()
			if err := node.TransferLeadership(context.Background(), ""); err != nil {
				t.Fatal(err)
			}
			if got := node.Term(); got != term+1 {
				t.Errorf("transfer %d took %d elections", i, got-term)
			}
			if took := l.awaitProgress(); took > 30*time.Millisecond {
				t.Errorf("transfer %d: unavailable for %v, want at most 30ms", i, took)
			}
			if sim.leader() == from {
				t.Error("leader did not change")
			}
		}
		if n := l.unknown.Load(); n > 0 {
			t.Errorf("%d commands have an unknown outcome", n)
		}
	})
}

// Commands submitted during a transfer wait, and are executed if the transfer fails.
func TestFailedTransferDoesNotRejectCommands(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		leader := sim.leader()
		p := leader.process()
		partitioned := sim.allHosts()[1]
		if partitioned == leader {
			partitioned = sim.allHosts()[2]
		}
		if _, err := p.submit(openSession("before"), time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // let all followers catch up
		resume := sim.net.isolate(partitioned.name)
		failed := make(chan error, 1)
		go func() { failed <- p.node.TransferLeadership(context.Background(), partitioned.id()) }()
		time.Sleep(10 * time.Millisecond)
		if _, err := p.submit(openSession("meanwhile"), 2*time.Second); err != nil {
			t.Errorf("submit during transfer: %v", err)
		}
		if err := <-failed; err == nil {
			t.Error("transfer to an unreachable node succeeded")
		}
		if sim.leader() != leader {
			t.Error("leader changed after a failed transfer")
		}
		resume()
	})
}

// Concurrent transfers would start two candidates and split the vote.
func TestConcurrentTransfersAreSerialized(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		leader := sim.leader()
		node, term := leader.process().node, leader.process().node.Term()
		errs := make(chan error, 2)
		for _, h := range sim.allHosts() {
			if h != leader {
				go func() { errs <- node.TransferLeadership(context.Background(), h.id()) }()
			}
		}
		one, two := <-errs, <-errs
		if (one == nil) == (two == nil) {
			t.Errorf("transfers returned %v and %v, want exactly one success", one, two)
		}
		if got := node.Term(); got != term+1 {
			t.Errorf("%d elections, want 1", got-term)
		}
	})
}
