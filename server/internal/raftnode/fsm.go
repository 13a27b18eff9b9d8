package raftnode

import (
	"fmt"
	"io"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// Applied is what one entry of the log did, or the state that a snapshot brought.
type Applied struct {
	// Proposal is the number that the proposer gave the entry.
	Proposal uint64
	// Commands of the entry; Effects.Results has one result for each. Like those they are good until the
	// next entry is applied.
	Commands []locktable.Command
	// Effects of the entry.
	Effects locktable.Effects
	// SkipBlockers says that another process proposed it, and results do not say who is in the way of a waiter.
	SkipBlockers bool
	// Restored says that the whole state was replaced by a snapshot: what happened in between is
	// not told. Effects has Index and Time only.
	Restored bool
	// ClusterID and Epoch are those of a restored state.
	ClusterID string
	Epoch     uint32
}

// fsm is the thin layer between Raft and the lock table: decode, apply, publish. It runs on one
// goroutine of Raft.
type fsm struct {
	stop       *failStop
	stopped    <-chan struct{}
	observer   Observer
	checkpoint func(index, hash uint64)
	grown      func(bytes int)
	configured func(index uint64, c raft.Configuration)
	installing func() error // called before the state is replaced by a snapshot of the leader

	mu    sync.RWMutex // held for writing while an entry is applied
	table *locktable.Table
	index uint64 // of the last entry in table

	// halted is set before Raft is shut down. From then on Raft may drop a batch of committed entries
	// and still deliver a later one, so nothing is applied any more. A restart replays the log.
	halted atomic.Bool

	own      ownProposals
	applied  waitIndex
	commands slabs   // of the entry at hand
	pause    longest // for which a snapshot has kept Apply waiting
}

// done is the answer to an entry that was applied; Raft answers nil if the entry was not reached.
type done struct{}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	if f.halted.Load() {
		return nil
	}
	entry, err := f.commands.decode(l.Data)
	if err != nil {
		return f.stop.check(fmt.Errorf("log entry %d: %w", l.Index, err))
	}
	failpoint.Reach("before-apply")
	unheard := !f.own.has(entry.Proposal)
	effects, err := f.apply(l.Index, entry, unheard)
	if err != nil {
		return f.stop.check(err)
	}
	failpoint.Reach("after-apply")
	f.observer.Applied(Applied{Proposal: entry.Proposal, Commands: entry.Commands, Effects: effects, SkipBlockers: unheard})
	failpoint.Reach("after-telling")
	f.applied.rise(l.Index)
	f.grown(len(l.Data) + commandCost*len(entry.Commands))
	return done{}
}

// apply holds the lock of the table. A panic stops the node: its state is half changed.
func (f *fsm) apply(index uint64, e Entry, unheard bool) (effects locktable.Effects, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("log entry %d cannot be applied: %v\n%s", index, p, debug.Stack())
		}
	}()
	effects = f.table.Apply(locktable.Batch{
		Index: index, Stamp: e.Stamp, Version: e.Version, Commands: e.Commands, SkipBlockers: unheard,
	})
	f.index = index
	if index%checkpointEvery == 0 {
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
	f.configured(index, c)
	f.applied.rise(index)
}

// Snapshot implements raft.FSM. It is short; Persist runs beside Apply.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.halted.Load() {
		return nil, errSnapshotLeft // Raft would label it with the index of an entry that was ignored
	}
	failpoint.Reach("before-freeze")
	defer f.pause.since(time.Now())
	f.mu.Lock()
	defer f.mu.Unlock()
	return &fsmSnapshot{
		info:    snapshotInfo{index: f.index},
		table:   f.table.Snapshot(),
		lock:    &f.mu,
		pause:   &f.pause,
		stopped: f.stopped,
	}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(from io.ReadCloser) error {
	failpoint.Reach("before-restore")
	info, table, err := restoreTable(from)
	if err != nil {
		return f.stop.check(err)
	}
	if f.stop.running.Load() {
		if info.index < f.index { // Raft would go back and tell nobody, and reads would be stale meanwhile
			return fmt.Errorf("the snapshot at %d comes too late: %d has been applied", info.index, f.index)
		}
		if err := f.installing(); err != nil {
			return f.stop.check(err)
		}
	}
	f.mu.Lock()
	f.table, f.index = table, info.index
	f.mu.Unlock()
	f.observer.Applied(Applied{
		Restored: true, ClusterID: table.ClusterID(), Epoch: table.Epoch(),
		Effects: locktable.Effects{Index: info.index, Time: table.Time()},
	})
	failpoint.Reach("after-restore")
	f.applied.rise(info.index)
	return nil
}
