package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// smallSegment forces frequent rotations.
const smallSegment = 6 * PageSize

func ignoreReport(err error) error { return err }

// openSmall opens a database and a WAL with small segments.
func openSmall(dir string, report func(error) error) (Store, error) {
	database, err := raftboltdb.NewBoltStore(filepath.Join(dir, datadir.DatabaseFile))
	if err != nil {
		return nil, err
	}
	return Open(database, dir, smallSegment, report)
}

const sectorSize = 512 // the unit that a disk writes atomically

// diskImage holds the contents of both log files.
type diskImage struct{ database, wal []byte }

func readImage(t *testing.T, dir string) diskImage {
	t.Helper()
	database, err := os.ReadFile(filepath.Join(dir, datadir.DatabaseFile))
	walBytes, err2 := os.ReadFile(filepath.Join(dir, datadir.WALFile))
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	return diskImage{database, walBytes}
}

// open writes the image to dir and opens it.
func (i diskImage) open(dir string) (*WAL, error) {
	err := errors.Join(os.WriteFile(filepath.Join(dir, datadir.DatabaseFile), i.database, 0o600),
		os.WriteFile(filepath.Join(dir, datadir.WALFile), i.wal, 0o600))
	if err != nil {
		return nil, err
	}
	s, err := openSmall(dir, ignoreReport)
	if err != nil {
		return nil, err
	}
	return s.(*WAL), nil
}

// tornWrite simulates an interrupted write: each sector has either its old or its new content.
func tornWrite(rng *rand.Rand, before, after []byte) []byte {
	walBytes := bytes.Clone(before)
	for at := 0; at < len(walBytes); at += sectorSize {
		if rng.IntN(2) == 0 {
			copy(walBytes[at:at+sectorSize], after[at:])
		}
	}
	return walBytes
}

// hookedStore calls beforeChange before each write to the log in the database.
type hookedStore struct {
	Store
	beforeChange func()
}

func (s *hookedStore) StoreLogs(logs []*raft.Log) error {
	s.beforeChange()
	return s.Store.StoreLogs(logs)
}
func (s *hookedStore) DeleteRange(from, to uint64) error {
	s.beforeChange()
	return s.Store.DeleteRange(from, to)
}

// crashTest runs random operations on a WAL and tracks the expected entries.
type crashTest struct {
	*WAL
	t           *testing.T
	rng         *rand.Rand
	dir         string
	recoveryDir string // where crash images are opened
	want        map[uint64]string
	term        uint64
	images      []diskImage // taken before each database write of the current step
}

func describeEntry(l *raft.Log) string {
	return fmt.Sprintf("%d %d %d %s %x %x", l.Index, l.Term, l.Type, l.AppendedAt.UTC(), l.Extensions, l.Data)
}

// check fails unless the entries of s equal one of wants.
func (w *crashTest) check(what string, s Store, wants ...map[uint64]string) {
	w.t.Helper()
	first, err := s.FirstIndex()
	last, err2 := s.LastIndex()
	if err := errors.Join(err, err2); err != nil {
		w.t.Fatal(what, err)
	}
	got := map[uint64]string{}
	for i := first; i <= last && i > 0; i++ {
		var l raft.Log
		if err := s.GetLog(i, &l); err == nil {
			got[i] = describeEntry(&l)
		} else if !errors.Is(err, raft.ErrLogNotFound) {
			w.t.Fatal(what, err)
		}
	}
	if !slices.ContainsFunc(wants, func(want map[uint64]string) bool { return maps.Equal(got, want) }) {
		w.t.Fatalf("%s: entries %v, want %v", what, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(wants[0])))
	}
}

// checkRecovery opens a crash image and checks its entries.
func (w *crashTest) checkRecovery(what string, i diskImage, wants ...map[uint64]string) {
	w.t.Helper()
	s, err := i.open(w.recoveryDir)
	if err != nil {
		w.t.Fatal(what, err)
	}
	w.check(what, s, wants...)
	if err := s.Close(); err != nil {
		w.t.Fatal(err)
	}
}

// append writes one to three entries and checks that a crash keeps all of them or none.
func (w *crashTest) append(from uint64) {
	before, image, prevLast := maps.Clone(w.want), readImage(w.t, w.dir), w.last
	var logs []*raft.Log
	for i := range 1 + w.rng.Uint64N(3) {
		l := &raft.Log{Index: from + i, Term: w.term, Type: raft.LogType(w.rng.IntN(3)),
			Data: make([]byte, w.rng.IntN(1+w.rng.IntN(2*PageSize))), AppendedAt: time.Unix(1700000000, w.rng.Int64N(1e9))}
		for at := range l.Data {
			l.Data[at] = byte(w.rng.Uint32())
		}
		l.Extensions = binary.BigEndian.AppendUint32(nil, w.rng.Uint32())
		logs = append(logs, l)
		w.want[l.Index] = describeEntry(l)
	}
	if err := w.StoreLogs(logs); err != nil {
		w.t.Fatal(err)
	}
	w.flusher.Wait()
	now := readImage(w.t, w.dir)
	if from != prevLast+1 { // the entries bypassed the file, in one atomic transaction
		w.checkRecovery("during an append after a gap", w.images[len(w.images)-1], before)
		return
	}
	image.wal = tornWrite(w.rng, image.wal, now.wal)
	image.database = now.database
	if len(w.images) > 0 && w.rng.IntN(2) == 0 {
		image.database, now.database = w.images[0].database, w.images[0].database
	}
	w.checkRecovery("during an append", image, before, w.want)
	w.checkRecovery("after an append", now, w.want)
}

func (w *crashTest) deleteRange(from, to uint64) {
	before := maps.Clone(w.want)
	for i := from; i <= to; i++ {
		delete(w.want, i)
	}
	if err := w.DeleteRange(from, to); err != nil {
		w.t.Fatal(err)
	}
	w.checkRecovery("before a delete", w.images[len(w.images)-1], before)
	w.checkRecovery("after a delete", readImage(w.t, w.dir), w.want)
}

// A crash may lose the write in progress, but no earlier one.
func TestWALRecoversFromCrashAtAnyPoint(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	w := &crashTest{t: t, rng: rand.New(rand.NewPCG(seed, 0)), dir: memdir.New(t), recoveryDir: memdir.New(t),
		want: map[uint64]string{}, term: 1}
	s, err := openSmall(w.dir, ignoreReport)
	if err != nil {
		t.Fatal(err)
	}
	w.WAL = s.(*WAL)
	defer func() { _ = w.Close() }()
	w.Store = &hookedStore{w.Store, func() { w.images = append(w.images, readImage(t, w.dir)) }}
	for _, step := range w.rng.Perm(100) { // a permutation, so that every kind of step occurs
		w.images = nil
		first, _ := w.FirstIndex()
		last, _ := w.LastIndex()
		switch c := step % 20; {
		case c == 0 && last > 0: // truncation by a new leader
			from := first + w.rng.Uint64N(last-first+1)
			w.deleteRange(from, last)
			w.term++
		case c == 1 && last > first: // compaction
			w.deleteRange(first, first+w.rng.Uint64N(last-first))
		case c == 2: // gap after an installed snapshot
			w.append(last + 2 + w.rng.Uint64N(10))
		default:
			w.append(last + 1)
		}
		w.check("without a crash", w.WAL, w.want)
	}
}

// The last block is exempt, because corruption there looks like a torn write.
func TestReplayDetectsCorruption(t *testing.T) {
	dir := memdir.New(t)
	s, err := openSmall(dir, ignoreReport)
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(3) {
		if err := s.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: []byte("entry")}); err != nil {
			t.Fatal(err)
		}
	}
	replayed := &WAL{Store: s.(*WAL).Store} // the database is still empty
	path := filepath.Join(dir, datadir.WALFile)
	good := readImage(t, dir).wal
	size := blockHeaderSize + len(appendLogs(nil, []*raft.Log{{Data: []byte("entry")}}))
	for block, needed := range []int{blockHeaderSize + 1, size, size} {
		for bit := range 8 * needed {
			bad := bytes.Clone(good)
			bad[block*PageSize+bit/8] ^= 1 << (bit % 8)
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := replayed.replay(path, smallSegment); !datadir.IsCorruption(err) {
				t.Fatalf("bit %d of block %d: %v", bit, block, err)
			}
		}
	}
	for size := range len(good) / sectorSize { // truncation loses blocks without leaving a gap
		if err := os.WriteFile(path, good[:size*sectorSize], 0o600); err != nil {
			t.Fatal(err)
		}
		if err := replayed.replay(path, smallSegment); !datadir.IsCorruption(err) {
			t.Fatalf("WAL truncated to %d bytes: %v", size*sectorSize, err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// HF-10.11: the last block cannot prevent a start, because a power cut can tear it.
func TestReplayReportsDamageToTheLastBlock(t *testing.T) {
	dir := memdir.New(t)
	s := mustOpenSmall(t, dir, ignoreReport)
	if err := s.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("entry")}); err != nil {
		t.Fatal(err)
	}
	path, good := filepath.Join(dir, datadir.WALFile), readImage(t, dir).wal
	size := blockHeaderSize + len(appendLogs(nil, []*raft.Log{{Data: []byte("entry")}}))
	for bit := -1; bit < 8*size; bit++ {
		image := bytes.Clone(good)
		if bit >= 0 {
			image[PageSize+bit/8] ^= 1 << (bit % 8)
		}
		replayed := &WAL{Store: s.Store} // the database is still empty
		if err := errors.Join(os.WriteFile(path, image, 0o600), replayed.replay(path, smallSegment)); err != nil || replayed.Damaged() != (bit >= 0) {
			t.Fatalf("bit %d: damaged: %t, error: %v", bit, replayed.Damaged(), err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

func mustOpenSmall(t *testing.T, dir string, report func(error) error) *WAL {
	t.Helper()
	s, err := openSmall(dir, report)
	if err != nil {
		t.Fatal(err)
	}
	return s.(*WAL)
}

// writeEntries creates a log owned by node, with n unflushed entries.
func writeEntries(t *testing.T, dir, node string, n uint64) {
	t.Helper()
	s := mustOpenSmall(t, dir, ignoreReport)
	err := s.Set(OwnerKey, []byte(node))
	for i := range n {
		err = errors.Join(err, s.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
	}
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
}

// The bootstrap entry has the zero time, and some zones had offsets in year 1 that cannot be
// encoded.
func TestZeroTimestampFlushesInAnyTimeZone(t *testing.T) {
	here := time.Local
	defer func() { time.Local = here }()
	for _, offset := range []int{0, 3600, -75} {
		time.Local = time.FixedZone("mean time", offset)
		dir := memdir.New(t)
		writeEntries(t, dir, "n-1", 1)
		s := mustOpenSmall(t, dir, ignoreReport)
		if err := errors.Join(s.Sync(), s.Close()); err != nil {
			t.Errorf("UTC offset %ds: %v", offset, err)
		}
	}
}

// A database that reverts to before a truncation has entries that conflict with the WAL's.
func TestOpenDetectsRolledBackTruncation(t *testing.T) {
	for _, last := range []uint64{8, 12} { // the log gets shorter or longer
		dir := memdir.New(t)
		writeEntries(t, dir, "n-1", 10)
		s := mustOpenSmall(t, dir, ignoreReport)
		err := s.Sync()
		before := readImage(t, dir).database
		err = errors.Join(err, s.DeleteRange(6, 10))
		for i := uint64(6); i <= last; i++ {
			err = errors.Join(err, s.StoreLog(&raft.Log{Index: i, Term: 2}))
		}
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := (diskImage{before, readImage(t, dir).wal}).open(dir); !datadir.IsCorruption(err) {
			t.Errorf("WAL ending at %d: got %v, want corruption", last, err)
		}
	}
}

// An operator who restored the wrong file must be able to put the right one back.
func TestOpenRejectsOtherNodesFilesWithoutWriting(t *testing.T) {
	dir, other := memdir.New(t), memdir.New(t)
	writeEntries(t, dir, "n-1", 5)
	writeEntries(t, other, "n-2", 5)
	swap := func(file string) {
		aside := filepath.Join(dir, "aside")
		err := errors.Join(os.Rename(filepath.Join(dir, file), aside), os.Rename(filepath.Join(other, file), filepath.Join(dir, file)),
			os.Rename(aside, filepath.Join(other, file)))
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{datadir.DatabaseFile, datadir.WALFile} {
		swap(file)
		var wrong datadir.WrongNodeError
		if s, err := openSmall(dir, ignoreReport); !errors.As(err, &wrong) {
			t.Errorf("%s of another node: %v", file, err)
			_ = s.Close()
		}
		swap(file)
		s := mustOpenSmall(t, dir, ignoreReport)
		if last, err := s.LastIndex(); last != 5 || err != nil {
			t.Errorf("last index = %d after opening with another node's %s, want 5: %v", last, file, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

type brokenStore struct{ Store }

func (brokenStore) StoreLogs([]*raft.Log) error { return syscall.EIO }

// No caller waits for a flush, so its error would otherwise go unnoticed until the next rotation.
func TestFlushErrorIsReportedImmediately(t *testing.T) {
	reported := make(chan error, 1)
	s := mustOpenSmall(t, memdir.New(t), func(err error) error { reported <- err; return err })
	if err := s.StoreLog(&raft.Log{Index: 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	s.Store = brokenStore{s.Store}
	if err := s.rotate(); err != nil {
		t.Fatal(err)
	}
	if err := <-reported; !datadir.IsCorruption(err) {
		t.Errorf("reported %v, want corruption", err)
	}
	if err := s.rotate(); !datadir.IsCorruption(err) {
		t.Errorf("second rotate: got %v, want corruption", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// interleavingStore calls interleave once, just before LastIndex returns.
type interleavingStore struct {
	Store
	once       sync.Once
	interleave func()
}

func (s *interleavingStore) LastIndex() (uint64, error) {
	last, err := s.Store.LastIndex()
	s.once.Do(s.interleave)
	return last, err
}

// Raft's snapshot goroutine can compact the log while the main loop truncates it.
func TestConcurrentPrefixAndSuffixDelete(t *testing.T) {
	dir := memdir.New(t)
	writeEntries(t, dir, "n-1", 20)
	s := mustOpenSmall(t, dir, ignoreReport)
	prefixDeleted := make(chan error, 1)
	s.Store = &interleavingStore{Store: s.Store, interleave: func() {
		if s.deleteMu.TryLock() { // nothing makes the other delete wait
			s.deleteMu.Unlock()
			prefixDeleted <- s.DeleteRange(1, 10)
			return
		}
		go func() { prefixDeleted <- s.DeleteRange(1, 10) }()
	}}
	err := s.DeleteRange(11, 20)
	if err := errors.Join(err, <-prefixDeleted, s.StoreLog(&raft.Log{Index: 11, Term: 2}), s.Close()); err != nil {
		t.Fatal(err)
	}
	if err := mustOpenSmall(t, dir, ignoreReport).Close(); err != nil {
		t.Fatal(err)
	}
}
