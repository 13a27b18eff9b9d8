package raftnode

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/peerport"
)

// used makes a directory that a node has run on.
func used(t *testing.T) *member {
	t.Helper()
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	if err := m.propose(1); err != nil {
		t.Fatal(err)
	}
	m.kill()
	return m
}

func (m *member) write(name, content string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.path, name), []byte(content), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// Every way in which a start can fail says what is wrong and what to do about it.
func TestEveryFailureToStartIsNamed(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(t *testing.T) *member
		failure StartFailure
		says    string // $LED is the term in which the node has led: it stands again if its vote takes long to be saved
	}{
		{"neither bootstrapped nor joined", func(t *testing.T) *member { return newMember(t) }, NotInitialised, "belongs to no cluster yet"},
		{"in use", func(t *testing.T) *member {
			m := used(t)
			d, err := OpenDir(m.path)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = d.Close() })
			return m
		}, DirectoryInUse, "is in use by another process (process "},
		{"foreign cluster", func(t *testing.T) *member {
			m := used(t)
			m.cfg = func(c *Config) { c.ClusterID = "c-other" }
			return m
		}, ForeignCluster, "not to c-other"},
		{"wrong node", func(t *testing.T) *member {
			m := used(t)
			m.cfg = func(c *Config) { c.NodeID = "n-other" }
			return m
		}, WrongNode, "not to n-other"},
		{"put together from two", func(t *testing.T) *member {
			m, other := used(t), used(t)
			b, err := os.ReadFile(filepath.Join(other.path, nodeFile))
			if err != nil {
				t.Fatal(err)
			}
			m.write(nodeFile, string(b))
			return m
		}, WrongNode, "the log belongs to node"},
		{"marked", func(t *testing.T) *member {
			m := used(t)
			m.write(damageFile, "append to the log: input/output error\n")
			return m
		}, Damaged, "is marked as damaged: append to the log: input/output error"},
		{"marked, and the mark cannot be read", func(t *testing.T) *member {
			m := used(t)
			if err := os.Mkdir(filepath.Join(m.path, damageFile), 0o700); err != nil {
				t.Fatal(err)
			}
			return m
		}, Damaged, "is marked as damaged: read "},
		{"log lost", func(t *testing.T) *member {
			m := used(t)
			if err := os.Remove(filepath.Join(m.path, logFile)); err != nil {
				t.Fatal(err)
			}
			return m
		}, Damaged, "has lost its log"},
		{"journal lost", func(t *testing.T) *member {
			m := used(t)
			if err := os.Remove(filepath.Join(m.path, journalFile)); err != nil {
				t.Fatal(err)
			}
			return m
		}, Damaged, "has lost its log (journal)"},
		{"identity lost", func(t *testing.T) *member {
			m := used(t)
			if err := os.Remove(filepath.Join(m.path, nodeFile)); err != nil {
				t.Fatal(err)
			}
			return m
		}, Damaged, "has lost its node.json"},
		{"only snapshots left", func(t *testing.T) *member {
			m := newMember(t)
			if err := os.MkdirAll(filepath.Join(m.path, snapshotDir), 0o700); err != nil {
				t.Fatal(err)
			}
			return m
		}, Damaged, "has lost its node.json"},
		{"not ours", func(t *testing.T) *member {
			m := newMember(t)
			if err := os.MkdirAll(m.path, 0o700); err != nil {
				t.Fatal(err)
			}
			m.write("thesis.odt", "")
			return m
		}, NotOurs, `is used for something else: it has "thesis.odt" in it`},
		{"identity damaged", func(t *testing.T) *member {
			m := used(t)
			m.write(nodeFile, "{")
			return m
		}, Damaged, "cannot be read"},
		{"identity changed", func(t *testing.T) *member {
			m := used(t)
			b, err := os.ReadFile(filepath.Join(m.path, nodeFile))
			if err != nil {
				t.Fatal(err)
			}
			m.write(nodeFile, strings.Replace(string(b), `"cluster_id": "c-`, `"cluster_id": "d-`, 1))
			return m
		}, Damaged, "checksum is wrong"},
		{"log entry damaged", func(t *testing.T) *member {
			m := used(t)
			flip(t, m.path, "logs", logKey(2), 8*80)
			return m
		}, Damaged, "log entry 2"},
		{"vote damaged", func(t *testing.T) *member {
			m := used(t)
			flip(t, m.path, "conf", hardStateKey, 8*3)
			return m
		}, Damaged, "record of term and vote"},
		{"term forgotten", func(t *testing.T) *member {
			m := used(t)
			change(t, m.path, "conf", func(b *bbolt.Bucket) error { return b.Delete(hardStateKey) })
			return m
		}, Damaged, "has saved term 0, and what it has is of term $LED"},
		{"term of the snapshot forgotten", func(t *testing.T) *member {
			m, _ := snapshotOf(t)
			change(t, m.path, "conf", func(b *bbolt.Bucket) error { return b.Delete(hardStateKey) })
			change(t, m.path, "logs", func(b *bbolt.Bucket) (err error) {
				for k, _ := b.Cursor().First(); k != nil && err == nil; k, _ = b.Cursor().First() {
					err = b.Delete(k)
				}
				return err
			})
			return m
		}, Damaged, "has saved term 0, and what it has is of term $LED"},
		{"log is no database", func(t *testing.T) *member {
			m := used(t)
			m.write(logFile, strings.Repeat("not a database. ", 4096))
			return m
		}, Damaged, "is damaged"},
		{"log cut off", func(t *testing.T) *member {
			m := used(t)
			m.mustStart(false)
			m.waitLeading()
			for i := range uint64(200) { // a small log may fit into what is left
				if err := m.propose(i + 2); err != nil {
					t.Fatal(err)
				}
			}
			m.kill()
			settle(t, m.path)
			if err := os.Truncate(filepath.Join(m.path, logFile), 3*4096); err != nil {
				t.Fatal(err)
			}
			return m
		}, Damaged, "is damaged"},
		{"removed", func(t *testing.T) *member {
			m := used(t)
			d, err := OpenDir(m.path)
			if err == nil {
				err = errors.Join(d.removed(), d.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
			return m
		}, Removed, "was removed from its cluster"},
		{"newer directory", func(t *testing.T) *member {
			m := used(t)
			m.write(nodeFile, `{"format":3,"node_id":"n-1","cluster_id":"c-1"}`)
			return m
		}, UnknownFormat, "has format 3"},
		{"not a directory", func(t *testing.T) *member {
			m := newMember(t)
			if err := os.WriteFile(m.path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			return m
		}, BadDirectory, "cannot be made"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := c.prepare(t)
			if strings.Contains(c.says, "$LED") {
				c.says = strings.ReplaceAll(c.says, "$LED", fmt.Sprint(slices.Max(m.seen.leading)))
			}
			err := m.start(false)
			var start *StartError
			if !errors.As(err, &start) {
				t.Fatalf("got %v", err)
			}
			if start.Failure != c.failure || !strings.Contains(err.Error(), c.says) || start.Hint() == "" {
				t.Errorf("failure %d, %q, want %d and %q", start.Failure, err, c.failure, c.says)
			}
			if !strings.Contains(err.Error(), m.path) {
				t.Errorf("%q does not name the directory", err)
			}
			if _, err := os.Lstat(filepath.Join(m.path, lockFile)); err == nil && c.failure == NotOurs {
				t.Error("it has left a file there")
			}
		})
	}
}

func TestTakenPortIsNoStart(t *testing.T) {
	m := used(t)
	other, err := peerport.Listen(peerport.Config{Listen: m.addr, NodeID: "n-x", Logger: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	var taken *peerport.ListenError
	if err := m.start(false); !errors.As(err, &taken) || !taken.Taken {
		t.Errorf("got %v", err)
	}
	_ = other.Close()
	m.mustStart(false) // the directory was given free
}

// A failed start gives the directory and the port free.
func TestFailedStartCanBeRepeated(t *testing.T) {
	m := newMember(t)
	for range 2 {
		var start *StartError
		if err := m.start(false); !errors.As(err, &start) || start.Failure != NotInitialised {
			t.Fatalf("got %v", err)
		}
	}
	m.mustStart(true)
}

func TestWipedDirectoryIsANewNode(t *testing.T) {
	m := used(t)
	id := func() string {
		d, err := OpenDir(m.path)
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
		t.Errorf("the wiped node is %q again", after)
	}
}

// Whoever a node is, and whether it was removed: a disk that lies about it must not go unnoticed.
func TestEveryFlippedBitOfTheIdentityIsNoticed(t *testing.T) {
	m := used(t)
	d, err := OpenDir(m.path)
	if err != nil {
		t.Fatal(err)
	}
	want := d.id
	good, err := os.ReadFile(d.file(nodeFile))
	if err = errors.Join(err, d.Close()); err != nil {
		t.Fatal(err)
	}
	for bit := range len(good) * 8 {
		bad := bytes.Clone(good)
		bad[bit/8] ^= 1 << (bit % 8)
		m.write(nodeFile, string(bad))
		var start *StartError
		if d, err := OpenDir(m.path); err == nil {
			if !reflect.DeepEqual(d.id, want) {
				t.Errorf("bit %d: the node is taken for %+v", bit, d.id)
			}
			_ = d.Close()
		} else if !errors.As(err, &start) || start.Failure != Damaged && start.Failure != UnknownFormat {
			t.Errorf("bit %d: %v", bit, err)
		}
	}
}

func TestBootstrapAgainChangesNothing(t *testing.T) {
	m := used(t)
	m.mustStart(true)
	m.waitLeading()
	if _, ok := m.seen.find(1); !ok {
		t.Error("what was there is gone")
	}
}

// A crash between the two writes of the very first start left a node that would never lead.
func TestFirstStartThatIsCutShortIsRepeated(t *testing.T) {
	m := newMember(t)
	faults := faulty(m)
	faults.on(func(f *faultStore) { f.store = func([]*raft.Log) error { return errDisk } })
	if err := m.start(true); err == nil {
		t.Fatal("it starts without a log")
	}
	faults.on(func(f *faultStore) { f.store = nil })
	m.mustStart(true)
	m.waitLeading()
}

// HF-6.1 A node that had joined a cluster, but was not added yet, and was started again as if it were the first one, made
// a second history with the id of the first.
func TestNodeThatJoinsFoundsNoSecondHistory(t *testing.T) {
	m := newMember(t)
	dir, err := OpenDir(m.path)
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
}

func TestJoinNotesTheClusterOnce(t *testing.T) {
	d, err := OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	if err := errors.Join(d.Join("c-1"), d.Join("c-1")); err != nil {
		t.Fatal(err)
	}
	var start *StartError
	if err := d.Join("c-2"); !errors.As(err, &start) || start.Failure != ForeignCluster {
		t.Errorf("got %v", err)
	}
	if err := d.Bootstrap(); err != nil || d.ClusterID() != "c-1" {
		t.Errorf("cluster %s, %v", d.ClusterID(), err)
	}
}

// A disk that syncs nothing did not take the mark of damage either, and the node started again with data
// that only the memory of the machine had.
func TestDamageIsMarkedOnADiskThatSyncsNothing(t *testing.T) {
	path := t.TempDir()
	dir, err := OpenDir(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(path, damageFile+".tmp"), 0o700); err != nil { // the durable way fails
		t.Fatal(err)
	}
	if err := dir.markDamaged(errors.New("fsync: input/output error")); err != nil {
		t.Errorf("mark: %v", err)
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	var start *StartError
	if _, err := OpenDir(path); !errors.As(err, &start) || start.Failure != Damaged {
		t.Errorf("opened again: %v", err)
	}
}

func TestMembershipIsNotedAgainAfterAWriteThatFailed(t *testing.T) {
	d, err := OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	inTheWay := d.file(nodeFile + tmpSuffix)
	if err := errors.Join(d.Join("c-1"), os.Mkdir(inTheWay, 0o700)); err != nil || d.added() == nil {
		t.Fatalf("the write has not failed: %v", err)
	}
	if err := errors.Join(os.Remove(inTheWay), d.added(), d.load("")); err != nil || d.id.Arrival != "" {
		t.Errorf("the directory says %q: %v", d.id.Arrival, err)
	}
}
