package raftnode

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
)

// fsm adapts the lock table to raft.FSM. Raft calls its methods from a single goroutine.
type fsm struct {
	failStop        *datadir.FailStop
	stopped         <-chan struct{}
	consumer        journal.Consumer
	getLog          func(index uint64, l *raft.Log) error
	listSnapshots   func() ([]*raft.SnapshotMeta, error)
	checkpoint      func(index, hash uint64)
	onApplied       func(bytes int)
	onCommitted     func(p rollback.Position, termStart uint64, isCommand bool)
	onConfiguration func(index uint64, c raft.Configuration)
	onEntryError    func(*EntryError) // called before the error stops the node
	beforeInstall   func() error      // called before the leader's snapshot replaces the state

	mu    sync.RWMutex // guards table and index
	table locktable.Table
	index uint64 // last entry applied to table

	// halted is set before Raft is shut down. From then on Raft may drop a batch of committed entries
	// and still deliver a later one, so nothing is applied any more. A restart replays the log.
	halted atomic.Bool

	reportedTerm uint64 // see reportApplied

	own      ownProposals
	applied  waitIndex
	decoder  logcodec.Decoder
	reported journal.Entry // reused, because a local variable would escape to the heap
	pause    maxDuration   // longest time that a snapshot has blocked Apply
}

// appliedResponse is returned by Apply to distinguish an applied entry from one that was skipped or
// interrupted, for which Raft also reports success.
type appliedResponse struct{}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	if f.halted.Load() {
		return nil
	}
	err := f.process(l)
	if failed, ok := errors.AsType[*EntryError](err); ok {
		f.onEntryError(failed)
	}
	if err != nil {
		return f.failStop.Check(err)
	}
	return appliedResponse{}
}

// process applies an entry and reports it to its consumers. A panic leaves the table or a consumer
// inconsistent, so it becomes an *EntryError.
func (f *fsm) process(l *raft.Log) (err error) {
	var entry logcodec.Entry
	defer func() {
		if p := recover(); p != nil {
			f.mu.RLock()
			defer f.mu.RUnlock()
			err = newEntryError(f.table, l.Index, entry.Commands, p)
		}
	}()
	entry, err = f.decoder.Decode(l.Data)
	if err != nil {
		return fmt.Errorf("log entry %d: %w", l.Index, err)
	}
	failpoint.Reach("before-apply")
	proposedLocally := f.own.contains(entry.Proposal)
	effects, err := f.apply(l.Index, entry, !proposedLocally)
	if err != nil {
		return err
	}
	failpoint.Reach("after-apply")
	f.reportApplied(l)
	f.reported = journal.Entry{
		Proposal: entry.Proposal, ProposedLocally: proposedLocally, Appended: l.AppendedAt, Commands: entry.Commands, Effects: effects,
	}
	f.consumer.Applied(&f.reported)
	f.reported = journal.Entry{} // its slices could keep a replaced table alive
	panicForOwner(failpoint.PanicInConsumer, entry.Commands)
	failpoint.Reach("after-observer")
	f.applied.advance(l.Index)
	f.onApplied(len(l.Data) + commandCost*len(entry.Commands))
	return nil
}

// apply runs the entry under the table lock.
func (f *fsm) apply(index uint64, e logcodec.Entry, skipBlockers bool) (lockcmd.Effects, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	effects, err := ApplyEntry(f.table, index, e, skipBlockers)
	if err != nil {
		return effects, err
	}
	f.index = index
	if index%checkpointInterval == 0 {
		f.checkpoint(index, f.table.Hash())
	}
	return effects, nil
}

// StoreConfiguration implements raft.ConfigurationStore. Without it Raft would not count changes
// of membership as applied and would refuse a snapshot until the next command.
func (f *fsm) StoreConfiguration(index uint64, c raft.Configuration) {
	if f.halted.Load() {
		return
	}
	if f.failStop.Check(f.reportConfiguration(index, c)) != nil {
		return
	}
	f.onConfiguration(index, c)
	f.applied.advance(index)
}

func (f *fsm) reportConfiguration(index uint64, c raft.Configuration) error {
	var l raft.Log // Raft does not pass the entry's time to the FSM
	if err := f.getLog(index, &l); err != nil {
		return fmt.Errorf("read membership entry %d: %w", index, err)
	}
	f.reportApplied(&l)
	members := make([]journal.Member, len(c.Servers))
	for i, s := range c.Servers {
		members[i] = journal.Member{ID: string(s.ID), Address: string(s.Address), Voter: isVoter(s)}
	}
	f.consumer.Configured(journal.Configuration{Index: index, Appended: l.AppendedAt, Members: members})
	return nil
}

// Snapshot implements raft.FSM. It starts a copy-on-write snapshot, which Persist writes
// concurrently with Apply.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.halted.Load() {
		return nil, errSnapshotAborted // Raft would label it with the index of an entry that was ignored
	}
	failpoint.Reach("before-fsm-snapshot")
	defer f.pause.observeSince(time.Now())
	f.mu.Lock()
	defer f.mu.Unlock()
	return &fsmSnapshot{
		header:  snapshot.Header{Index: f.index},
		table:   f.table.Snapshot(),
		lock:    &f.mu,
		pause:   &f.pause,
		stopped: f.stopped,
		sync:    f.consumer.Sync,
	}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(src io.ReadCloser) error {
	failpoint.Reach("before-restore")
	header, table, err := snapshot.ReadTable(src)
	if err != nil {
		return f.failStop.Check(err)
	}
	if f.failStop.Armed() {
		// A delayed snapshot would silently roll the state back and make reads stale.
		if header.Index < f.index {
			return fmt.Errorf("stale snapshot at index %d: index %d is already applied", header.Index, f.index)
		}
		if err := f.beforeInstall(); err != nil {
			return f.failStop.Check(err)
		}
	}
	f.mu.Lock()
	f.table, f.index = table, header.Index
	f.mu.Unlock()
	if err := f.reportRestore(header.Index, table); err != nil {
		return f.failStop.Check(err)
	}
	failpoint.Reach("after-restore")
	f.applied.advance(header.Index)
	return nil
}

func (f *fsm) reportRestore(index uint64, table locktable.Table) error {
	metas, err := f.listSnapshots() // Raft does not pass the snapshot's metadata to the FSM
	if err != nil {
		return err
	}
	restored := journal.Snapshot{Index: index, Time: table.Time(), Admission: table.AdmissionState(), ClusterID: table.ClusterID(), Epoch: table.Epoch()}
	for _, m := range metas {
		restored.ConfigurationIndex = max(restored.ConfigurationIndex, m.ConfigurationIndex)
		if f.failStop.Armed() {
			f.onCommitted(rollback.Position{Term: m.Term, Index: m.Index}, m.Index, false)
		}
	}
	f.consumer.Restored(restored)
	return nil
}
