package raftnode

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// HF-7.3: a proposal that may still commit is never reported as not done.
func TestClassifyProposalErrors(t *testing.T) {
	if err := classify(nil); err != nil {
		t.Errorf("nil: %v", err)
	}
	for _, c := range []struct {
		from error
		want error
	}{
		{raft.ErrNotLeader, ErrNotLeader},
		{raft.ErrLeadershipTransferInProgress, ErrNotLeader},
		{raft.ErrEnqueueTimeout, ErrNotDone},
		{raft.ErrAbortedByRestore, ErrNotDone},
		{raft.ErrLeadershipLost, ErrUnknown},
		{raft.ErrRaftShutdown, ErrUnknown},
		{errDisk, ErrUnknown},
		{fmt.Errorf("something else"), ErrUnknown},
	} {
		got := classify(c.from)
		if !errors.Is(got, c.want) || !errors.Is(got, c.from) {
			t.Errorf("classify(%v) = %v", c.from, got)
		}
		if errors.Is(got, ErrNotDone) == errors.Is(got, ErrUnknown) {
			t.Errorf("%v must match exactly one of ErrNotDone and ErrUnknown", got)
		}
	}
}

// HF-10.2: without a quorum, a proposal fails promptly instead of hanging.
func TestProposalWithoutQuorumFailsPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = time.Second
		members := startCluster(t, func(c *Config) { c.Timing.Propose = timeout })
		if leaderless := members[0].Leaderless(); leaderless != 0 {
			t.Errorf("Leaderless = %v on the leader, want 0", leaderless)
		}
		start := time.Now()
		members[1].kill()
		members[2].kill()
		if err := members[0].propose(1); !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrNotLeader) {
			t.Errorf("unexpected error value: %v", err)
		}
		if took := time.Since(start); took > timeout {
			t.Errorf("took %v, want at most %v", took, timeout)
		}
		eventually(t, "the leader steps down", func() bool { return !members[0].recorder.isLeading() })
		if err := members[0].propose(2); !errors.Is(err, ErrNotLeader) {
			t.Errorf("unexpected error value: %v", err)
		}
		const idle = 100 * time.Millisecond // virtual time may not have advanced since the leader stepped down
		time.Sleep(idle)
		if leaderless := members[0].Leaderless(); leaderless < idle || leaderless > time.Since(start) {
			t.Errorf("Leaderless = %v, want within [%v, %v]", leaderless, idle, time.Since(start))
		}
		members[1].mustStart(false)
		eventually(t, "both know a leader", func() bool {
			return members[0].Leaderless() == 0 && members[1].Leaderless() == 0
		})
	})
}

// Reporting ErrUnknown here would make the proposer wait for the entry, and a single node would
// reject all commands until restarted.
func TestEnqueueTimeoutIsNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.startTiming.Propose = 50 * time.Millisecond // all proposals time out before the watchdog reacts
		faults := injectFaults(m)
		m.mustStart(true)
		m.waitLeading()
		var once sync.Once
		writing, written := make(chan struct{}), make(chan struct{})
		defer close(written)
		faults.Configure(func(f *storetest.FaultStore) {
			f.OnStoreLogs = func([]*raft.Log) error {
				once.Do(func() { close(writing); <-written })
				return nil
			}
		})
		go m.raft.Barrier(0)
		<-writing
		for i := range uint64(10) {
			if err := m.propose(i + 1); !errors.Is(err, ErrNotDone) {
				t.Errorf("unexpected error value: %v", err)
			}
		}
	})
}

func TestEntriesApplyInProposalOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		const entries = 300
		var last *Future
		for i := uint64(1); i <= entries; i++ {
			f := members[0].Propose(logcodec.Entry{Proposal: i, Version: 1, Stamp: int64(i), Commands: openSessionCommands(i)})
			if i%32 == 0 || i == entries {
				if err := f.Err(); err != nil {
					t.Fatal(err)
				}
			}
			last = f
		}
		if err := last.Err(); err != nil {
			t.Fatal(err)
		}
		waitForConvergence(t, members)
		for _, m := range members {
			next, index := uint64(1), uint64(0)
			m.recorder.mu.Lock()
			for _, a := range m.recorder.applied {
				if a.Proposal == 0 {
					continue // the Bootstrap command
				}
				if a.Proposal != next || a.Effects.Index <= index || len(a.Effects.Results) != 1 {
					t.Fatalf("node %s: proposal %d at %d after %d at %d", m.ID(), a.Proposal, a.Effects.Index, next-1, index)
				}
				next, index = next+1, a.Effects.Index
			}
			m.recorder.mu.Unlock()
			if next != entries+1 {
				t.Errorf("node %s has seen %d of %d", m.ID(), next-1, entries)
			}
		}
	})
}

func TestProposalAfterCloseIsNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		node := m.Node
		m.mustClose()
		err := node.Propose(logcodec.Entry{Proposal: 1, Version: 1, Commands: openSessionCommands(1)}).Err()
		if !errors.Is(err, ErrNotDone) {
			t.Errorf("unexpected error value: %v", err)
		}
		if err := node.Snapshot(t.Context()); !errors.Is(err, ErrStopped) {
			t.Errorf("snapshot: %v", err)
		}
		if err := node.takeSnapshot(0); !errors.Is(err, ErrStopped) {
			t.Errorf("takeSnapshot: got %v, want ErrStopped", err)
		}
		if err := node.WaitApplied(t.Context(), 1<<40); !errors.Is(err, ErrStopped) {
			t.Errorf("wait: %v", err)
		}
		if node.State() != Stopped || node.Err() != nil {
			t.Errorf("state %v, error %v", node.State(), node.Err())
		}
	})
}

func TestUnencodableCommandIsNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		err := m.Propose(logcodec.Entry{Commands: []lockcmd.Command{nil}}).Err()
		if !errors.Is(err, ErrNotDone) {
			t.Errorf("unexpected error value: %v", err)
		}
	})
}

// HF-4.2: only the node that responds to the client needs a waiter's blockers.
func TestOnlyProposerComputesBlockers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		if err := members[0].propose(1); err != nil {
			t.Fatal(err)
		}
		var session lockcmd.SessionID
		members[0].View(func(table locktable.Table) { session = table.NthSessionID(1) })
		acquire := func(owner string) lockcmd.Command {
			return &lockcmd.Acquire{Caller: lockcmd.Caller{Session: session}, Owner: owner,
				Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}, WaitLimit: 10_000}
		}
		const proposal = 2
		entry := logcodec.Entry{Proposal: proposal, Version: lockcmd.MaxSemanticsVersion, Commands: []lockcmd.Command{acquire("holder"), acquire("waiter")}}
		if err := members[0].Propose(entry).Err(); err != nil {
			t.Fatal(err)
		}
		for i, blockers := range []int{1, 0, 0} {
			var applied journal.Entry
			eventually(t, "the entry is applied", func() (found bool) {
				applied, found = members[i].recorder.find(proposal)
				return found
			})
			if r := applied.Effects.Results[1]; r.Outcome != lockcmd.Queued || len(r.Blockers) != blockers {
				t.Errorf("member %d: got %+v, want a waiter with %d blockers", i, r, blockers)
			}
			if applied.ProposedLocally != (i == 0) {
				t.Errorf("member %d: ProposedLocally = %v", i, applied.ProposedLocally)
			}
		}
	})
}

func TestOwnProposalsHandlesWraparound(t *testing.T) {
	var own ownProposals
	if own.contains(0) {
		t.Error("empty set contains 0")
	}
	numbers := []uint64{math.MaxUint64 - 1, math.MaxUint64, 0, 1}
	for i, number := range numbers {
		own.add(number)
		for _, earlier := range numbers[:i+1] {
			if !own.contains(earlier) {
				t.Errorf("after adding %d, contains(%d) = false", number, earlier)
			}
		}
	}
}
