package raftnode

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"reflect"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// runLeadership tells the observer when the node leads. Raft blocks when notify is full, so
// nothing here may wait for Raft's main loop while changes pile up: a barrier ends at the latest
// when the leadership that it belongs to does.
func (n *Node) runLeadership() {
	leading := false
	for {
		select {
		case won := <-n.notify:
			switch {
			case won && !leading && n.takeOver():
				leading = true
			case !won:
				leading = false
				n.observer.Following()
				n.news.tell()
			}
		case <-n.stopped:
			n.observer.Following()
			return
		}
	}
}

// takeOver makes sure that everything committed before is applied, and that the history has begun.
func (n *Node) takeOver() bool {
	term := n.raft.CurrentTerm()
	failpoint.Reach("before-barrier")
	if err := n.barrier(); err != nil {
		n.log.Debug("leadership lost before it began", "error", err)
		return false
	}
	failpoint.Reach("after-barrier")
	for !n.beginHistory() { // a node that is alone would lead on and never serve
		select {
		case <-time.After(retryEvery):
		case <-n.stopped:
			return false
		}
		if n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term {
			return false
		}
	}
	n.moved()
	failpoint.Reach("before-reign")
	n.observer.Leading(term)
	n.reign.Store(term)
	n.news.tell()
	return true
}

// barrier waits until all that is in the log has been applied, or the node ends.
//
// Raft never answers an entry that is committed but not applied when it is shut down. Its futures have a channel that ends
// the wait, which it sets for some of its own only, and which only reflection reaches.
func (n *Node) barrier() error {
	future := n.raft.Barrier(0)
	if waits := reflect.ValueOf(future); waits.Kind() == reflect.Pointer { // the other kind is a refusal
		waits.Elem().FieldByName("ShutdownCh").Set(reflect.ValueOf(n.stopped))
	}
	return future.Error()
}

// beginHistory writes the first command of the log, if nobody has: it names the cluster. A second one changes nothing.
func (n *Node) beginHistory() bool {
	begun := false
	n.View(func(t *locktable.Table) { begun = t.ClusterID() != "" })
	if begun {
		return true
	}
	first := &locktable.Bootstrap{ClusterID: n.ClusterID(), SessionKey: newSessionKey()}
	err := n.Propose(Entry{Version: locktable.MaxSemanticsVersion, Commands: []locktable.Command{first}}).Err()
	if err != nil {
		n.log.Warn("cannot begin the history of the cluster", "error", err)
	}
	return err == nil
}

// newSessionKey returns the random, nonzero key from which a new cluster derives its session IDs (HF-2.1).
func newSessionKey() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:]) | 1
}

// moved tells the others if this node's address has changed since it last led.
func (n *Node) moved() {
	s, ok := n.member(n.ID())
	if !ok || s.Address == n.trans.LocalAddr() || s.Suffrage != raft.Voter {
		return
	}
	n.log.Warn("the address of this node has changed", "from", s.Address, "to", n.trans.LocalAddr())
	n.raft.AddVoter(s.ID, n.trans.LocalAddr(), 0, memberTimeout)
}

// diskIsSlow hands leadership over, if the disk comes back to let it.
func (n *Node) diskIsSlow() {
	n.log.Error("a write to the disk hangs", "for", n.timing.DiskSlow)
	if n.trans.leads.Load() == nil {
		return // Raft has not started yet
	}
	if err := n.TransferLeadership(context.Background(), ""); err != nil {
		n.log.Warn("cannot hand leadership over", "error", err)
	}
}
