package raftnode

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

var (
	flips     = flag.Int("flips", 20, "number of bit flips that TestFlippedBitAnywhereIsDetectedOrHarmless tries")
	flipsSeed = flag.Uint64("flips-seed", rand.Uint64(), "random seed for -flips")
)

// flippedDirEnv passes a corrupt directory to a child process, which isolates crashes from the
// test.
const flippedDirEnv = "HOLDFAST_TEST_FLIPPED_DIR"

// flippedKeyEnv names the key file, in the test and in its child, if the directory is encrypted.
const flippedKeyEnv = "HOLDFAST_TEST_FLIPPED_KEY"

func flippedKey() encryption.KeySource {
	return encryption.KeySource{Location: os.Getenv(flippedKeyEnv)}
}

func openFlipped(path string) (*datadir.Dir, error) {
	return datadir.OpenWith(context.Background(), path, datadir.Options{Key: flippedKey()})
}

const (
	entriesBefore = 200 // entries written before the bit flip
	entriesAfter  = 30  // entries written after it
)

// exitRejected is the child's exit code if the node refused to start with a diagnosis.
const exitRejected = 10

func exitCodeOf(err error) int {
	var start *datadir.StartError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &start) && start.Failure != datadir.Inaccessible:
		return exitRejected
	}
	return 1
}

// exerciseDir starts a node, writes entries and a snapshot, and restarts it.
func exerciseDir(path string) error {
	if err := writeAndSnapshot(path); err != nil {
		return err
	}
	dir, err := openFlipped(path)
	if err != nil {
		return err
	}
	return withNode(dir, func(*Node) error { return nil })
}

func writeAndSnapshot(path string) error {
	dir, err := openFlipped(path)
	if err != nil {
		return err
	}
	return withNode(dir, func(n *Node) error {
		for end := time.Now().Add(testTimeout); n.State() != Leader; time.Sleep(time.Millisecond) {
			if time.Now().After(end) || n.Err() != nil {
				return errors.Join(n.Err(), errors.New("node did not become leader"))
			}
		}
		for i := range uint64(entriesAfter) {
			e := logcodec.Entry{Proposal: i, Version: lockcmd.MaxSemanticsVersion, Stamp: 1 << 30, Commands: openSessionCommands(1<<20 + i)}
			if err := n.Propose(e).Err(); err != nil {
				return err
			}
		}
		return n.Snapshot(context.Background())
	})
}

func withNode(dir *datadir.Dir, use func(*Node) error) error {
	port, err := peerport.Listen(peerport.Config{
		Listen: "127.0.0.1:0", NodeID: dir.NodeID(), ClusterID: dir.ClusterID(), Logger: discardLogger()})
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	defer func() { _ = port.Close() }()
	timing := singleTiming
	timing.Propose, timing.DiskSlow, timing.DiskStuck = testTimeout, time.Hour, time.Hour // tolerate a slow disk
	n, err := Open(Config{Dir: dir, Streams: port.Raft(), Timing: timing, Logger: discardLogger(), Trailing: 1 << 20})
	if err != nil {
		return err
	}
	return errors.Join(use(n), n.Err(), n.Close())
}

// readRecords returns the log up to index last. It fails if any entry is corrupt.
func readRecords(path string, last uint64) (records []LogRecord, err error) {
	err = ReadLog(context.Background(), path, flippedKey(), func(r LogRecord) error {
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
	t.Run("killed", func(t *testing.T) { flipBits(t, newDirFixture(t, (*testNode).kill), *flips) })
	t.Run("closed cleanly", func(t *testing.T) { flipBits(t, newDirFixture(t, (*testNode).mustClose), *flips/2) })
	t.Run("encrypted", func(t *testing.T) { // HF-18.2
		t.Setenv(flippedKeyEnv, encryptiontest.NewSource(t).Location)
		flipBits(t, newDirFixture(t, (*testNode).kill), *flips/2)
	})
}

func flipBits(t *testing.T, good dirFixture, bits int) {
	rng := rand.New(rand.NewPCG(*flipsSeed, 0))
	flipped, detected := map[string]int{}, map[string]int{}
	for range bits {
		path := filepath.Join(t.TempDir(), "flipped")
		if err := os.CopyFS(path, os.DirFS(good.path)); err != nil {
			t.Fatal(err)
		}
		file, bit := flipRandomBit(t, path, rng)
		flipped[file]++
		ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
		cmd := exec.CommandContext(ctx, os.Args[0])
		cmd.Env = append(os.Environ(), flippedDirEnv+"="+path)
		out, err := cmd.CombinedOutput()
		late := ctx.Err()
		cancel()
		switch {
		case late != nil:
			t.Errorf("seed %d: bit %d of %s: the node hangs: %s", *flipsSeed, bit, file, out)
		case err != nil && cmd.ProcessState.ExitCode() != exitRejected:
			t.Errorf("seed %d: bit %d of %s: node failed instead of refusing to start: %s", *flipsSeed, bit, file, out)
		case err != nil:
			detected[file]++
		default:
			inLastBlock := file == datadir.WALFile && bit/8/wal.PageSize == good.lastBlock
			if err := good.verifyCopy(path, inLastBlock); err != nil {
				t.Errorf("seed %d: bit %d of %s: the node has started, but %v", *flipsSeed, bit, file, err)
			}
		}
		_ = os.RemoveAll(path) // a thousand copies would fill the disk
	}
	t.Logf("seed %d: flipped %v, detected %v", *flipsSeed, flipped, detected)
}

// dirFixture describes the intact data directory of a stopped node.
type dirFixture struct {
	path        string
	id, cluster string
	records     []LogRecord
	snapshot    uint64 // last index of the snapshot
	lastBlock   int    // page of the last WAL block, or -1 after a checkpoint
}

// newDirFixture creates a directory with a snapshot and a log. If stop kills the node, the second
// half of the log is only in the WAL.
func newDirFixture(t *testing.T, stop func(*testNode)) dirFixture {
	t.Helper()
	m := newTestNode(t)
	m.key = flippedKey()
	m.configure = func(c *Config) { c.Trailing = 1 << 20 } // keep the whole log for comparison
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
	s, last := dirFixture{path: m.path, id: m.ID(), cluster: m.ClusterID(), lastBlock: -1}, m.AppliedIndex()
	node := m.Node
	stop(m)
	_, s.snapshot = snapshot.Newest(m.path)
	var err error
	if s.records, err = readRecords(m.path, last); err != nil || uint64(len(s.records)) != last {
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

// verifyCopy returns an error if the directory at path has lost or altered the fixture's data.
func (s dirFixture) verifyCopy(path string, exceptLast bool) error {
	want := s.records
	if exceptLast {
		want = want[:len(want)-1]
	}
	got, err := readRecords(path, uint64(len(want)))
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
	d, err := openFlipped(path)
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
