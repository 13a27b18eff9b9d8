package raftnode

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// startClusterWithLeaderFaults starts three nodes and returns the store of the first, the leader.
func startClusterWithLeaderFaults(t *testing.T) ([]*testNode, *storetest.FaultStore) {
	t.Helper()
	members := newTestNodes(t)
	faults := injectFaults(members[0])
	members[0].mustStart(true)
	members[0].waitLeading()
	members[1].join(members[0])
	members[2].join(members[0])
	if err := members[0].propose(1); err != nil {
		t.Fatal(err)
	}
	waitForConvergence(t, members)
	return members, faults
}

func (m *testNode) lastIndex(t *testing.T) uint64 {
	t.Helper()
	last, err := m.store.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	return last
}

// Followers write in parallel with the leader, but the commit still waits for the leader's write.
func TestParallelAppendCommitsAfterLeaderWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, faults := startClusterWithLeaderFaults(t)
		gate, writing := make(chan struct{}), make(chan struct{}, 1)
		faults.Configure(func(f *storetest.FaultStore) {
			f.OnStoreLogs = func([]*raft.Log) error { writing <- struct{}{}; <-gate; return nil }
		})
		before := members[0].lastIndex(t)
		future := members[0].Propose(logcodec.Entry{Proposal: 2, Version: lockcmd.MaxSemanticsVersion, Stamp: 2, Commands: openSessionCommands(2)})
		<-writing
		for _, m := range members[1:] {
			immediately(t, "a follower has the entry", func() bool { return m.lastIndex(t) == before+1 })
		}
		if got := members[0].raft.CommitIndex(); got != before {
			t.Errorf("commit index is %d while the leader is still writing %d", got, before+1)
		}
		select {
		case <-future.Done():
			t.Errorf("proposal resolved before the leader's write finished: %v", future.Err())
		default:
		}
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = nil })
		close(gate)
		if err := future.Err(); err != nil {
			t.Fatal(err)
		}
		waitForConvergence(t, members)
	})
}

// Raft's own append of an entry that was sent early must not store it a second time.
func TestParallelAppendStoresEachEntryOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := newTestNodes(t)
		members[0].mustStart(true)
		members[0].waitLeading()
		var stored [3]atomic.Int64
		for i, m := range members[1:] {
			faults := injectFaults(m)
			m.join(members[0])
			faults.Configure(func(f *storetest.FaultStore) {
				f.OnStoreLogs = func(logs []*raft.Log) error { stored[i+1].Add(int64(len(logs))); return nil }
			})
		}
		if err := members[0].propose(1); err != nil {
			t.Fatal(err)
		}
		waitForConvergence(t, members)
		const entries = 200
		startIndex := members[0].lastIndex(t)
		counts := [3]int64{0, stored[1].Load(), stored[2].Load()}
		for i := uint64(2); i < entries+2; i += 2 { // two entries in flight, like the proposer
			one := members[0].Propose(logcodec.Entry{Proposal: i, Version: lockcmd.MaxSemanticsVersion, Stamp: int64(i), Commands: openSessionCommands(i)})
			two := members[0].propose(i + 1)
			if err := errors.Join(one.Err(), two); err != nil {
				t.Fatal(err)
			}
		}
		waitForConvergence(t, members)
		if got := members[0].lastIndex(t) - startIndex; got != entries {
			t.Errorf("%d entries in the log", got)
		}
		for i := 1; i < 3; i++ {
			if got := stored[i].Load() - counts[i]; got != entries {
				t.Errorf("follower %d wrote %d entries", i, got)
			}
		}
	})
}

// HF-7.3, HF-10.4: followers may already have an entry whose write fails on the leader, and can
// still commit it.
func TestFailedLeaderWriteHasUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, faults := startClusterWithLeaderFaults(t)
		rest := members[1:]
		before := members[0].lastIndex(t)
		faults.Configure(func(f *storetest.FaultStore) {
			f.OnStoreLogs = func([]*raft.Log) error {
				for _, m := range rest {
					immediately(t, "a follower has the entry", func() bool { return m.lastIndex(t) == before+1 })
				}
				return errDisk
			}
		})
		if err := members[0].propose(2); !errors.Is(err, ErrUnknown) {
			t.Errorf("unexpected error value: %v", err)
		}
		members[0].expectCorruptionStop("append to the log")
		eventually(t, "the remaining nodes commit an entry", func() bool { return waitForLeader(t, rest).propose(3) == nil })
		waitForConvergence(t, rest)
		for _, m := range rest {
			if _, ok := m.recorder.find(2); !ok {
				t.Error("entry stored on both followers was not committed")
			}
		}
	})
}

func TestRestartedLeaderRecoversUnwrittenEntryFromFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, faults := startClusterWithLeaderFaults(t)
		before := members[0].lastIndex(t)
		full := &os.PathError{Op: "write", Path: datadir.DatabaseFile, Err: syscall.ENOSPC}
		faults.Configure(func(f *storetest.FaultStore) {
			f.OnStoreLogs = func([]*raft.Log) error {
				for _, m := range members[1:] {
					immediately(t, "a follower has the entry", func() bool { return m.lastIndex(t) == before+1 })
				}
				return full
			}
		})
		if err := members[0].propose(2); !errors.Is(err, ErrUnknown) {
			t.Errorf("unexpected error value: %v", err)
		}
		_ = members[0].waitFatal()
		members[0].kill()
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = nil })
		members[0].mustStart(false)
		if got := members[0].lastIndex(t); got != before {
			t.Errorf("last index after restart = %d, want %d", got, before)
		}
		eventually(t, "the cluster commits an entry", func() bool { return waitForLeader(t, members).propose(3) == nil })
		waitForConvergence(t, members)
		if _, ok := members[0].recorder.find(2); !ok {
			t.Error("the entry is lost")
		}
	})
}

// A restarted follower is missing its commit index, and must get it again even in an idle cluster.
func TestRestartedFollowerLearnsCommitIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		for range 3 {
			members[2].kill()
			members[2].mustStart(false)
			waitForConvergence(t, members)
		}
	})
}

// A follower restored from an old disk image has fewer entries than it acknowledged. The leader
// must stop trusting those acknowledgements.
func TestFollowerRestoredFromOldImageCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		old := members[2]
		waitForConvergence(t, members)
		old.kill()
		image := memdir.New(t)
		if err := os.CopyFS(image, os.DirFS(old.path)); err != nil {
			t.Fatal(err)
		}
		old.mustStart(false)
		for i := range uint64(20 * maxAppendEntries) {
			if err := members[0].propose(i + 1); err != nil {
				t.Fatal(err)
			}
		}
		waitForConvergence(t, members)
		old.kill()
		if err := errors.Join(os.RemoveAll(old.path), os.CopyFS(old.path, os.DirFS(image))); err != nil {
			t.Fatal(err)
		}
		old.mustStart(false)
		waitForConvergence(t, members)
	})
}

// A deposed leader could send its successor's entries under its own term. The follower would then
// have entries above its saved term, and report corruption at its next start.
func TestRequestsFromStaleTermAreNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := leaderWithSnapshot(t)
		var reached atomic.Bool
		h := &scriptedNode{testNode: m, cluster: m.ClusterID()}
		h.addPeer(func(any) any { reached.Store(true); return nil })
		staleTerm := m.Term() - 1
		for _, err := range []error{
			m.transport.AppendEntries("n-1", h.peers[0], h.appendRequest(staleTerm, 1, 2, nil), &raft.AppendEntriesResponse{}),
			m.transport.InstallSnapshot("n-1", h.peers[0], &raft.InstallSnapshotRequest{Term: staleTerm}, &raft.InstallSnapshotResponse{}, strings.NewReader("")),
		} {
			if !errors.Is(err, transport.ErrStaleTerm) || reached.Load() {
				t.Errorf("sent = %v, error = %v; want ErrStaleTerm and nothing sent", reached.Load(), err)
			}
		}
	})
}

// Heartbeats go through the main loop, so a follower cannot respond to one during a write.
func TestHeartbeatWaitsForFollowerWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := newTestNodes(t)
		members[0].mustStart(true)
		members[0].waitLeading()
		members[1].join(members[0])
		faults := injectFaults(members[2])
		members[2].join(members[0])
		writing, gate := make(chan struct{}, 100), make(chan struct{})
		faults.Configure(func(f *storetest.FaultStore) {
			f.OnStoreLogs = func([]*raft.Log) error { writing <- struct{}{}; <-gate; return nil }
		})
		if err := members[0].propose(1); err != nil {
			t.Fatal(err)
		}
		<-writing
		probe := newRawTransport(t, members[0].ClusterID())
		result := make(chan error, 1)
		go func() {
			var resp raft.AppendEntriesResponse
			result <- probe.AppendEntries("x", transport.DialAddress("", raft.ServerAddress(members[2].addr)), heartbeatRequest(0), &resp)
		}()
		synctest.Wait()
		if len(result) > 0 {
			t.Error("heartbeat returned during the write")
		}
		close(gate)
		if err := <-result; err != nil {
			t.Errorf("heartbeat failed after the write: %v", err)
		}
	})
}
