// Package logstore implements Raft's log store and stable store on bbolt and a write-ahead log. It
// adds checksums, encryption, atomic votes and fail-stop error handling to raft-boltdb.
package logstore

import (
	"errors"
	"fmt"
	"math"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// deleteChunkSize limits the entries deleted per transaction, so that appends are not held up.
const deleteChunkSize = 1024

// Hooks lets the node take part in log writes. The methods must not wait for Raft's main loop.
type Hooks interface {
	// BeforeStore is called before every write of entries.
	BeforeStore()
	// BeforeAppend is called next if logs directly follow the previous write, whose last entry had
	// term prevTerm.
	BeforeAppend(prevTerm uint64, logs []*raft.Log)
	// FirstNeededIndex returns the first index that compaction must keep, or math.MaxUint64.
	FirstNeededIndex() uint64
}

// LogStore is a raft.LogStore that checksums every entry, times every write, and stops the node at
// the first error. Reads and compaction may run concurrently with Raft's main loop.
type LogStore struct {
	store    wal.Store
	cipher   encryption.Cipher
	failStop *datadir.FailStop
	watchdog *datadir.Watchdog
	hooks    Hooks

	// lastIndex and lastTerm identify the last entry written, and are zero after a truncation. They
	// are accessed only by Raft's main loop, or while that loop waits for a snapshot restore.
	lastIndex, lastTerm uint64

	configuration raft.Log // see VerifiedConfiguration
}

// New returns a LogStore backed by store.
func New(store wal.Store, cipher encryption.Cipher, failStop *datadir.FailStop, watchdog *datadir.Watchdog, hooks Hooks) *LogStore {
	return &LogStore{store: store, cipher: cipher, failStop: failStop, watchdog: watchdog, hooks: hooks}
}

func (s *LogStore) read(op string, f func() error) error {
	err := datadir.Guard(op, f)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return s.failStop.Check(err)
}

func (s *LogStore) write(op string, f func() error) error { return s.failStop.Check(s.timed(op, f)) }

func (s *LogStore) timed(op string, f func() error) error {
	return s.watchdog.Watch(op, func() error { return datadir.Guard(op, f) })
}

// bounds returns the first and the last index of the log.
func (s *LogStore) bounds() (first, last uint64, err error) {
	if first, err = s.FirstIndex(); err == nil {
		last, err = s.LastIndex()
	}
	return first, last, err
}

// FirstIndex implements raft.LogStore.
func (s *LogStore) FirstIndex() (index uint64, err error) {
	err = s.read("read the first index of the log", func() error {
		index, err = s.store.FirstIndex()
		return err
	})
	return index, err
}

func (s *LogStore) LastIndex() (index uint64, err error) {
	err = s.read("read the last index of the log", func() error {
		index, err = s.store.LastIndex()
		return err
	})
	return index, err
}

// GetLog implements raft.LogStore.
func (s *LogStore) GetLog(index uint64, l *raft.Log) error {
	return s.read(fmt.Sprintf("read log entry %d", index), func() error {
		err := s.getLog(index, l)
		if errors.Is(err, encryption.ErrDecrypt) {
			// The entry may have been deleted, and its key retired, since it was read.
			err = s.getLog(index, l)
		}
		return err
	})
}

// getLog clears l first: the decoder skips a field whose stored name is corrupt, and a value left
// in l from the previous entry could hide that.
func (s *LogStore) getLog(index uint64, l *raft.Log) error {
	*l = raft.Log{}
	if err := s.store.GetLog(index, l); err != nil {
		return err
	}
	return Unseal(s.cipher, index, l)
}

func (s *LogStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It does not modify logs.
func (s *LogStore) StoreLogs(logs []*raft.Log) error {
	s.hooks.BeforeStore()
	if s.lastIndex+1 == logs[0].Index {
		s.hooks.BeforeAppend(s.lastTerm, logs)
	}
	sealed, err := seal(s.cipher, logs)
	if err != nil {
		return s.failStop.Check(err)
	}
	failpoint.Reach("before-append")
	err = s.write("append to the log", func() error { return s.store.StoreLogs(sealed) })
	failpoint.Reach("after-append")
	if end := logs[len(logs)-1]; err == nil {
		s.lastIndex, s.lastTerm = end.Index, end.Term
	}
	return err
}

// DeleteRange implements raft.LogStore. It deletes in chunks, a prefix from its low end and a
// suffix from its high end, so that a crash between chunks leaves no gap.
func (s *LogStore) DeleteRange(from, to uint64) error {
	first, last, err := s.bounds()
	if err != nil {
		return err
	}
	// A range from the first to the last index is a conflicting suffix that follows a snapshot.
	// Callers pass from == 0 to delete the whole log as a prefix.
	prefix := from == 0 || from <= first && to < last
	if !prefix {
		s.lastIndex, s.lastTerm = 0, 0
	} else if from > 0 { // a log that a snapshot replaces may have uncommitted entries, so none can be kept
		to = min(to, s.hooks.FirstNeededIndex()-1)
	}
	from, to = max(from, first, 1), min(to, last)
	for from <= to {
		low, high := from, min(to, from+deleteChunkSize-1)
		if !prefix {
			low, high = max(from, to-min(to, deleteChunkSize-1)), to
		}
		failpoint.Reach("before-log-delete")
		err := s.timed("delete from the log", func() error { return s.store.DeleteRange(low, high) })
		failpoint.Reach("after-log-delete")
		if prefix {
			err = s.failStop.Report(err) // must return, so that Raft resolves the snapshot's future
		} else {
			err = s.failStop.Check(err)
		}
		if err != nil {
			return err
		}
		if prefix {
			from = high + 1
		} else {
			to = low - 1
		}
	}
	return nil
}

// Verify reads the whole log at startup without modifying it. Entries after the snapshot must have
// no gaps. Entries before it are checked too, so that corruption does not surface later, when this
// node is the leader and a follower needs them.
//
// The log is stale if it ends before the snapshot or has another term at snapIndex. A crash during
// a snapshot install leaves such a log, which may hold entries that were never committed.
func (s *LogStore) Verify(snapIndex, snapTerm uint64) (stale bool, err error) {
	first, last, err := s.bounds()
	if err != nil {
		return false, err
	}
	if last < snapIndex {
		return true, nil
	}
	var l raft.Log
	if snapIndex > 0 && snapIndex >= first {
		err := s.GetLog(snapIndex, &l)
		if err == nil && l.Term != snapTerm {
			return true, nil
		}
		if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			return false, err
		}
	}
	for i := min(first, snapIndex+1); i <= last; i++ {
		err := s.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snapIndex {
			continue
		}
		if errors.Is(err, raft.ErrLogNotFound) {
			return false, datadir.Corruptionf("log entry %d is missing (the snapshot ends at %d, the log at %d)", i, snapIndex, last)
		}
		if err != nil {
			return false, err
		}
		if l.Type == raft.LogConfiguration {
			s.configuration = l
		}
	}
	return false, nil
}

// VerifiedConfiguration returns the last configuration entry that Verify has read, or the zero value.
func (s *LogStore) VerifiedConfiguration() raft.Log { return s.configuration }

// DropStale deletes a log that Verify reported as stale. The entry at snapIndex is deleted last, so
// that the remainder is still recognized as stale after a crash.
func (s *LogStore) DropStale(snapIndex uint64) error {
	if err := s.DeleteRange(snapIndex+1, math.MaxUint64); err != nil {
		return err
	}
	return s.DeleteRange(0, snapIndex)
}
