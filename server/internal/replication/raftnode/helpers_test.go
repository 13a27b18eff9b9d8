package raftnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// network connects the nodes of all tests.
var network = new(memnet.Network)

const testTimeout = 30 * time.Second

// testNode is a node that a test can stop and restart on the same directory and address. The
// embedded Node is nil while it is stopped.
type testNode struct {
	t           testing.TB
	path        string
	addr        string
	startTiming Timing
	configure   func(*Config)
	key         encryption.KeySource
	network     peerport.Network

	*Node
	port     *peerport.Port
	recorder *recorder
	fatalErr chan error
}

// recorder is an Observer and a journal.Consumer that records its calls.
type recorder struct {
	journal.NopConsumer
	mu          sync.Mutex
	applied     []journal.Entry
	disabled    bool
	leaderTerms []uint64
	leads       bool
	restored    int
}

func (r *recorder) Applied(e *journal.Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.disabled {
		a := *e
		a.Effects.Results = slices.Clone(a.Effects.Results)
		r.applied = append(r.applied, a)
	}
}

func (r *recorder) Restored(journal.Snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restored++
}

// disable discards the recorded entries and stops recording new ones.
func (r *recorder) disable() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.applied, r.disabled = nil, true
}

func (r *recorder) Leading(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaderTerms, r.leads = append(r.leaderTerms, term), true
}

func (r *recorder) Following() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leads = false
}

func (r *recorder) restores() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.restored
}

func (r *recorder) isLeading() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leads
}

func (r *recorder) find(proposal uint64) (journal.Entry, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.applied {
		if a.Proposal == proposal {
			return a, true
		}
	}
	return journal.Entry{}, false
}

func discardLogger() *slog.Logger { return slog.New(slog.DiscardHandler) }

// diskImage holds the contents of a node's log files.
type diskImage struct{ database, wal []byte }

func readImage(t *testing.T, dir string) diskImage {
	t.Helper()
	database, databaseErr := os.ReadFile(filepath.Join(dir, datadir.DatabaseFile))
	walBytes, walErr := os.ReadFile(filepath.Join(dir, datadir.WALFile))
	if err := errors.Join(databaseErr, walErr); err != nil {
		t.Fatal(err)
	}
	return diskImage{database, walBytes}
}

// newTestNode returns an unstarted node for a synctest bubble.
func newTestNode(t *testing.T) *testNode {
	return &testNode{t: t, path: filepath.Join(memdir.New(t), "data"), addr: network.FreeAddr(), network: network, startTiming: LAN}
}

// newTestNodes returns three unstarted nodes.
func newTestNodes(t *testing.T) []*testNode {
	return []*testNode{newTestNode(t), newTestNode(t), newTestNode(t)}
}

// newSystemNode returns an unstarted node with a real disk and socket, for measurements.
func newSystemNode(t testing.TB) *testNode {
	return &testNode{t: t, path: filepath.Join(t.TempDir(), "data"), addr: ports.For(t), startTiming: LAN}
}

func (m *testNode) openDir() (*datadir.Dir, error) {
	return datadir.OpenWith(context.Background(), m.path, datadir.Options{Key: m.key})
}

func (m *testNode) start(bootstrap bool) error {
	dir, err := m.openDir()
	if err != nil {
		return err
	}
	if bootstrap {
		if err := dir.Bootstrap(); err != nil {
			return err
		}
	}
	m.port, err = peerport.Listen(peerport.Config{
		Listen: m.addr, NodeID: dir.NodeID(), ClusterID: dir.ClusterID(), Network: m.network, Logger: discardLogger()})
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	m.recorder, m.fatalErr = &recorder{}, make(chan error, 1)
	fatalErr := m.fatalErr
	cfg := Config{
		Dir: dir, Streams: m.port.Raft(), Bootstrap: bootstrap, Timing: m.startTiming, Logger: discardLogger(),
		Observer: m.recorder, Consumer: m.recorder, OnFatal: func(err error) { fatalErr <- err },
	}
	if m.configure != nil {
		m.configure(&cfg)
	}
	m.Node, err = Open(cfg)
	if err != nil {
		_ = m.port.Close()
		m.Node = nil
	}
	return err
}

func (m *testNode) mustStart(bootstrap bool) {
	m.t.Helper()
	if err := m.start(bootstrap); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(m.kill)
}

// kill stops the node and leaves its files as a crash would.
func (m *testNode) kill() {
	if m.Node != nil {
		m.stop(errors.New("killed")) // a failed node skips the WAL checkpoint
		_ = m.close()
	}
}

// mustClose shuts the node down cleanly.
func (m *testNode) mustClose() {
	m.t.Helper()
	if err := m.close(); err != nil {
		m.t.Fatal(err)
	}
}

func (m *testNode) close() error {
	err := m.Close()
	_ = m.port.Close()
	m.Node = nil
	return err
}

// waitFatal waits for the node to fail and returns the error.
func (m *testNode) waitFatal() error {
	m.t.Helper()
	select {
	case err := <-m.fatalErr:
		return err
	case <-time.After(testTimeout):
		m.t.Fatal("timed out waiting for a fatal error")
		return nil
	}
}

var eventually = poll.Poller{Interval: 2 * time.Millisecond, Timeout: testTimeout}.Until

// immediately fails the test unless done is true once the nodes are idle, without any time passing.
func immediately(t testing.TB, what string, done func() bool) {
	t.Helper()
	synctest.Wait()
	if !done() {
		t.Fatalf("want without delay: %s", what)
	}
}

func (m *testNode) waitLeading() {
	m.t.Helper()
	eventually(m.t, "the node becomes leader", func() bool { return m.recorder.isLeading() })
}

func openSessionCommands(n uint64) []lockcmd.Command {
	return []lockcmd.Command{&lockcmd.OpenSession{
		Namespace: "default", TTL: 30_000, Nonce: fmt.Sprintf("nonce-%d", n)}}
}

// propose commits an entry that opens a session.
func (m *testNode) propose(proposal uint64) error {
	return m.Propose(logcodec.Entry{Proposal: proposal, Version: lockcmd.MaxSemanticsVersion, Stamp: int64(proposal), Commands: openSessionCommands(proposal)}).Err()
}

// divergentBatch is applied directly to one replica's table to make it diverge.
var divergentBatch = lockcmd.Batch{Index: 1, Version: 1, Commands: openSessionCommands(1 << 40)}

// startCluster starts three voters, of which the first is the leader.
func startCluster(t *testing.T, cfg func(*Config)) []*testNode {
	t.Helper()
	return startMembers(cfg, newTestNodes(t)...)
}

// startMembers makes a cluster of unstarted nodes.
func startMembers(cfg func(*Config), members ...*testNode) []*testNode {
	for i, m := range members {
		m.configure = cfg
		if i == 0 {
			m.mustStart(true)
			m.waitLeading()
			continue
		}
		m.join(members[0])
	}
	return members
}

// startEmpty starts a joining node without adding it to the cluster.
func (m *testNode) startEmpty(clusterID string) {
	m.t.Helper()
	dir, err := m.openDir()
	if err == nil {
		err = errors.Join(dir.Join(clusterID), dir.Close())
	}
	if err != nil {
		m.t.Fatal(err)
	}
	m.mustStart(false)
}

// join starts a member with an empty directory and makes it a voter.
func (m *testNode) join(leader *testNode) {
	m.t.Helper()
	m.startEmpty(leader.ClusterID())
	ctx, cancel := context.WithTimeout(m.t.Context(), testTimeout)
	defer cancel()
	if err := leader.AddLearner(ctx, m.ID(), m.addr); err != nil {
		m.t.Fatal(err)
	}
	eventually(m.t, "promoted", func() bool { return leader.Promote(ctx, m.ID()) == nil })
	eventually(m.t, "the new voter has the whole log", func() bool { return m.raft.LastIndex() == leader.raft.LastIndex() })
}

func waitForLeader(t testing.TB, members []*testNode) *testNode {
	t.Helper()
	var leader *testNode
	eventually(t, "a leader is elected", func() bool {
		for _, m := range members {
			if m.Node != nil && m.recorder.isLeading() && m.State() == Leader {
				leader = m
				return true
			}
		}
		return false
	})
	return leader
}

// waitForConvergence waits until all members have the same applied index and state hash.
func waitForConvergence(t *testing.T, members []*testNode) {
	t.Helper()
	eventually(t, "state hashes converge", func() bool {
		for _, m := range members[1:] {
			if m.StateHash() != members[0].StateHash() {
				return false
			}
		}
		return true
	})
	// The table changes before the consumers are called, and the applied index after that.
	for _, m := range members {
		if err := m.WaitApplied(t.Context(), m.StateHash().Index); err != nil {
			t.Fatal(err)
		}
	}
}

func openStore(dir string) (wal.Store, error) { return logstore.Open(dir, storetest.IgnoreReport) }

// injectFaults makes m use a FaultStore from its next start.
func injectFaults(m *testNode) *storetest.FaultStore {
	f := &storetest.FaultStore{}
	m.configure = func(c *Config) {
		c.OpenStore = func(dir string) (wal.Store, error) {
			s, err := openStore(dir)
			f.Store = s
			return f, err
		}
	}
	return f
}
