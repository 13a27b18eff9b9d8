package raftnode

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

var (
	flips     = flag.Int("flips", 20, "number of bit flips that TestFlippedBitAnywhereIsDetectedOrHarmless tries")
	flipsSeed = flag.Uint64("flips-seed", rand.Uint64(), "random seed for -flips")
)

const (
	entriesBefore = 200 // entries written before the bit flip
	entriesAfter  = 30  // entries written after it
)

// exercise starts the node, writes entries and a snapshot, and restarts it.
func (m *testNode) exercise() error {
	if err := m.start(false); err != nil {
		return err
	}
	defer m.kill()
	eventually(m.t, "the node becomes leader or stops", func() bool { return m.recorder.isLeading() || m.Err() != nil })
	for i := range uint64(entriesAfter) {
		if err := m.propose(1<<20 + i); err != nil {
			return errors.Join(err, m.Err())
		}
	}
	if err := errors.Join(m.Snapshot(m.t.Context()), m.Err(), m.close()); err != nil {
		return err
	}
	if err := m.start(false); err != nil {
		return err
	}
	return errors.Join(m.Err(), m.close())
}

func keepWholeLog(c *Config) { c.Trailing = 1 << 20 }

// readRecords returns the log up to index last. It fails if any entry is corrupt.
func (m *testNode) readRecords(last uint64) (records []LogRecord, err error) {
	err = ReadLog(m.t.Context(), m.path, m.key, func(r LogRecord) error {
		if r.Err != nil {
			return fmt.Errorf("record %d: %w", r.Index, r.Err)
		}
		if r.Index <= last {
			// Ignore the time zone, which is stored but neither checksummed nor used.
			r.Appended = time.Unix(r.Appended.Unix(), int64(r.Appended.Nanosecond()))
			records = append(records, r)
		}
		return nil
	})
	return records, err
}

// After a bit flip in any file, the node must either refuse to start or have every entry after its
// snapshot intact. The exception is the last WAL block of a killed node, where corruption looks
// like a torn write.
func TestFlippedBitAnywhereIsDetectedOrHarmless(t *testing.T) {
	for name, c := range map[string]struct {
		stop func(*testNode)
		key  encryption.KeySource
		bits int
	}{
		"killed":         {stop: (*testNode).kill, bits: *flips},
		"closed cleanly": {stop: (*testNode).mustClose, bits: *flips / 2},
		"encrypted":      {stop: (*testNode).kill, key: encryptiontest.NewSource(t), bits: *flips / 2}, // HF-18.2
	} {
		t.Run(name, func(t *testing.T) {
			testWithKnownLeak(t, func(t *testing.T) { flipBits(t, newDirFixture(t, c.key, c.stop), c.bits) })
		})
	}
}

func flipBits(t *testing.T, good dirFixture, bits int) {
	rng := rand.New(rand.NewPCG(*flipsSeed, 0))
	flipped, detected := map[string]int{}, map[string]int{}
	m := newTestNode(t)
	m.key, m.configure = good.key, keepWholeLog
	for range bits {
		noError(t, os.RemoveAll(m.path), os.CopyFS(m.path, os.DirFS(good.path)))
		file, bit := flipRandomBit(t, m.path, rng)
		flipped[file]++
		err := m.exercise()
		switch start, ok := errors.AsType[*datadir.StartError](err); {
		case ok && start.Failure != datadir.Inaccessible:
			detected[file]++
		case err != nil:
			t.Errorf("seed %d: bit %d of %s: node failed instead of refusing to start: %v", *flipsSeed, bit, file, err)
		default:
			inLastBlock := file == datadir.WALFile && bit/8/wal.PageSize == good.lastBlock
			if err := good.verifyCopy(m, inLastBlock); err != nil {
				t.Errorf("seed %d: bit %d of %s: the node has started, but %v", *flipsSeed, bit, file, err)
			}
		}
	}
	t.Logf("seed %d: flipped %v, detected %v", *flipsSeed, flipped, detected)
}

// dirFixture describes the intact data directory of a stopped node.
type dirFixture struct {
	path        string
	key         encryption.KeySource
	id, cluster string
	records     []LogRecord
	snapshot    uint64 // last index of the snapshot
	lastBlock   int    // page of the last WAL block, or -1 after a checkpoint
}

// newDirFixture creates a directory with a snapshot and a log. If stop kills the node, the second
// half of the log is only in the WAL.
func newDirFixture(t *testing.T, key encryption.KeySource, stop func(*testNode)) dirFixture {
	t.Helper()
	m := newTestNode(t)
	m.key, m.configure = key, keepWholeLog
	m.mustStart(true)
	m.waitLeading()
	for i := range uint64(entriesBefore) {
		if err := m.propose(i + 1); err != nil {
			t.Fatal(err)
		}
		switch i {
		case entriesBefore / 4:
			if err := m.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		case entriesBefore / 2:
			m.kill()
			m.mustStart(false) // startup flushes the WAL
			m.waitLeading()
		}
	}
	s, last := dirFixture{path: m.path, key: key, id: m.ID(), cluster: m.ClusterID(), lastBlock: -1}, m.AppliedIndex()
	node := m.Node
	stop(m)
	_, s.snapshot = snapshot.Newest(m.path)
	var err error
	if s.records, err = m.readRecords(last); err != nil || uint64(len(s.records)) != last {
		t.Fatalf("%d records, %v", len(s.records), err)
	}
	if node.Err() == nil { // closed cleanly
		return s
	}
	blocks, _, err := wal.ReadBlocks(filepath.Join(m.path, datadir.WALFile), wal.SegmentSize)
	if err != nil || len(blocks) < entriesBefore/3 || len(blocks) > 2*entriesBefore/3 {
		t.Fatalf("WAL has %d of %d entries, want about half: %v", len(blocks), last, err)
	}
	s.lastBlock = bytes.Index(readImage(t, m.path).wal, blocks[len(blocks)-1]) / wal.PageSize
	return s
}

// verifyCopy returns an error if the directory of m has lost or altered the fixture's data.
func (s dirFixture) verifyCopy(m *testNode, exceptLast bool) error {
	want := s.records
	if exceptLast {
		want = want[:len(want)-1]
	}
	got, err := m.readRecords(uint64(len(want)))
	if err != nil {
		return fmt.Errorf("its log cannot be read: %w", err)
	}
	for _, r := range want {
		switch present := len(got) > 0 && got[0].Index == r.Index; {
		case !present && r.Index <= s.snapshot: // covered by the snapshot
		case !present:
			return fmt.Errorf("entry %d is missing", r.Index)
		case !reflect.DeepEqual(got[0], r): //nolint:govet // Err is always nil here
			return fmt.Errorf("its log has %+v, want %+v", got[0], r)
		default:
			got = got[1:]
		}
	}
	d, err := m.openDir()
	if err != nil {
		return err
	}
	if d.NodeID() != s.id || d.ClusterID() != s.cluster {
		err = errors.New("its identity changed")
	}
	return errors.Join(err, d.Close())
}

// flipRandomBit flips one bit in a random file, favoring the log files. These are mostly zeros, so
// it picks a bit near nonzero data.
func flipRandomBit(t *testing.T, dir string, rng *rand.Rand) (file string, bit int) {
	t.Helper()
	var paths []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil && info.Size() > 0 {
				paths = append(paths, path)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	database := filepath.Join(dir, datadir.DatabaseFile)
	path := []string{database, database, filepath.Join(dir, datadir.WALFile), paths[rng.IntN(len(paths))]}[rng.IntN(4)]
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const near = 16 // bytes
	var written []int
	for at := range b {
		if b[at] != 0 {
			written = append(written, at/near*near)
		}
	}
	written = slices.Compact(written)
	from := written[rng.IntN(len(written))]
	bit = 8*from + rng.IntN(8*min(near, len(b)-from))
	b[bit/8] ^= 1 << (bit % 8)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Base(path), bit
}
