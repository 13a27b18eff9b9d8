package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// bbolt's page structure has no checksums. A flipped bit must be reported at startup or be
// harmless. It must not cause a panic, exhaust memory, or fail a later compaction.
func TestPageBitFlipsAreDetectedAtStartupOrHarmless(t *testing.T) {
	t.Parallel()
	const entries, snapshot = 100, 60
	dir := memdir.New(t)
	j := mustOpenSmall(t, dir)
	s := testStores{LogStore: newTestLogStore(j)}
	s.append(t, 1, entries, 1)
	err := j.Sync()
	s.append(t, entries+1, entries+1, 1)
	if err := errors.Join(err, j.Close()); err != nil {
		t.Fatal(err)
	}
	path, good := filepath.Join(dir, datadir.DatabaseFile), readFile(t, dir, datadir.DatabaseFile)
	root, branch, end := rootPages(t, path)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	leaf := bytes.Index(good, []byte("entry 30")) / os.Getpagesize() * os.Getpagesize()
	word := func(at int) int { return int(binary.NativeEndian.Uint32(good[at:])) }
	first := binary.BigEndian.Uint64(good[leaf+pageHeaderSize+word(leaf+pageHeaderSize+4):]) // first log index in the leaf
	child, entry := branch+pageHeaderSize+elementSize, leaf+pageHeaderSize+elementSize       // the second element of each page
	for what, offset := range map[string]int{
		"root header": root, "branch header": branch, "branch element": child, "branch key": child + word(child),
		"leaf header": leaf, "leaf element": entry, "leaf key": entry + word(entry+4),
	} {
		for bit := range 8 * pageHeaderSize {
			bad := bytes.Clone(good[:end])
			bad[offset+bit/8] ^= 1 << (bit % 8)
			if _, err := file.WriteAt(bad, 0); err != nil {
				t.Fatal(err)
			}
			if started, err := verifyAndCompact(dir, snapshot, first); err != nil && (started || !datadir.IsCorruption(err)) {
				t.Errorf("bit %d of %s: started %v: %v", bit, what, started, err)
			}
		}
	}
}

// HF-10.1: with a corrupt meta page, bbolt silently reverts the last transaction, which may hold a
// WAL flush or a vote.
func TestCorruptMetaPageDoesNotRollBackDatabase(t *testing.T) {
	t.Parallel()
	dir := memdir.New(t)
	store := mustOpenSmall(t, dir)
	s := testStores{LogStore: newTestLogStore(store)}
	s.append(t, 1, 10, 1)
	if err := errors.Join(store.Sync(), store.Close()); err != nil {
		t.Fatal(err)
	}
	database, walBytes := readFile(t, dir, datadir.DatabaseFile), readFile(t, dir, datadir.WALFile)
	_, _, end := rootPages(t, filepath.Join(dir, datadir.DatabaseFile))
	for page := range metaPages {
		for at := range pageHeaderSize + metaSize + 8 {
			bad := bytes.Clone(database[:end])
			bad[page*os.Getpagesize()+at] ^= 1 << (at % 8)
			if err := errors.Join(
				os.WriteFile(filepath.Join(dir, datadir.DatabaseFile), bad, 0o600),
				os.WriteFile(filepath.Join(dir, datadir.WALFile), walBytes, 0o600),
			); err != nil {
				t.Fatal(err)
			}
			j, err := openSmall(dir)
			if datadir.IsCorruption(err) {
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			last, err := j.LastIndex()
			if err := errors.Join(err, j.Close()); err != nil || last != 10 {
				t.Fatalf("byte %d of page %d: the log ends at %d: %v", at, page, last, err)
			}
		}
	}
}

// HF-10.1: a small bucket, such as that of the term and vote, has its page inside a value of the root page.
func TestInlineBucketBitFlipsAreDetected(t *testing.T) {
	t.Parallel()
	dir := memdir.New(t)
	database, err := OpenDatabase(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(database.SetUint64([]byte("term"), 7), database.Set([]byte("vote"), []byte("n2")), database.Close()); err != nil {
		t.Fatal(err)
	}
	path, good := filepath.Join(dir, datadir.DatabaseFile), readFile(t, dir, datadir.DatabaseFile)
	root, _, _ := rootPages(t, path)
	page := root + bytes.Index(good[root:], []byte("conf")) + len("conf") + bucketHeaderSize
	first, second := page+pageHeaderSize, page+pageHeaderSize+elementSize
	for what, field := range map[string]struct{ offset, bits int }{
		"kind and count": {page + 8, 32},
		"first flag":     {first, 1}, "first offset and sizes": {first + 4, 96},
		"second flag": {second, 1}, "second offset and sizes": {second + 4, 96},
	} {
		for bit := range field.bits {
			bad := bytes.Clone(good)
			bad[field.offset+bit/8] ^= 1 << (bit % 8)
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := checkPages(path, false); !datadir.IsCorruption(err) {
				t.Errorf("bit %d of the %s: got %v, want a corruption error", bit, what, err)
			}
		}
	}
}

// A torn write can zero a child pointer. bbolt would follow it, like any cycle, until memory runs out.
func TestReadOnlyOpenRejectsCycles(t *testing.T) {
	t.Parallel()
	dir := memdir.New(t)
	store := mustOpenSmall(t, dir)
	s := testStores{LogStore: newTestLogStore(store)}
	s.append(t, 1, 100, 1)
	if err := errors.Join(store.Sync(), store.Close()); err != nil {
		t.Fatal(err)
	}
	path, data := filepath.Join(dir, datadir.DatabaseFile), readFile(t, dir, datadir.DatabaseFile)
	_, branch, _ := rootPages(t, path)
	for _, child := range []int{0, branch / os.Getpagesize()} {
		binary.NativeEndian.PutUint64(data[branch+pageHeaderSize+8:], uint64(child))
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenDatabase(dir, true); !datadir.IsCorruption(err) {
			t.Errorf("child page %d: got %v, want a corruption error", child, err)
		}
	}
}

func newTestLogStore(s wal.Store) *LogStore {
	watchdog := &datadir.Watchdog{SlowAfter: time.Hour, StuckAfter: time.Hour}
	return New(s, encryption.None, datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), nil), watchdog, nopHooks{})
}

// openSmall opens a store with a small WAL, which is quick to replay.
func openSmall(dir string) (wal.Store, error) {
	return openWithSegmentSize(dir, 6*wal.PageSize, storetest.IgnoreReport)
}

func mustOpenSmall(t *testing.T, dir string) wal.Store {
	t.Helper()
	s, err := openSmall(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func readFile(t *testing.T, dir, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// rootPages returns the file offsets of the root page, the log bucket's root page and the end of
// the last page.
func rootPages(t *testing.T, path string) (all, log, end int) {
	t.Helper()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	err = db.View(func(tx *bbolt.Tx) error {
		all, log, end = int(tx.Cursor().Bucket().Root()), int(tx.Bucket([]byte("logs")).Root()), int(tx.Size())
		return nil
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return all * os.Getpagesize(), log * os.Getpagesize(), end
}

// verifyAndCompact runs the startup checks and then deletes the entries up to cut.
func verifyAndCompact(dir string, snapshot, cut uint64) (started bool, err error) {
	j, err := openSmall(dir)
	if err != nil {
		return false, err
	}
	defer func() { _ = j.Close() }()
	logs := newTestLogStore(j)
	if _, err := logs.Verify(snapshot, 1); err != nil {
		return false, err
	}
	return true, logs.DeleteRange(0, cut)
}

func TestCheckPagesAcceptsValidDatabases(t *testing.T) {
	t.Parallel()
	dir := memdir.New(t)
	next := uint64(1)
	for _, step := range []struct {
		entries, size int
		keep          uint64
	}{
		{0, 0, 0}, {1, 0, 1}, {20_000, 50, 20_000}, {20, 300_000, 5_000}, {300, 4_000, 310}, {1, 10, 1}, {1, 10, 0},
	} {
		database, err := OpenDatabase(dir, false)
		if err != nil {
			t.Fatalf("before %+v: %v", step, err)
		}
		var logs []*raft.Log
		for range step.entries {
			logs, next = append(logs, &raft.Log{Index: next, Data: make([]byte, step.size)}), next+1
		}
		err = errors.Join(database.StoreLogs(logs), database.DeleteRange(0, next-1-step.keep), database.Close())
		if err := errors.Join(err, checkPages(filepath.Join(dir, datadir.DatabaseFile), false)); err != nil {
			t.Fatalf("after %+v: %v", step, err)
		}
	}
}
