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

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/peerport"
)

var (
	flips     = flag.Int("flips", 20, "how many bits TestFlippedBitAnywhereIsNoticedOrMeansNothing flips")
	flipsSeed = flag.Uint64("flips-seed", rand.Uint64(), "which")
)

// flippedDir names the directory for a process that is to start on it: one that is damaged may crash it.
const flippedDir = "HOLDFAST_TEST_FLIPPED_DIR"

const (
	entriesBefore = 200 // in the log, beside a snapshot
	entriesAfter  = 30  // that are written on top of the damage
)

// refused is the exit code of a process that has said what is wrong with the directory.
const refused = 10

func exitCodeOf(err error) int {
	var start *StartError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &start) && start.Failure != BadDirectory:
		return refused
	}
	return 1
}

// useFlipped starts a node on a directory, writes to it, and reads all of it again.
func useFlipped(path string) error {
	if err := useOnce(path); err != nil {
		return err
	}
	dir, err := OpenDir(path)
	if err != nil {
		return err
	}
	return useNode(dir, func(*Node) error { return nil })
}

func useOnce(path string) error {
	dir, err := OpenDir(path)
	if err != nil {
		return err
	}
	return useNode(dir, func(n *Node) error {
		for end := time.Now().Add(patience); n.State() != Leader; time.Sleep(time.Millisecond) {
			if time.Now().After(end) || n.Err() != nil {
				return errors.Join(n.Err(), errors.New("it does not lead"))
			}
		}
		for i := range uint64(entriesAfter) {
			e := Entry{Proposal: i, Version: locktable.MaxSemanticsVersion, Stamp: 1 << 30, Commands: open(1<<20 + i)}
			if err := n.Propose(e).Err(); err != nil {
				return err
			}
		}
		return n.Snapshot(context.Background())
	})
}

func useNode(dir *Dir, use func(*Node) error) error {
	port, err := peerport.Listen(peerport.Config{
		Listen: "127.0.0.1:0", NodeID: dir.NodeID(), ClusterID: dir.ClusterID(), Logger: quiet()})
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	defer func() { _ = port.Close() }()
	timing := singleTiming
	timing.Propose, timing.DiskSlow, timing.DiskStuck = patience, time.Hour, time.Hour // a slow disk is no damaged one
	n, err := Open(Config{Dir: dir, Streams: port.Raft(), Timing: timing, Logger: quiet(), Trailing: 1 << 20})
	if err != nil {
		return err
	}
	return errors.Join(use(n), n.Err(), n.Close())
}

// recordsOf are the first records of a log, without their damage.
func recordsOf(path string, last uint64) (records []LogRecord, err error) {
	err = ReadLog(path, func(r LogRecord) error {
		if r.Err != nil {
			return fmt.Errorf("record %d: %w", r.Index, r.Err)
		}
		if r.Index <= last {
			// The database keeps a zone with the time, and a bit to spare, which nobody needs.
			r.Appended = time.Unix(r.Appended.Unix(), int64(r.Appended.Nanosecond()))
			records = append(records, r)
		}
		return nil
	})
	return records, err
}

// A disk may lie anywhere: in an entry, a vote, a snapshot, in what the database keeps for itself. A node
// refuses what it needs and cannot trust; what it starts on has every entry that it had after its snapshot, and no
// wrong one. Only the last block in the journal of a node that was killed may cost its entry: it cannot be told from a write
// that the crash has cut off.
func TestFlippedBitAnywhereIsNoticedOrMeansNothing(t *testing.T) {
	t.Run("killed", func(t *testing.T) { flipBits(t, stoppedNode(t, (*member).kill), *flips) })
	t.Run("stopped in good order", func(t *testing.T) { flipBits(t, stoppedNode(t, (*member).halt), *flips/2) })
}

func flipBits(t *testing.T, good stopped, bits int) {
	chance := rand.New(rand.NewPCG(*flipsSeed, 0))
	flipped, noticed := map[string]int{}, map[string]int{}
	for range bits {
		path := filepath.Join(t.TempDir(), "flipped")
		if err := os.CopyFS(path, os.DirFS(good.path)); err != nil {
			t.Fatal(err)
		}
		file, bit := flipAnywhere(t, path, chance)
		flipped[file]++
		ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
		cmd := exec.CommandContext(ctx, os.Args[0])
		cmd.Env = append(os.Environ(), flippedDir+"="+path)
		out, err := cmd.CombinedOutput()
		late := ctx.Err()
		cancel()
		switch {
		case late != nil:
			t.Errorf("seed %d: bit %d of %s: the node hangs: %s", *flipsSeed, bit, file, out)
		case err != nil && cmd.ProcessState.ExitCode() != refused:
			t.Errorf("seed %d: bit %d of %s: the node fails, and not by refusing to start: %s", *flipsSeed, bit, file, out)
		case err != nil:
			noticed[file]++
		default:
			inLastBlock := file == journalFile && bit/8/blockPage == good.lastBlock
			if err := good.isAllIn(path, inLastBlock); err != nil {
				t.Errorf("seed %d: bit %d of %s: the node has started, but %v", *flipsSeed, bit, file, err)
			}
		}
		_ = os.RemoveAll(path) // or the end of the test does; a thousand journals would fill a disk
	}
	t.Logf("seed %d: flipped %v, noticed %v", *flipsSeed, flipped, noticed)
}

// stopped is what a node has left in its directory.
type stopped struct {
	path        string
	id, cluster string
	records     []LogRecord
	snapshot    uint64 // where it ends
	lastBlock   int    // its page in the journal; -1 if the database has all
}

// stoppedNode leaves a snapshot, and a log of which the database has the first half, and after a kill the journal the second.
func stoppedNode(t *testing.T, stop func(*member)) stopped {
	t.Helper()
	m := newMember(t)
	m.cfg = func(c *Config) { c.Trailing = 1 << 20 } // the log stays, and can be compared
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
			m.mustStart(false) // which gives the database what the journal has
			m.waitLeading()
		}
	}
	s, last := stopped{path: m.path, id: m.ID(), cluster: m.ClusterID(), lastBlock: -1}, m.AppliedIndex()
	node := m.Node
	stop(m)
	_, s.snapshot = NewestSnapshot(m.path)
	var err error
	if s.records, err = recordsOf(m.path, last); err != nil || uint64(len(s.records)) != last {
		t.Fatalf("%d records, %v", len(s.records), err)
	}
	if node.Err() == nil { // it was not killed
		return s
	}
	blocks, _, err := readBlocks(filepath.Join(m.path, journalFile), journalHalf)
	if err != nil || len(blocks) < entriesBefore/3 || len(blocks) > 2*entriesBefore/3 {
		t.Fatalf("the journal has %d of %d entries, and the database the others: %v", len(blocks), last, err)
	}
	s.lastBlock = bytes.Index(imageOf(t, m.path).journal, blocks[len(blocks)-1]) / blockPage
	return s
}

// isAllIn tells what a copy of the directory has lost.
func (s stopped) isAllIn(path string, butTheLast bool) error {
	want := s.records
	if butTheLast {
		want = want[:len(want)-1]
	}
	got, err := recordsOf(path, uint64(len(want)))
	if err != nil {
		return fmt.Errorf("its log cannot be read: %w", err)
	}
	for _, r := range want {
		switch there := len(got) > 0 && got[0].Index == r.Index; {
		case !there && r.Index <= s.snapshot: // whoever lacks it is sent the snapshot
		case !there:
			return fmt.Errorf("entry %d is gone", r.Index)
		case !reflect.DeepEqual(got[0], r): //nolint:govet // no record that is kept has an error
			return fmt.Errorf("its log has %+v in the place of %+v", got[0], r)
		default:
			got = got[1:]
		}
	}
	d, err := OpenDir(path)
	if err != nil {
		return err
	}
	if d.NodeID() != s.id || d.ClusterID() != s.cluster {
		err = errors.New("it is another one")
	}
	return errors.Join(err, d.Close())
}

// flipAnywhere flips a bit of one of the files, of those of the log more often, and tells which. These are nearly empty,
// so it is a bit near one that is set.
func flipAnywhere(t *testing.T, dir string, chance *rand.Rand) (file string, bit int) {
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
	database := filepath.Join(dir, logFile)
	path := []string{database, database, filepath.Join(dir, journalFile), paths[chance.IntN(len(paths))]}[chance.IntN(4)]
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
	from := written[chance.IntN(len(written))]
	bit = 8*from + chance.IntN(8*min(near, len(b)-from))
	b[bit/8] ^= 1 << (bit % 8)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Base(path), bit
}
