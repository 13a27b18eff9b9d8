package raftnode

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

var errDisk = &os.PathError{Op: "fdatasync", Path: datadir.DatabaseFile, Err: syscall.EIO}

// expectCorruptionStop checks that the node stops for reason, rejects proposals, marks its
// directory and cannot restart.
func (m *testNode) expectCorruptionStop(reason string) {
	m.t.Helper()
	err := m.waitFatal()
	if !datadir.IsCorruption(err) || !strings.Contains(err.Error(), reason) {
		m.t.Errorf("unexpected fatal error: %v", err)
	}
	<-m.Done()
	if !errors.Is(m.Err(), err) {
		m.t.Errorf("unexpected Node.Err: %v", m.Err())
	}
	if err := m.propose(1 << 50); !errors.Is(err, ErrNotDone) {
		m.t.Errorf("proposal after the failure: got %v, want ErrNotDone", err)
	}
	m.kill()
	mark, err := os.ReadFile(filepath.Join(m.path, datadir.CorruptionMarker))
	if err != nil || !strings.Contains(string(mark), reason) {
		m.t.Errorf("corruption marker = %q, %v", mark, err)
	}
	var start *datadir.StartError
	if err := m.start(false); !errors.As(err, &start) || start.Failure != datadir.Corrupt || !strings.Contains(start.Error(), reason) {
		m.t.Errorf("restart was not rejected as expected: %v", err)
	}
}

// HF-10.4: a leader whose disk fails stops, and the other nodes continue without data loss.
func TestLeaderStopsOnStorageError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults [3]*storetest.FaultStore
		members := newTestNodes(t)
		for i, m := range members {
			faults[i] = injectFaults(m)
			if i == 0 {
				m.mustStart(true)
				m.waitLeading()
			} else {
				m.join(members[0])
			}
		}
		if err := members[0].propose(1); err != nil {
			t.Fatal(err)
		}
		faults[0].Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = func([]*raft.Log) error { return errDisk } })
		if err := members[0].propose(2); !errors.Is(err, ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
		members[0].expectCorruptionStop("append to the log")
		rest := members[1:]
		eventually(t, "the remaining nodes commit an entry", func() bool { return waitForLeader(t, rest).propose(3) == nil })
		waitForConvergence(t, rest)
		if _, ok := waitForLeader(t, rest).recorder.find(1); !ok {
			t.Error("an acknowledged entry is lost")
		}
	})
}

func TestFollowerStopsOnStorageError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := newTestNodes(t)
		members[0].mustStart(true)
		members[0].waitLeading()
		members[1].join(members[0])
		faults := injectFaults(members[2])
		members[2].join(members[0])
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = func([]*raft.Log) error { return errDisk } })
		if err := members[0].propose(1); err != nil {
			t.Errorf("proposal with a healthy majority failed: %v", err)
		}
		members[2].expectCorruptionStop("append to the log")
	})
}

func TestNodeStopsIfItsVoteCannotBeSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := newTestNodes(t)
		members[0].mustStart(true)
		members[0].waitLeading()
		members[1].join(members[0])
		faults := injectFaults(members[2])
		members[2].join(members[0])
		faults.Configure(func(f *storetest.FaultStore) { f.OnSet = func([]byte) error { return errDisk } })
		members[0].kill() // forces an election
		members[2].expectCorruptionStop("save term and vote")
	})
}

// A full disk corrupts nothing, so the node can restart once there is space.
func TestFullDiskStopsNodeWithoutCorruptionMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		faults := injectFaults(m)
		m.mustStart(true)
		m.waitLeading()
		if err := m.propose(1); err != nil {
			t.Fatal(err)
		}
		full := &os.PathError{Op: "write", Path: datadir.DatabaseFile, Err: syscall.ENOSPC}
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = func([]*raft.Log) error { return full } })
		if err := m.propose(2); !errors.Is(err, ErrUnknown) {
			t.Errorf("unexpected error value: %v", err)
		}
		if err := m.waitFatal(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("unexpected fatal error: %v", err)
		}
		m.kill()
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = nil })
		m.mustStart(false)
		m.waitLeading()
		if _, ok := m.recorder.find(1); !ok {
			t.Error("an acknowledged entry was lost")
		}
		if err := m.propose(3); err != nil {
			t.Error(err)
		}
	})
}

// After ENOSPC from a sync, the page cache may hold data that never reached the disk.
func TestFullDiskDuringSyncIsCorruption(t *testing.T) {
	for name, failed := range map[string]error{
		"WAL":      os.NewSyscallError("fdatasync", syscall.ENOSPC),
		"database": syscall.EDQUOT, // as bbolt returns it
		"file":     &os.PathError{Op: "sync", Path: datadir.DatabaseFile, Err: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newTestNode(t)
				faults := injectFaults(m)
				m.mustStart(true)
				m.waitLeading()
				faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = func([]*raft.Log) error { return failed } })
				if err := m.propose(1); !errors.Is(err, ErrUnknown) {
					t.Errorf("unexpected error value: %v", err)
				}
				m.expectCorruptionStop("append to the log")
			})
		})
	}
}

// Adding a learner makes the leader read its old entries.
func TestCorruptEntryReadAtRuntimeStopsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, added := newTestNode(t), newTestNode(t)
		faults := injectFaults(leader)
		leader.mustStart(true)
		leader.waitLeading()
		for i := range uint64(50) {
			if err := leader.propose(i + 1); err != nil {
				t.Fatal(err)
			}
		}
		faults.Configure(func(f *storetest.FaultStore) {
			f.OnGetLog = func(l *raft.Log) {
				if l.Index == 20 {
					l.Data[len(l.Data)/2] ^= 1
				}
			}
		})
		added.startEmpty(leader.ClusterID())
		_ = leader.AddLearner(t.Context(), added.ID(), added.addr) // the leader may stop before it responds
		leader.expectCorruptionStop("log entry 20: checksum mismatch")
	})
}

func TestPanicInApplyStopsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		m.fsm.mu.Lock()
		m.fsm.table = nil
		m.fsm.mu.Unlock()
		if err := m.propose(1); !errors.Is(err, ErrUnknown) {
			t.Errorf("unexpected error value: %v", err)
		}
		if err := m.waitFatal(); datadir.IsCorruption(err) || !strings.Contains(err.Error(), "cannot be applied") {
			t.Errorf("unexpected fatal error: %v", err)
		}
		if _, ok := m.recorder.find(1); ok {
			t.Error("entry was reported as applied")
		}
	})
}

func TestUndecodableCommittedEntryStopsNode(t *testing.T) {
	frameVersion := mustEncode(t, logcodec.Entry{})[0]
	for name, c := range map[string]struct {
		frame   []byte
		corrupt bool
	}{
		"corrupt":         {[]byte{frameVersion, 1, 2, 3, 4, 5}, true},
		"newer format":    {[]byte{frameVersion + 1, 1, 2, 3, 4, 5}, false},
		"newer semantics": {mustEncode(t, logcodec.Entry{Version: lockcmd.MaxSemanticsVersion + 1}), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newTestNode(t)
				m.mustStart(true)
				m.waitLeading()
				go func() { _ = m.raft.Apply(c.frame, 0).Error() }()
				if err := m.waitFatal(); datadir.IsCorruption(err) != c.corrupt || !datadir.IsClassified(err) {
					t.Errorf("unexpected fatal error: %v", err)
				}
			})
		})
	}
}

func mustEncode(t *testing.T, e logcodec.Entry) []byte {
	t.Helper()
	b, err := logcodec.Encode(e)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Heartbeats do not touch the disk, so only the watchdog can make such a leader step down.
func TestLeaderWithStalledDiskIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := newTestNodes(t)
		faults := injectFaults(members[0])
		members[0].startTiming.DiskStuck = time.Hour
		members[0].mustStart(true)
		members[0].waitLeading()
		for _, m := range members[1:] {
			m.join(members[0])
		}
		release := faults.Stall(t)
		hanging := members[0].Propose(logcodec.Entry{Proposal: 1, Version: 1, Commands: openSessionCommands(1)})
		rest := members[1:]
		eventually(t, "the remaining nodes commit an entry", func() bool { return waitForLeader(t, rest).propose(2) == nil })
		release()
		if err := hanging.Err(); !errors.Is(err, ErrUnknown) {
			t.Errorf("stalled proposal: got %v, want ErrUnknown", err)
		}
		eventually(t, "the old leader becomes a follower", func() bool { return members[0].State() == Follower })
		waitForConvergence(t, members)
	})
}

func TestStuckDiskStopsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		faults := injectFaults(m)
		m.mustStart(true)
		m.waitLeading()
		release := faults.Stall(t)
		m.Propose(logcodec.Entry{Proposal: 1, Version: 1, Commands: openSessionCommands(1)})
		if err := m.waitFatal(); datadir.IsCorruption(err) || !strings.Contains(err.Error(), "append to the log did not finish") {
			t.Errorf("unexpected fatal error: %v", err)
		}
		if err := m.Close(); err == nil || !strings.Contains(err.Error(), "did not close") {
			t.Errorf("close: %v", err)
		}
		release()
		m.kill()
		synctest.Wait() // until the abandoned Close has unlocked the directory
		m.mustStart(false)
	})
}
