package raftnode

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Done is closed when the node has ended: closed, failed, or removed from the cluster.
func (n *Node) Done() <-chan struct{} { return n.stopped }

// Err is the reason why the node has ended by itself.
func (n *Node) Err() error {
	select {
	case <-n.stopped:
		return n.endErr
	default:
		return nil
	}
}

// end marks the node as ended; the first reason stays.
func (n *Node) end(err error) {
	n.endOnce.Do(func() {
		n.endErr = err
		close(n.stopped)
	})
}

// watchEnd stops Raft when something below has failed.
func (n *Node) watchEnd() {
	select {
	case <-n.stop.failed:
		n.end(n.stop.Err())
	case <-n.stopped:
	}
	_ = n.shutdown()
}

// once does something once, and makes all who ask for it wait until it is done. They wait for a channel
// and not for a mutex, as with sync.OnceValue: virtual time goes on only while nobody waits for a mutex.
func once(do func() error) func() error {
	var begin sync.Once
	var err error
	done := make(chan struct{})
	return func() error {
		begin.Do(func() {
			go func() {
				err = do()
				close(done)
			}()
		})
		<-done
		return err
	}
}

// stuckClose is how long Close waits after the proposals: the disk may hang for ever.
const stuckClose = 3 * time.Second

// shutdownRaft waits for what Raft has not answered yet: of entries that are committed but not applied when
// it is shut down it never tells anybody anything. A leader without a majority answers when its lease is
// over, so a node that is well does not wait for longer.
func (n *Node) shutdownRaft() error {
	late := time.NewTimer(2 * n.timing.Lease)
	defer late.Stop()
	for waiting := true; waiting && !n.gate.empty() && n.raft.State() != raft.Shutdown; {
		select {
		case <-time.After(lookAgain):
		case <-n.stop.failed:
			waiting = false
		case <-late.C:
			waiting = false
		}
	}
	n.fsm.halted.Store(true)
	down := n.raft.Shutdown()
	_ = n.trans.NetworkTransport.Close() // Raft would first wait for each dial of a silent node
	return down.Error()
}

// Close stops the node, after what it has proposed is answered or its lease is over. If its disk hangs it gives up some
// seconds later, which is an error and loses no more than a crash: nothing. It hands nothing over: see TransferLeadership.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		n.end(nil)
		closed := make(chan error, 1)
		go func() {
			err := n.shutdown()
			n.running.Wait()
			closed <- errors.Join(err, n.settleLog(), n.release())
		}()
		limit := 2*n.timing.Lease + stuckClose
		select {
		case n.closeErr = <-closed:
		case <-time.After(limit):
			n.closeErr = fmt.Errorf("the node does not close within %v", limit)
		}
	})
	return n.closeErr
}

// settleLog gives the database what only the journal has, whose last block would be dropped without a word if it were
// damaged. A node that has ended by itself writes nothing more.
func (n *Node) settleLog() error {
	if failed := n.Err() != nil || n.stop.Err() != nil; failed {
		return nil
	}
	return n.stop.note(guarded("settle the log", n.store.Sync))
}

// release closes what was opened, and the directory last.
func (n *Node) release() error {
	n.stop.over.Store(true)
	err := n.trans.Close()
	if n.store != nil {
		err = errors.Join(err, n.store.Close())
	}
	return errors.Join(err, n.dir.Close())
}
