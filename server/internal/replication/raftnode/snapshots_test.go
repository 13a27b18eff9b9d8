package raftnode

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
)

// stoppedNodeWithSnapshot returns a stopped node and the path of its only snapshot.
func stoppedNodeWithSnapshot(t *testing.T) (m *testNode, path string) {
	t.Helper()
	m = newTestNode(t)
	m.configure = func(c *Config) { c.Trailing = 1 }
	m.mustStart(true)
	m.waitLeading()
	for i := range uint64(10) {
		if err := m.propose(i + 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	m.kill()
	found, err := filepath.Glob(filepath.Join(m.path, datadir.SnapshotDir, "*"))
	if err != nil || len(found) != 1 {
		t.Fatalf("snapshots %v, %v", found, err)
	}
	return m, found[0]
}

func flipByte(t *testing.T, path string, at int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		b[(at+len(b))%len(b)] ^= 0x10
		err = os.WriteFile(path, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Falling back to an older snapshot would miss the entries in between.
func TestCorruptSnapshotPreventsStart(t *testing.T) {
	for name, corrupt := range map[string]func(t *testing.T, path string) error{
		"content": func(t *testing.T, path string) error {
			flipByte(t, filepath.Join(path, snapshot.StateFile), 40)
			return nil
		},
		"metadata": func(t *testing.T, path string) error {
			b, err := os.ReadFile(filepath.Join(path, snapshot.MetaFile))
			if err != nil {
				return err
			}
			changed := bytes.Replace(b, []byte(`"Index":1`), []byte(`"Index":2`), 1) // still valid JSON
			if bytes.Equal(b, changed) {
				return errors.New("no index found")
			}
			return os.WriteFile(filepath.Join(path, snapshot.MetaFile), changed, 0o600)
		},
		"checksum": func(t *testing.T, path string) error {
			flipByte(t, filepath.Join(path, snapshot.ChecksumFile), 2)
			return nil
		},
		"no content":  func(_ *testing.T, path string) error { return os.Remove(filepath.Join(path, snapshot.StateFile)) },
		"no metadata": func(_ *testing.T, path string) error { return os.Remove(filepath.Join(path, snapshot.MetaFile)) },
		"content too long": func(_ *testing.T, path string) error {
			f, err := os.OpenFile(filepath.Join(path, snapshot.StateFile), os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			_, err = f.WriteString("more")
			return errors.Join(err, f.Close())
		},
		"content truncated": func(_ *testing.T, path string) error {
			return os.Truncate(filepath.Join(path, snapshot.StateFile), 30)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, path := stoppedNodeWithSnapshot(t)
				if err := corrupt(t, path); err != nil {
					t.Fatal(err)
				}
				var start *datadir.StartError
				if err := m.start(false); !errors.As(err, &start) || start.Failure != datadir.Corrupt {
					t.Fatalf("unexpected error value: %v", err)
				}
			})
		})
	}
}

// If the snapshot is corrupt, an operator may still need the stale log.
func TestStaleLogIsDroppedOnlyAfterSnapshotRestores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, path := stoppedNodeWithSnapshot(t)
		store, err := openStore(m.path)
		if err != nil {
			t.Fatal(err)
		}
		last, err := store.LastIndex()
		if err := errors.Join(err, store.DeleteRange(4, last), store.Close()); err != nil {
			t.Fatal(err)
		}
		flipByte(t, filepath.Join(path, snapshot.StateFile), 40)
		if err := m.start(false); !datadir.IsCorruption(err) {
			t.Fatalf("unexpected error value: %v", err)
		}
		if left := readTestLog(t, m.path); len(left) != 3 {
			t.Errorf("failed start left %d entries, want 3", len(left))
		}
		flipByte(t, filepath.Join(path, snapshot.StateFile), 40)
		m.mustStart(false)
		if err := m.logs.GetLog(3, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("stale entry: got %v, want ErrLogNotFound", err)
		}
	})
}

func TestUnfinishedSnapshotsAreRemovedAtStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, path := stoppedNodeWithSnapshot(t)
		dir := filepath.Dir(path)
		noChecksum, tmp := filepath.Join(dir, "9-99-1700000000000"), filepath.Join(dir, "9-98-1700000000000.tmp")
		for _, d := range []string{noChecksum, tmp} {
			if err := os.MkdirAll(d, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(d, snapshot.StateFile), []byte("half"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		m.mustStart(false)
		for _, d := range []string{noChecksum, tmp} {
			if _, err := os.Stat(d); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s was not removed", filepath.Base(d))
			}
		}
		if _, err := os.Stat(path); err != nil {
			t.Errorf("finished snapshot was removed: %v", err)
		}
	})
}

// A large snapshot on a slow disk would outlast the timeout of Close.
func TestCloseAbortsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		snap, err := m.fsm.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer snap.Release()
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		err = snap.Persist(&raft.DiscardSnapshotSink{})
		if !errors.Is(err, errSnapshotAborted) {
			t.Fatalf("Persist: got %v, want errSnapshotAborted", err)
		}
		if !isExpectedError(errors.New("failed to persist snapshot: " + err.Error())) {
			t.Error("aborted snapshot would be logged as an error")
		}
	})
}

func TestRestartFromSnapshotAndLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.configure = func(c *Config) { c.Trailing = 1 }
		m.mustStart(true)
		m.waitLeading()
		for round := range uint64(5) {
			for i := range uint64(20) {
				if err := m.propose(round*100 + i + 1); err != nil {
					t.Fatal(err)
				}
			}
			if round < 4 {
				if err := m.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		before := m.StateHash()
		found, err := filepath.Glob(filepath.Join(m.path, datadir.SnapshotDir, "*"))
		if err != nil || len(found) != snapshot.Retained {
			t.Errorf("kept %d snapshots, %v", len(found), err)
		}
		m.kill()
		m.mustStart(false)
		m.waitLeading()
		if after := m.StateHash(); after != before {
			t.Errorf("state %+v after the restart, %+v before", after, before)
		}
		if n := m.recorder.restores(); n != 1 {
			t.Errorf("observer saw %d restores, want 1", n)
		}
	})
}

func TestSnapshotPauseIsTheLongestStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		snap, err := m.fsm.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []time.Duration{time.Millisecond, 3 * time.Millisecond, 2 * time.Millisecond} {
			noError(t, snap.(*fsmSnapshot).withTableLock(func() error { time.Sleep(step); return nil }))
		}
		snap.Release()
		if got := m.SnapshotPause(); got != 3*time.Millisecond {
			t.Errorf("SnapshotPause = %v, want 3ms", got)
		}
	})
}

func TestLogSizeTriggersSnapshotAndCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.configure = func(c *Config) { c.SnapshotBytes, c.Trailing = 4<<10, 10 }
		m.mustStart(true)
		m.waitLeading()
		next := uint64(0)
		eventually(t, "the log is compacted", func() bool {
			next++
			if err := m.propose(next); err != nil {
				t.Fatal(err)
			}
			first, err := m.store.FirstIndex()
			return err == nil && first > 1
		})
	})
}

func TestLaggingFollowerIsSentASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, func(c *Config) { c.Trailing = 1 })
		leader, lagging := members[0], members[2]
		lagging.kill()
		for round := range uint64(3) {
			for i := range uint64(30) {
				if err := leader.propose(round*100 + i + 1); err != nil {
					t.Fatal(err)
				}
			}
			if err := leader.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		lagging.mustStart(false)
		waitForConvergence(t, members)
		if lagging.recorder.restores() == 0 {
			t.Error("follower caught up without a snapshot")
		}
		if err := waitForLeader(t, members).propose(1000); err != nil {
			t.Fatal(err)
		}
		waitForConvergence(t, members)
		before := lagging.StateHash()
		lagging.kill()
		lagging.mustStart(false)
		if err := lagging.WaitApplied(t.Context(), before.Index); err != nil {
			t.Fatal(err)
		}
		waitForConvergence(t, members)
	})
}

// A follower with uncommitted entries installs a later snapshot and then becomes leader. It must
// not replicate those entries to a new member.
func TestInstallDropsUncommittedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const uncommitted = 1 << 30 // first proposal ID of the uncommitted entries
		members := startCluster(t, func(c *Config) { c.Trailing = 1 })
		old, lagging := members[0], members[2]
		waitForConvergence(t, members)
		last, err := lagging.logs.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		lagging.kill()
		store, err := openStore(lagging.path)
		if err != nil {
			t.Fatal(err)
		}
		for i := last + 1; i <= 2*maxAppendEntries; i++ { // as if only this follower had received them
			entry := logcodec.Entry{Proposal: uncommitted + i, Version: lockcmd.MaxSemanticsVersion, Stamp: int64(i), Commands: openSessionCommands(uncommitted + i)}
			l := &raft.Log{Index: i, Term: old.Term(), Data: mustEncode(t, entry)}
			l.Extensions = logstore.AddChecksum(l)
			if err := store.StoreLog(l); err != nil {
				t.Fatal(err)
			}
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
		old.kill()
		old.mustStart(false)
		leader := waitForLeader(t, members)
		for round := range uint64(3) {
			for i := range uint64(maxAppendEntries) {
				if err := leader.propose(1000*round + i + 1); err != nil {
					t.Fatal(err)
				}
			}
			if err := leader.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		// Start a new term. The current term's first append is still being retried, and could truncate
		// the uncommitted entries before the snapshot arrives.
		other := members[0]
		if other == leader {
			other = members[1]
		}
		for _, to := range []*testNode{other, leader} {
			eventually(t, "the transfer target becomes leader", func() bool {
				now := waitForLeader(t, members)
				if now != to {
					_ = now.TransferLeadership(t.Context(), to.ID())
				}
				return now == to
			})
		}
		lagging.configure = nil
		lagging.mustStart(false)
		lagging.HoldLog(1) // must not keep them either
		waitForConvergence(t, members)
		if lagging.recorder.restores() == 0 {
			t.Fatal("follower caught up without a snapshot")
		}
		if err := leader.TransferLeadership(t.Context(), lagging.ID()); err != nil {
			t.Fatal(err)
		}
		lagging.waitLeading()
		fresh := newTestNode(t)
		fresh.join(lagging)
		waitForConvergence(t, append(members, fresh))
		for i := range uint64(2*maxAppendEntries + 1) {
			if _, applied := fresh.recorder.find(uncommitted + i); applied {
				t.Fatalf("uncommitted entry %d was applied", i)
			}
		}
	})
}

// leaderWithSnapshot starts a single node and snapshots its state.
func leaderWithSnapshot(t *testing.T) *testNode {
	t.Helper()
	m := newTestNode(t)
	m.mustStart(true)
	m.waitLeading()
	if err := m.propose(1); err != nil {
		t.Fatal(err)
	}
	if err := m.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	return m
}

// restoreNewest restores the newest snapshot as if the leader had just sent it.
func (m *testNode) restoreNewest() error {
	metas, err := m.snapshots.List()
	if err != nil {
		return err
	}
	_, r, err := m.snapshots.Open(metas[0].ID)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	return m.fsm.Restore(r)
}

// An InstallSnapshot request that timed out can still arrive much later.
func TestRestoreRejectsStaleSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := leaderWithSnapshot(t)
		if err := m.propose(2); err != nil {
			t.Fatal(err)
		}
		before := m.StateHash()
		if err := m.restoreNewest(); err == nil || !strings.Contains(err.Error(), "stale snapshot") {
			t.Errorf("unexpected error value: %v", err)
		}
		if after := m.StateHash(); after != before || m.Err() != nil {
			t.Errorf("state = %+v, want %+v; node error: %v", after, before, m.Err())
		}
	})
}

func TestSnapshotThresholdIsHalfSnapshotSize(t *testing.T) {
	const minBytes = 1 << 20
	for snap, log := range map[int64]int{0: minBytes, 6 * minBytes: 3 * minBytes, 100 * minBytes: maxThresholdFactor * minBytes} {
		trigger := snapshotTrigger{minBytes: minBytes, due: make(chan struct{}, 1)}
		trigger.setThreshold(snap)
		trigger.addEntry(log*3/4 - entryCost - 1)
		if len(trigger.due) > 0 {
			t.Errorf("snapshot size %d: triggered before %d bytes of log", snap, log*3/4)
		}
		trigger.addEntry(log/2 - entryCost + 1)
		if len(trigger.due) == 0 {
			t.Errorf("snapshot size %d: not triggered after %d bytes of log", snap, log*5/4)
		}
	}
}

func TestSnapshotThresholdHasJitter(t *testing.T) {
	const minBytes, nodes = 1 << 20, 200
	early := 0
	for range nodes {
		trigger := snapshotTrigger{minBytes: minBytes, due: make(chan struct{}, 1)}
		trigger.setThreshold(0)
		trigger.addEntry(minBytes - entryCost)
		early += len(trigger.due)
	}
	if early < nodes/10 || early > nodes*9/10 {
		t.Errorf("%d of %d nodes begin a snapshot before the mean", early, nodes)
	}
}
