// Package wal puts a write-ahead log in front of the bbolt database.
//
// A bbolt transaction needs two syncs, while a WAL append needs one. The WAL file has two segments.
// When the active segment fills up, appends move to the other one, and a goroutine flushes the full
// segment to the database in one transaction. Unflushed entries are read from memory.
//
// # Invariants
//
//  1. An entry is durable, in the file or the database, before StoreLogs returns.
//  2. A segment is overwritten only after its entries are in the database.
//  3. Unflushed entries continue the database's last entry without a gap. Recovery therefore needs
//     no stored flush position, and a gap means corruption.
//  4. Before anything but a flush changes the end of the database, all entries are flushed and the
//     file starts a new epoch, which invalidates its blocks.
//
// # Example
//
//	database: 1-100    segment 0: 101-180 (flushing)    segment 1: 181-185 (active)
//
// After a crash, the database ends at 100 or 180. Open sorts the file's entries and replays those
// above that index, so the log ends at 185 either way.
//
// Suppose instead that a new leader truncates the log from 184. DeleteRange flushes up to 185, starts
// a new epoch, and then deletes 184 and 185 from the database. Without the new epoch, recovery would
// bring both entries back.
//
// Corruption of the last block cannot be told from a torn write, and drops that block's entries. A
// node therefore calls Sync when it shuts down cleanly, and checks Damaged when it starts.
package wal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// SegmentSize is the size in bytes of each of the two segments in production.
const SegmentSize = 4 << 20

// OwnerKey is the database key of the ID of the node that owns the log.
var OwnerKey = []byte("holdfast/node")

// Store holds Raft log entries and a few key-value records. A WAL wraps one Store and is itself a
// Store. Implementations must be safe for concurrent use.
type Store interface {
	raft.LogStore
	Set(key, value []byte) error
	// Get returns raftboltdb.ErrKeyNotFound for a missing key.
	Get(key []byte) ([]byte, error)
	// Sync makes everything that can be read durable, including data that an earlier process wrote
	// but did not sync before it was killed.
	Sync() error
	Close() error
}

// WAL is a Store that appends to a file and flushes to the embedded database in the background. It
// is safe for concurrent use.
//
// The mutex order is deleteMu, writeMu, mu. The flusher takes only mu.
type WAL struct {
	Store
	blocks  *blockFile
	report  func(error) error // receives the result of each background flush
	damaged bool              // see Damaged

	deleteMu     sync.Mutex     // serializes DeleteRange
	writeMu      sync.Mutex     // guards blocks, epochStarted and buf
	epochStarted bool           // false until this process has started its own epoch
	flusher      sync.WaitGroup // at most one goroutine, which runs flush
	flushErr     error          // read only after flusher.Wait
	buf          []byte         // reused to encode entries

	// mu guards the fields below. The entries of flushing and active are consecutive, and end at
	// last.
	mu       sync.RWMutex
	flushing []*raft.Log // entries of the inactive segment, until they are flushed
	active   []*raft.Log // entries of the active segment
	last     uint64      // last index of the log, or 0 if it is empty
}

// Open opens or creates the WAL in dir and takes ownership of database, closing it on error.
// It does not modify an existing WAL, because the node may still refuse to start. The results of
// background flushes are passed to report.
func Open(database Store, dir string, segmentSize int, report func(error) error) (Store, error) {
	w := &WAL{Store: database, report: report}
	err := datadir.Guard("open the WAL", func() (err error) {
		path := filepath.Join(dir, datadir.WALFile)
		if err := w.replay(path, segmentSize); err != nil {
			return err
		}
		w.blocks, err = openBlockFile(path, segmentSize)
		return err
	})
	if err != nil {
		_ = database.Close()
		return nil, err
	}
	return w, nil
}

// Read returns a view of database and the WAL in dir for offline tools. The caller must not write
// through it. The view is usable even with an error, and then has only the database's entries.
func Read(database Store, dir string) (raft.LogStore, error) {
	w := &WAL{Store: database}
	return w, w.replay(filepath.Join(dir, datadir.WALFile), SegmentSize)
}

// replay loads into memory the entries of the file that follow the database's last entry.
func (w *WAL) replay(path string, segmentSize int) (err error) {
	if w.last, err = w.Store.LastIndex(); err != nil {
		return err
	}
	blocks, owner, err := scanBlocks(path, segmentSize, &w.damaged)
	if err != nil {
		return err
	}
	databaseOwner, err := w.owner()
	if err != nil {
		return err
	}
	switch {
	case len(blocks) == 0 || owner == databaseOwner:
	case databaseOwner == "":
		return datadir.Corruptionf("the WAL has entries, but its database is missing")
	default:
		return datadir.WrongNodeError{Owner: owner}
	}
	var all []*raft.Log
	for _, b := range blocks {
		logs, err := decodeLogs(b)
		if err != nil {
			return err
		}
		all = append(all, logs...)
	}
	slices.SortFunc(all, func(a, b *raft.Log) int { return cmp.Compare(a.Index, b.Index) })
	overlap, _ := slices.BinarySearchFunc(all, w.last+1, func(l *raft.Log, i uint64) int { return cmp.Compare(l.Index, i) })
	// By Raft's Log Matching property, it is enough to compare the last entry that both have.
	if overlap > 0 {
		l, stored := all[overlap-1], raft.Log{}
		if w.Store.GetLog(l.Index, &stored) == nil && stored.Term != l.Term {
			return datadir.Corruptionf("log entry %d has term %d in the database but term %d in the WAL",
				l.Index, stored.Term, l.Term)
		}
	}
	all = all[overlap:]
	for i, l := range all {
		if next := w.last + 1 + uint64(i); l.Index != next {
			return datadir.Corruptionf("log entry %d is missing: the WAL continues at %d", next, l.Index)
		}
	}
	w.active, w.last = all, w.last+uint64(len(all))
	return nil
}

// Damaged reports whether Open skipped a damaged block, whose entries the node may have acknowledged.
func (w *WAL) Damaged() bool { return w.damaged }

// owner returns the node ID recorded in the database, or "" for a new database.
func (w *WAL) owner() (string, error) {
	node, err := w.Get(OwnerKey)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		err = nil
	}
	return string(node), err
}

// StoreLogs implements raft.LogStore. Entries bypass the file if they do not follow the last index,
// as after an installed snapshot, or if they are larger than a segment.
func (w *WAL) StoreLogs(logs []*raft.Log) error {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	if !w.epochStarted {
		if err := w.checkpointThen(func() error { return nil }); err != nil {
			return err
		}
	}
	w.buf = appendLogs(w.buf[:0], logs)
	fitsActive, fitsEmpty := w.blocks.fits(len(w.buf))
	if logs[0].Index != w.last+1 || !fitsEmpty {
		return w.checkpointThen(func() error { return w.Store.StoreLogs(logs) })
	}
	if !fitsActive {
		if err := w.rotate(); err != nil {
			return err
		}
	}
	if err := w.blocks.append(w.buf); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.active, w.last = append(w.active, logs...), logs[len(logs)-1].Index
	return nil
}

// rotate waits until the inactive segment is flushed, makes it the active one, and starts flushing
// the other. The caller must hold writeMu.
func (w *WAL) rotate() error {
	w.flusher.Wait()
	if w.flushErr != nil {
		return w.flushErr
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushing, w.active = w.active, nil
	w.blocks.rotate()
	if logs := w.flushing; len(logs) > 0 {
		w.flusher.Go(func() {
			w.flushErr = datadir.Guard("flush the WAL", func() error { return w.flush(logs) })
			_ = w.report(w.flushErr)
		})
	}
	return nil
}

func (w *WAL) flush(logs []*raft.Log) error {
	if err := w.Store.StoreLogs(logs); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushing = nil
	return nil
}

// checkpointThen flushes all entries to the database, invalidates the file's blocks by starting a
// new epoch, and then calls change. This order prevents truncated entries from being replayed after
// a crash. The caller must hold writeMu.
func (w *WAL) checkpointThen(change func() error) error {
	if err := w.rotate(); err != nil {
		return err
	}
	w.flusher.Wait()
	if w.flushErr != nil {
		return w.flushErr
	}
	owner, err := w.owner()
	if err != nil {
		return err
	}
	if err := w.blocks.startEpoch(owner); err != nil {
		return err
	}
	w.epochStarted = true
	if err := change(); err != nil {
		return err
	}
	last, err := w.Store.LastIndex()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = last
	return err
}

// Sync flushes all entries to the database. Syncing the file would not be enough, because the
// kernel may have reported an earlier sync failure only to a process that has since exited. The
// database needs no extra sync: opening it commits a transaction.
func (w *WAL) Sync() error {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	return w.checkpointThen(func() error { return nil })
}

// DeleteRange implements raft.LogStore. A range that spares the database's last entry is deleted
// without blocking appends. Any other range needs a checkpoint first.
func (w *WAL) DeleteRange(from, to uint64) error {
	w.deleteMu.Lock()
	defer w.deleteMu.Unlock()
	if to+1 < w.firstUnflushed() {
		return w.Store.DeleteRange(from, to)
	}
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	return w.checkpointThen(func() error { return w.Store.DeleteRange(from, to) })
}

// firstUnflushed returns the first index that may be missing from the database.
func (w *WAL) firstUnflushed() uint64 {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.last + 1 - uint64(len(w.flushing)+len(w.active))
}

func (w *WAL) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

func (w *WAL) FirstIndex() (uint64, error) {
	unflushed := w.firstUnflushed()
	first, err := w.Store.FirstIndex()
	if last, _ := w.LastIndex(); first == 0 && unflushed <= last {
		first = unflushed
	}
	return first, err
}

func (w *WAL) LastIndex() (uint64, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.last, nil
}

func (w *WAL) GetLog(index uint64, l *raft.Log) error {
	if found := w.find(index); found != nil {
		*l = *found
		return nil
	}
	return w.Store.GetLog(index, l)
}

func (w *WAL) find(index uint64) *raft.Log {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, logs := range [][]*raft.Log{w.flushing, w.active} {
		if len(logs) > 0 && index >= logs[0].Index && index-logs[0].Index < uint64(len(logs)) {
			return logs[index-logs[0].Index]
		}
	}
	return nil
}

// Close waits for a running flush but does not start one. The next Open replays the file.
func (w *WAL) Close() error {
	w.flusher.Wait()
	return errors.Join(w.blocks.file.Close(), w.Store.Close())
}

// entryHeader precedes an entry's extensions and data in a block.
type entryHeader struct {
	Index, Term      uint64
	Seconds          int64 // AppendedAt
	Nanoseconds      uint32
	Extensions, Data uint32 // lengths in bytes
	Type             uint8
}

func appendLogs(buf []byte, logs []*raft.Log) []byte {
	for _, l := range logs {
		buf, _ = binary.Append(buf, binary.BigEndian, entryHeader{ // cannot fail for a fixed-size type
			Index: l.Index, Term: l.Term, Type: uint8(l.Type),
			Seconds: l.AppendedAt.Unix(), Nanoseconds: uint32(l.AppendedAt.Nanosecond()),
			Extensions: uint32(len(l.Extensions)), Data: uint32(len(l.Data)),
		})
		buf = append(append(buf, l.Extensions...), l.Data...)
	}
	return buf
}

func decodeLogs(b []byte) (logs []*raft.Log, err error) {
	for len(b) > 0 {
		var h entryHeader
		n, err := binary.Decode(b, binary.BigEndian, &h)
		if err != nil || uint64(len(b)-n) < uint64(h.Extensions)+uint64(h.Data) {
			return nil, datadir.Corruptionf("malformed WAL block")
		}
		extensions, data := b[n:n+int(h.Extensions)], b[n+int(h.Extensions):]
		data, b = data[:h.Data], data[h.Data:]
		logs = append(logs, &raft.Log{
			Index: h.Index, Term: h.Term, Type: raft.LogType(h.Type), Data: data, Extensions: extensions,
			// The bootstrap entry has the zero time. Some zones had offsets in year 1, such as
			// London's -75s, that raft-boltdb cannot encode, so use UTC.
			AppendedAt: time.Unix(h.Seconds, int64(h.Nanoseconds)).UTC(),
		})
	}
	return logs, nil
}
