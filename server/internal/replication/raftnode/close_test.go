package raftnode

import (
	"bytes"
	"errors"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// HF-10.1: a corrupt last WAL block looks like a torn write and is dropped. Without a checkpoint on
// Close, a single node would lose its last entry and reissue fencing tokens.
func TestCloseCheckpointsWAL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		if err := m.propose(1); err != nil {
			t.Fatal(err)
		}
		last := m.AppliedIndex()
		m.mustClose()
		walBytes := readImage(t, m.path).wal
		walBytes[len(bytes.TrimRight(walBytes, "\x00"))-1] ^= 1
		m.writeFile(datadir.WALFile, string(walBytes))
		if records, err := m.readRecords(last); err != nil || uint64(len(records)) != last {
			t.Fatalf("read %d of %d entries: %v", len(records), last, err)
		}
		m.mustStart(false)
		m.waitLeading()
		if _, ok := m.recorder.find(1); !ok {
			t.Error("last entry was lost")
		}
	})
}

// HF-10.4 also applies to the checkpoint during Close.
func TestCloseReportsCheckpointError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			err    error
			marked bool
		}{
			{syscall.EIO, true},
			{&os.PathError{Op: "write", Path: datadir.DatabaseFile, Err: syscall.ENOSPC}, false},
		} {
			m := newTestNode(t)
			faults := injectFaults(m)
			m.mustStart(true)
			m.waitLeading()
			faults.Configure(func(f *storetest.FaultStore) { f.SyncErr = c.err })
			if err := m.close(); err == nil {
				t.Errorf("Close succeeded despite %v", c.err)
			}
			if _, err := os.Stat(filepath.Join(m.path, datadir.CorruptionMarker)); errors.Is(err, os.ErrNotExist) == c.marked {
				t.Errorf("after %v: wrong corruption marker state: Stat returned %v", c.err, err)
			}
		}
	})
}

func TestCloseAfterFailureDoesNotWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		faults := injectFaults(m)
		m.mustStart(true)
		m.waitLeading()
		before := readImage(t, m.path)
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = func([]*raft.Log) error { return errDisk } })
		m.Propose(logcodec.Entry{Proposal: 1, Version: 1, Commands: openSessionCommands(1)})
		_ = m.waitFatal()
		_ = m.close()
		if after := readImage(t, m.path); !bytes.Equal(before.database, after.database) || !bytes.Equal(before.wal, after.wal) {
			t.Error("log files changed after the failure")
		}
	})
}

func TestCloseTimesOutOnStuckDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.startTiming.DiskSlow, m.startTiming.DiskStuck = time.Hour, time.Hour
		faults := injectFaults(m)
		m.mustStart(true)
		m.waitLeading()
		writing, gate := make(chan struct{}, 100), make(chan struct{})
		faults.Configure(func(f *storetest.FaultStore) {
			f.OnStoreLogs = func([]*raft.Log) error { writing <- struct{}{}; <-gate; return nil }
		})
		m.Propose(logcodec.Entry{Proposal: 1, Version: 1, Commands: openSessionCommands(1)})
		<-writing
		closed := make(chan error, 1)
		go func() { closed <- m.Close() }()
		select {
		case err := <-closed:
			if err == nil {
				t.Error("Close succeeded, want a timeout error")
			}
		case <-time.After(testTimeout):
			t.Error("Close did not return")
		}
		close(gate)
		m.kill()
	})
}

func TestCloseResolvesAllProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		node := m.Node
		futures := make(chan *Future, 1000)
		go func() {
			defer close(futures)
			for i := range uint64(1000) {
				futures <- node.Propose(logcodec.Entry{Proposal: i, Version: 1, Commands: openSessionCommands(i)})
			}
		}()
		for range 100 {
			<-futures
		}
		m.mustClose()
		for f := range futures {
			select {
			case <-f.Done():
			case <-time.After(testTimeout):
				t.Fatal("a proposal did not resolve")
			}
		}
	})
}

// At shutdown, Raft drops the futures of entries that are committed but not applied.
func TestCloseWaitsForCommittedProposals(t *testing.T) {
	path := filepath.Join(memdir.New(t), "data")
	synctest.Test(t, func(t *testing.T) {
		seen := &blockingObserver{apply: make(chan struct{})}
		node := openWithoutNetwork(t, path, seen)
		eventually(t, "the node becomes leader", seen.isLeading)
		last := node.raft.LastIndex() + 50
		for i := range uint64(50) {
			node.Propose(logcodec.Entry{Proposal: i + 1, Version: 1, Commands: openSessionCommands(i)})
		}
		immediately(t, "all entries are committed", func() bool { return node.raft.CommitIndex() == last })
		closed := make(chan error)
		go func() { closed <- node.Close() }()
		time.Sleep(LAN.Lease) // long enough for a premature shutdown
		close(seen.apply)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		if !node.gate.empty() {
			t.Errorf("%d Raft futures were never resolved", node.gate.inFlight)
		}
	})
}

// If the FSM is blocked until Raft has shut down, the barrier never resolves and its goroutine leaks.
func TestCloseDoesNotWaitForDroppedBarrier(t *testing.T) {
	testWithKnownLeak(t, func(t *testing.T) {
		closeDuringReplay(t, func(n *Node) bool { return n.State() == Stopped })
	})
}

// If the FSM keeps running, Close lets the barrier resolve. synctest fails on a leaked goroutine.
func TestCloseDrainsPendingBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closeDuringReplay(t, func(n *Node) bool { return n.fsm.halted.Load() })
	})
}

// closeDuringReplay closes a node with a pending barrier, and unblocks its FSM once resume is true.
func closeDuringReplay(t *testing.T, resume func(*Node) bool) {
	t.Helper()
	path := filepath.Join(memdir.New(t), "data")
	node, observer := startWithPendingBarrier(t, path)
	closed := make(chan error)
	go func() { closed <- node.Close() }()
	eventually(t, "shutdown progresses", func() bool { return resume(node) })
	close(observer.apply)
	if err := <-closed; err != nil {
		t.Error(err)
	}
	if len(observer.leaderTerms) > 0 {
		t.Error("Leading was called although the log was not applied")
	}
	dir, err := datadir.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	_ = dir.Close()
}

// startWithPendingBarrier restarts a node with its FSM blocked and waits until its barrier is
// committed. After shutdown, Raft applies each further batch with probability 1/2, so the log has
// 20 batches.
func startWithPendingBarrier(t *testing.T, path string) (*Node, *blockingObserver) {
	t.Helper()
	first := &recorder{}
	node := openWithoutNetwork(t, path, first)
	eventually(t, "the node becomes leader", first.isLeading)
	for range 20 {
		var last *Future
		for range maxAppendEntries {
			last = node.Propose(logcodec.Entry{Proposal: 1, Version: 1})
		}
		if err := last.Err(); err != nil {
			t.Fatal(err)
		}
	}
	barrier := node.raft.LastIndex() + 2 // after the new term's no-op entry
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	seen := &blockingObserver{apply: make(chan struct{})}
	node = openWithoutNetwork(t, path, seen)
	eventually(t, "the barrier is committed", func() bool { return node.raft.CommitIndex() == barrier })
	return node, seen
}

type consumingObserver interface {
	Observer
	journal.Consumer
}

func openWithoutNetwork(t *testing.T, path string, seen consumingObserver) *Node {
	t.Helper()
	dir, err := datadir.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	node, err := Open(Config{
		Dir: dir, Streams: noNetwork{closed: make(chan struct{})}, Bootstrap: true,
		Logger: discardLogger(), Observer: seen, Consumer: seen,
	})
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// blockingObserver blocks the FSM on the first proposal until apply is closed.
type blockingObserver struct {
	recorder
	apply chan struct{}
}

func (o *blockingObserver) Applied(a *journal.Entry) {
	if a.Proposal > 0 {
		<-o.apply
	}
}

// noNetwork implements Streams for a single node, which never dials.
type noNetwork struct {
	transport.Streams
	closed chan struct{}
}

func (n noNetwork) Accept() (net.Conn, error)      { <-n.closed; return nil, net.ErrClosed }
func (n noNetwork) Close() error                   { close(n.closed); return nil }
func (n noNetwork) Addr() net.Addr                 { return &net.TCPAddr{} }
func (n noNetwork) OnExchange(func([]byte) []byte) {}
func (n noNetwork) Answer(func(string) bool)       {}
