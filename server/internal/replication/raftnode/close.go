package raftnode

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Done returns a channel that is closed when the node is closed, fails or is removed.
func (n *Node) Done() <-chan struct{} { return n.stopped }

// Err returns the error that stopped the node. It is nil while the node runs and after a normal
// Close.
func (n *Node) Err() error {
	select {
	case <-n.stopped:
		return n.stopErr
	default:
		return nil
	}
}

// stop marks the node as stopped. Only the first call has an effect.
func (n *Node) stop(err error) {
	n.stopOnce.Do(func() {
		n.stopErr = err
		close(n.stopped)
	})
}

// sleep waits for d. It returns false if the node stops first.
func (n *Node) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-n.stopped:
		return false
	}
}

// shutdownWhenStopped shuts Raft down once the node fails or is marked as stopped.
func (n *Node) shutdownWhenStopped() {
	select {
	case <-n.failStop.Failed():
		n.stop(n.failStop.Err())
	case <-n.stopped:
	}
	_ = n.shutdown()
}

// onceFunc is like sync.OnceValue, but callers block on a channel. A goroutine blocked on a mutex
// would keep the virtual clock of testing/synctest from advancing.
func onceFunc(do func() error) func() error {
	var once sync.Once
	var err error
	done := make(chan struct{})
	return func() error {
		once.Do(func() {
			go func() {
				err = do()
				close(done)
			}()
		})
		<-done
		return err
	}
}

// closeGracePeriod bounds how long Close waits for the disk, which may hang forever.
const closeGracePeriod = 3 * time.Second

// shutdownRaft drains outstanding futures and stops Raft. The library never resolves the future of
// an entry that is committed but not yet applied at shutdown, which would leak the waiting
// goroutine. A leader without a quorum fails its futures when its lease expires, so a healthy node
// drains within two leases.
func (n *Node) shutdownRaft() error {
	n.drain(&n.gate, 2*n.timing.Lease)
	if start, ok := errors.AsType[*datadir.StartError](n.Err()); n.Err() == nil || ok && start.Failure == datadir.RolledBack {
		n.guard.RefreshAll()
	}
	n.fsm.halted.Store(true)
	// A barrier may be queued behind a long log, but the halted FSM skips those entries quickly.
	n.drain(&n.barriers, n.timing.Lease)
	down := n.raft.Shutdown()
	_ = n.transport.NetworkTransport.Close() // otherwise Raft waits for pending dials to time out
	return down.Error()
}

// drain waits until g is empty, the node fails or the timeout expires.
func (n *Node) drain(g *gate, timeout time.Duration) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for !g.empty() && n.raft.State() != raft.Shutdown {
		select {
		case <-time.After(pollInterval):
		case <-n.failStop.Failed():
			return
		case <-timer.C:
			return
		}
	}
}

// Close waits for outstanding proposals and stops the node. If the disk hangs, Close returns an
// error after two leases plus 3s; as with a crash, no acknowledged entry is lost. Close does not
// transfer leadership: call TransferLeadership first.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		n.stop(nil)
		closed := make(chan error, 1)
		go func() {
			err := n.shutdown()
			n.goroutines.Wait()
			closed <- errors.Join(err, n.checkpointLog(), n.closeResources())
		}()
		limit := 2*n.timing.Lease + closeGracePeriod
		select {
		case n.closeErr = <-closed:
		case <-time.After(limit):
			n.closeErr = fmt.Errorf("node did not close within %v", limit)
		}
	})
	return n.closeErr
}

// checkpointLog flushes the WAL to the database on a clean shutdown. Otherwise later corruption of
// the last WAL block would look like a torn write and be ignored. A node that failed or was removed
// writes nothing.
func (n *Node) checkpointLog() error {
	if failed := n.Err() != nil || n.failStop.Err() != nil; failed {
		return nil
	}
	return n.failStop.Report(datadir.Guard("checkpoint the WAL", n.store.Sync))
}

// closeResources closes the transport and the store, and then unlocks the data directory.
func (n *Node) closeResources() error {
	n.failStop.BeginClose()
	err := n.transport.Close()
	n.guard.Close()
	if n.store != nil {
		err = errors.Join(err, n.store.Close())
	}
	return errors.Join(err, n.dir.Close())
}
