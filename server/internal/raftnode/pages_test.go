package raftnode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// What the database keeps for itself has no checksum. One wrong bit there ended the process with a panic that nobody
// could catch, or had the start fill the memory, or stopped the node much later, when it cut its log.
func TestFlippedBitsOfPagesAreNoticedAtTheStartOrNever(t *testing.T) {
	const entries, snapshot = 100, 60
	dir := t.TempDir()
	j := smallJournal(t, dir, passOn)
	s := stores{logStore: logsOn(j)}
	s.append(t, 1, entries, 1)
	err := j.Sync()
	s.append(t, entries+1, entries+1, 1)
	if err := errors.Join(err, j.Close()); err != nil {
		t.Fatal(err)
	}
	path, good := filepath.Join(dir, logFile), imageOf(t, dir).database
	root, branch, end := rootPages(t, path)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	leaf := bytes.Index(good, []byte("entry 30")) / os.Getpagesize() * os.Getpagesize()
	word := func(at int) int { return int(binary.NativeEndian.Uint32(good[at:])) }
	first := binary.BigEndian.Uint64(good[leaf+pageHead+word(leaf+pageHead+4):]) // of the entries in the leaf
	child, entry := branch+pageHead+pageElement, leaf+pageHead+pageElement       // the second of each
	for what, place := range map[string]int{
		"the first page": root, "a branch": branch, "its child": child, "the key of that": child + word(child),
		"a leaf": leaf, "its entry": entry, "the key of an entry": entry + word(entry+4),
	} {
		for bit := range 8 * pageHead {
			bad := bytes.Clone(good[:end])
			bad[place+bit/8] ^= 1 << (bit % 8)
			if _, err := file.WriteAt(bad, 0); err != nil {
				t.Fatal(err)
			}
			if started, err := startAndCut(dir, snapshot, first); err != nil && (started || !isDamage(err)) {
				t.Errorf("bit %d of %s: started %v: %v", bit, what, started, err)
			}
		}
	}
}

// HF-10.1 With a wrong bit in the page that makes the last transaction count, bbolt goes back to the one before, and says
// nothing. After a start or a stop that was the one that brought all entries of the journal; in an election, the vote.
func TestDatabaseDoesNotGoBackByATransaction(t *testing.T) {
	dir := memory(t)
	hasEntries(t, dir, "n-1", 10)
	if err := settled(smallJournal(t, dir, passOn)); err != nil {
		t.Fatal(err)
	}
	good := imageOf(t, dir)
	_, _, end := rootPages(t, filepath.Join(dir, logFile))
	for page := range metaPages {
		for at := range pageHead + metaSize + 8 {
			bad := bytes.Clone(good.database[:end])
			bad[page*os.Getpagesize()+at] ^= 1 << (at % 8)
			j, err := image{bad, good.journal}.open(dir)
			if isDamage(err) {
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

func logsOn(s Store) *logStore {
	return &logStore{store: s, stop: newFailStop(nil, quiet(), nil), disk: &diskClock{slow: time.Hour, stuck: time.Hour}}
}

// rootPages tells where the first page of a database is, that of its log, and where the last one ends.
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

// startAndCut checks a log as a start does, and then cuts its head off.
func startAndCut(dir string, snapshot, cut uint64) (started bool, err error) {
	j, err := openJournal(dir, smallHalf, passOn)
	if err != nil {
		return false, err
	}
	defer func() { _ = j.Close() }()
	logs := logsOn(j)
	if _, err := logs.verifyLog(snapshot, 1); err != nil {
		return false, err
	}
	return true, logs.DeleteRange(0, cut)
}

// A check that refused what is whole would keep every node from starting.
func TestPagesOfAWholeDatabaseAreTaken(t *testing.T) {
	dir := t.TempDir()
	next := uint64(1)
	for _, step := range []struct {
		entries, size int
		keep          uint64
	}{
		{0, 0, 0}, {1, 0, 1}, {20_000, 50, 20_000}, {20, 300_000, 5_000}, {300, 4_000, 310}, {1, 10, 1}, {1, 10, 0},
	} {
		database, err := openDatabase(dir, false)
		if err != nil {
			t.Fatalf("before %+v: %v", step, err)
		}
		var logs []*raft.Log
		for range step.entries {
			logs, next = append(logs, &raft.Log{Index: next, Data: make([]byte, step.size)}), next+1
		}
		err = errors.Join(database.StoreLogs(logs), database.DeleteRange(0, next-1-step.keep), database.Close())
		if err := errors.Join(err, checkPages(filepath.Join(dir, logFile))); err != nil {
			t.Fatalf("after %+v: %v", step, err)
		}
	}
}
