package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
)

// stoppedNode returns a node that committed one proposal and was then killed.
func stoppedNode(t *testing.T) *testNode {
	t.Helper()
	m := newTestNode(t)
	m.mustStart(true)
	m.waitLeading()
	if err := m.propose(1); err != nil {
		t.Fatal(err)
	}
	m.kill()
	return m
}

func (m *testNode) writeFile(name, content string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.path, name), []byte(content), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// Every start failure must name the problem and the directory, and have a hint.
func TestStartErrors(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(t *testing.T) *testNode
		failure datadir.StartFailure
		message string // $TERM stands for the node's last leader term
	}{
		{"neither bootstrapped nor joined", func(t *testing.T) *testNode { return newTestNode(t) }, datadir.NotInitialized, "does not belong to a cluster yet"},
		{"in use", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			d, err := datadir.Open(m.path)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = d.Close() })
			return m
		}, datadir.InUse, "is in use by another process (process "},
		{"foreign cluster", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			m.configure = func(c *Config) { c.ClusterID = "c-other" }
			return m
		}, datadir.WrongCluster, "not to c-other"},
		{"wrong node", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			m.configure = func(c *Config) { c.NodeID = "n-other" }
			return m
		}, datadir.WrongNode, "not to n-other"},
		{"files of two nodes", func(t *testing.T) *testNode {
			m, other := stoppedNode(t), stoppedNode(t)
			b, err := os.ReadFile(filepath.Join(other.path, datadir.NodeFile))
			if err != nil {
				t.Fatal(err)
			}
			m.writeFile(datadir.NodeFile, string(b))
			return m
		}, datadir.WrongNode, "the log belongs to node"},
		{"corruption marker", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			m.writeFile(datadir.CorruptionMarker, "append to the log: input/output error\n")
			return m
		}, datadir.Corrupt, "is marked as corrupt: append to the log: input/output error"},
		{"unreadable corruption marker", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			if err := os.Mkdir(filepath.Join(m.path, datadir.CorruptionMarker), 0o700); err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Corrupt, "is marked as corrupt: read "},
		{"log lost", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			if err := os.Remove(filepath.Join(m.path, datadir.DatabaseFile)); err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Corrupt, "is missing its log"},
		{"WAL lost", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			if err := os.Remove(filepath.Join(m.path, datadir.WALFile)); err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Corrupt, "is missing its log (raft.wal)"},
		{"identity lost", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			if err := os.Remove(filepath.Join(m.path, datadir.NodeFile)); err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Corrupt, "is missing its node.json"},
		{"only snapshots left", func(t *testing.T) *testNode {
			m := newTestNode(t)
			if err := os.MkdirAll(filepath.Join(m.path, datadir.SnapshotDir), 0o700); err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Corrupt, "is missing its node.json"},
		{"foreign files", func(t *testing.T) *testNode {
			m := newTestNode(t)
			if err := os.MkdirAll(m.path, 0o700); err != nil {
				t.Fatal(err)
			}
			m.writeFile("thesis.odt", "")
			return m
		}, datadir.ForeignFiles, `is not a Holdfast data directory: it contains "thesis.odt"`},
		{"identity corrupt", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			m.writeFile(datadir.NodeFile, "{")
			return m
		}, datadir.Corrupt, "cannot be read"},
		{"identity changed", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			b, err := os.ReadFile(filepath.Join(m.path, datadir.NodeFile))
			if err != nil {
				t.Fatal(err)
			}
			m.writeFile(datadir.NodeFile, strings.Replace(string(b), `"cluster_id": "c-`, `"cluster_id": "d-`, 1))
			return m
		}, datadir.Corrupt, "checksum mismatch"},
		{"log entry corrupt", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			storetest.FlipBit(t, m.path, "logs", storetest.LogKey(2), 8*80)
			return m
		}, datadir.Corrupt, "log entry 2"},
		{"vote corrupt", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			storetest.FlipBit(t, m.path, "conf", logstore.HardStateKey, 8*3)
			return m
		}, datadir.Corrupt, "term and vote record"},
		{"saved term behind the log", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			storetest.UpdateBucket(t, m.path, "conf", func(b *bbolt.Bucket) error { return b.Delete(logstore.HardStateKey) })
			return m
		}, datadir.Corrupt, "saved term 0 is lower than the log's term $TERM"},
		{"saved term behind the snapshot", func(t *testing.T) *testNode {
			m, _ := stoppedNodeWithSnapshot(t)
			storetest.UpdateBucket(t, m.path, "conf", func(b *bbolt.Bucket) error { return b.Delete(logstore.HardStateKey) })
			storetest.UpdateBucket(t, m.path, "logs", func(b *bbolt.Bucket) (err error) {
				for k, _ := b.Cursor().First(); k != nil && err == nil; k, _ = b.Cursor().First() {
					err = b.Delete(k)
				}
				return err
			})
			return m
		}, datadir.Corrupt, "saved term 0 is lower than the log's term $TERM"},
		{"database overwritten", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			m.writeFile(datadir.DatabaseFile, strings.Repeat("not a database. ", 4096))
			return m
		}, datadir.Corrupt, "is corrupt"},
		{"database truncated", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			m.mustStart(false)
			m.waitLeading()
			for i := range uint64(200) { // a short log could survive the truncation
				if err := m.propose(i + 2); err != nil {
					t.Fatal(err)
				}
			}
			m.kill()
			storetest.Checkpoint(t, m.path)
			if err := os.Truncate(filepath.Join(m.path, datadir.DatabaseFile), 3*4096); err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Corrupt, "is corrupt"},
		{"removed", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			d, err := datadir.Open(m.path)
			if err == nil {
				err = errors.Join(d.MarkRemoved(), d.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Removed, "was removed from its cluster"},
		{"newer directory", func(t *testing.T) *testNode {
			m := stoppedNode(t)
			m.writeFile(datadir.NodeFile, `{"format":4,"node_id":"n-1","cluster_id":"c-1"}`)
			return m
		}, datadir.UnsupportedFormat, "has format 4"},
		{"not a directory", func(t *testing.T) *testNode {
			m := newTestNode(t)
			if err := os.WriteFile(m.path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			return m
		}, datadir.Inaccessible, "cannot be created"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := c.prepare(t)
				if strings.Contains(c.message, "$TERM") {
					c.message = strings.ReplaceAll(c.message, "$TERM", fmt.Sprint(slices.Max(m.recorder.leaderTerms)))
				}
				err := m.start(false)
				var start *datadir.StartError
				if !errors.As(err, &start) {
					t.Fatalf("unexpected error value: %v", err)
				}
				if start.Failure != c.failure || !strings.Contains(err.Error(), c.message) || start.Hint() == "" {
					t.Errorf("failure %d, %q, want %d and %q", start.Failure, err, c.failure, c.message)
				}
				if !strings.Contains(err.Error(), m.path) {
					t.Errorf("%q does not name the directory", err)
				}
				if _, err := os.Lstat(filepath.Join(m.path, datadir.LockFile)); err == nil && c.failure == datadir.ForeignFiles {
					t.Error("lock file was created in a foreign directory")
				}
			})
		})
	}
}

func TestStartFailsWhenPortIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := stoppedNode(t)
		other, err := peerport.Listen(peerport.Config{Listen: m.addr, Network: network, NodeID: "n-x", Logger: discardLogger()})
		if err != nil {
			t.Fatal(err)
		}
		var taken *peerport.ListenError
		if err := m.start(false); !errors.As(err, &taken) || !taken.InUse {
			t.Errorf("unexpected error value: %v", err)
		}
		_ = other.Close()
		m.mustStart(false) // the directory must have been unlocked
	})
}

func TestFailedStartReleasesDirectoryAndPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		for range 2 {
			var start *datadir.StartError
			if err := m.start(false); !errors.As(err, &start) || start.Failure != datadir.NotInitialized {
				t.Fatalf("unexpected error value: %v", err)
			}
		}
		m.mustStart(true)
	})
}

func TestWipedDirectoryIsANewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := stoppedNode(t)
		id := func() string {
			d, err := datadir.Open(m.path)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = d.Close() }()
			return d.NodeID()
		}
		before := id()
		if again := id(); again != before {
			t.Errorf("node %s became %s", before, again)
		}
		if err := os.RemoveAll(m.path); err != nil {
			t.Fatal(err)
		}
		if after := id(); after == before || after == "" {
			t.Errorf("node ID after the wipe = %q, want a new one", after)
		}
	})
}

func TestBootstrapIsIdempotent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := stoppedNode(t)
		m.mustStart(true)
		m.waitLeading()
		if _, ok := m.recorder.find(1); !ok {
			t.Error("existing entry was lost")
		}
	})
}

// A failure during the first start must not leave a node that looks bootstrapped but has no voters.
func TestInterruptedBootstrapIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		faults := injectFaults(m)
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = func([]*raft.Log) error { return errDisk } })
		if err := m.start(true); err == nil {
			t.Fatal("start succeeded although the log write failed")
		}
		faults.Configure(func(f *storetest.FaultStore) { f.OnStoreLogs = nil })
		m.mustStart(true)
		m.waitLeading()
	})
}

// HF-6.1: a joining node restarted with Bootstrap must not create a second cluster with the same
// ID.
func TestJoiningNodeIgnoresBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		dir, err := datadir.Open(m.path)
		if err == nil {
			err = errors.Join(dir.Join("c-1"), dir.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			m.mustStart(true)
			if members := m.Members(); len(members) != 0 || m.ClusterID() != "c-1" {
				t.Errorf("cluster %s with members %v", m.ClusterID(), members)
			}
			m.kill()
		}
	})
}

// HF-10.1: a process killed between a write and its sync leaves an entry only in the page cache.
// The next process would acknowledge that entry, so it must make it durable first.
func TestStartupMakesRecoveredEntriesDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		if err := m.propose(1); err != nil {
			t.Fatal(err)
		}
		synced := readImage(t, m.path).wal
		if err := m.propose(2); err != nil {
			t.Fatal(err)
		}
		m.kill()
		m.startTiming = Timing{Heartbeat: time.Hour, Election: time.Hour, Lease: time.Hour} // avoid writes caused by timeouts
		m.mustStart(false)
		m.kill()
		m.writeFile(datadir.WALFile, string(synced))
		m.startTiming = LAN
		m.mustStart(false)
		m.waitLeading()
		if _, ok := m.recorder.find(2); !ok {
			t.Error("recovered entry was lost after a simulated power failure")
		}
	})
}
