package raftnode

import (
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// readHook is a Store that calls a function before each read of an entry.
type readHook struct {
	wal.Store
	before func(index uint64)
}

func (s readHook) GetLog(index uint64, into *raft.Log) error {
	s.before(index)
	return s.Store.GetLog(index, into)
}

// applyHook is a journal.Consumer that calls a function for each applied entry.
type applyHook struct {
	journal.NopConsumer
	applied func(*journal.Entry)
}

func (o applyHook) Applied(a *journal.Entry) { o.applied(a) }

// HF-10.5: during shutdown, hashicorp/raft drops each committed batch with probability 1/2 and may
// deliver the next one. Without fsm.halted, about one round in three applies entries after a gap.
func TestShutdownDoesNotApplyEntriesAfterAGap(t *testing.T) {
	testWithKnownLeak(t, func(t *testing.T) {
		const entries, rounds = 6 * maxAppendEntries, 20
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		for i := range uint64(entries) {
			if err := m.propose(i + 1); err != nil {
				t.Fatal(err)
			}
		}
		last := m.AppliedIndex()
		m.mustClose()

		for round := range rounds {
			for i, proposal := range shutDownDuringReplay(m, last) {
				if proposal != uint64(i) {
					t.Fatalf("round %d: proposal %d was applied directly after %d", round, proposal, i-1)
				}
			}
		}

		m.configure = nil
		m.mustStart(false)
		m.waitLeading()
		for i := range uint64(entries) {
			if _, ok := m.recorder.find(i + 1); !ok {
				t.Fatalf("proposal %d is missing after a restart", i+1)
			}
		}
	})
}

// shutDownDuringReplay restarts m and shuts Raft down between the first and the second batch of the
// replay. The FSM is held until Raft has read the log up to last. It returns the applied proposals.
func shutDownDuringReplay(m *testNode, last uint64) (proposals []uint64) {
	var node atomic.Pointer[Node]
	var interrupted atomic.Bool
	applying, dispatched := make(chan struct{}), make(chan struct{})
	m.configure = func(c *Config) {
		c.Consumer = applyHook{applied: func(a *journal.Entry) {
			proposals = append(proposals, a.Proposal)
			if len(proposals) == 1 {
				close(applying)
				<-dispatched
			}
		}}
		c.OpenStore = func(dir string) (wal.Store, error) {
			store, err := logstore.Open(dir, func(err error) error { return err })
			return readHook{store, func(index uint64) {
				if index == last && interrupted.Swap(false) {
					close(dispatched)
				}
				if index != 2*maxAppendEntries || !calledFrom("processLogs") {
					return
				}
				<-applying
				eventually(m.t, "open", func() bool { return node.Load() != nil })
				node.Load().stop(nil)
				eventually(m.t, "shut down", func() bool { return node.Load().State() == Stopped })
				interrupted.Store(true)
			}}, err
		}
	}
	m.mustStart(false)
	node.Store(m.Node)
	<-dispatched
	m.mustClose()
	return proposals
}

func calledFrom(function string) bool { return strings.Contains(string(debug.Stack()), function) }
