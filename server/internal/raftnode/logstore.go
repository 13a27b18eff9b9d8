package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

const (
	boltLockTimeout = time.Second
	boltInitialMmap = 256 << 20 // address space, not memory; avoids remapping, which stops writes
	deleteChunk     = 1024      // entries a transaction: a longer one would hold up appending
)

// openDatabase opens the database, which has the votes and all of the log but its end: see journal.
func openDatabase(dir string, readOnly bool) (s *raftboltdb.BoltStore, err error) {
	path := filepath.Join(dir, logFile)
	readThrough(path)
	err = guarded("open the log", func() error {
		if !readOnly { // who only reads wants to see what is left
			if err := checkPages(path); err != nil {
				return err
			}
		}
		s, err = raftboltdb.New(raftboltdb.Options{
			Path: path,
			BoltOptions: &bbolt.Options{
				Timeout:         boltLockTimeout,
				NoFreelistSync:  true,
				FreelistType:    bbolt.FreelistMapType,
				InitialMmapSize: boltInitialMmap,
				ReadOnly:        readOnly,
			},
		})
		return err
	})
	return s, err
}

// readThrough brings a file into the cache of the system. Whoever opens the database reads all of it, and the
// database has told the system not to read ahead: after a reboot each page would be a request of its own to the disk.
// What is wrong with the file is left for the database to find.
func readThrough(path string) {
	if f, err := os.Open(path); err == nil {
		_, _ = io.Copy(io.Discard, f)
		_ = f.Close()
	}
}

// guarded turns a panic or a memory fault of the database, which is how it meets a page that
// makes no sense, into damage.
func guarded(what string, f func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		if p := recover(); p != nil {
			err = damagef("%s: %v", what, p)
		}
	}()
	err = f()
	if _, bare := err.(syscall.Errno); bare { //nolint:errorlint // the database gives the error of a sync as it is
		return damagef("%s: %v", what, err) // none that isDamage could excuse
	}
	if err == nil || errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, raftboltdb.ErrKeyNotFound) ||
		isKnown(err) {
		return err
	}
	return damage{fmt.Errorf("%s: %w", what, err)}
}

// isKnown tells errors that say already what kind they are.
func isKnown(err error) bool {
	var d damage
	var n newer
	var o errOtherNode
	return errors.As(err, &d) || errors.As(err, &n) || errors.As(err, &o)
}

// logStore checks every entry that is read, times every write, and stops the node at the first
// error. It is the part of the store that Raft's log cache sits on.
type logStore struct {
	store Store
	stop  *failStop
	disk  *diskClock

	// changes is called before entries are written.
	changes atomic.Pointer[func()]
	// early is told what is about to be written, and after which entry it comes.
	early atomic.Pointer[func(before position, logs []*raft.Log)]
	last  position // of the last entry that was written; for Raft's main loop alone
	// needed is the first entry that stays when the head of the log is cut.
	needed atomic.Pointer[func() uint64]
}

const (
	sealVersion = 1
	sealSize    = 5 // version, CRC-32C
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// seal is kept in the Extensions of a stored entry, which nobody else uses. It covers the whole
// entry.
func seal(l *raft.Log) []byte {
	b := make([]byte, sealSize, sealSize+len(l.Extensions))
	b[0] = sealVersion
	binary.BigEndian.PutUint32(b[1:], sealSum(l, l.Extensions))
	return append(b, l.Extensions...)
}

func sealSum(l *raft.Log, extensions []byte) uint32 {
	var head [30]byte
	head[0] = sealVersion
	binary.BigEndian.PutUint64(head[1:], l.Index)
	binary.BigEndian.PutUint64(head[9:], l.Term)
	binary.BigEndian.PutUint64(head[17:], uint64(l.AppendedAt.Unix()))
	binary.BigEndian.PutUint32(head[25:], uint32(l.AppendedAt.Nanosecond()))
	head[29] = byte(l.Type)
	sum := crc32.Update(0, castagnoli, head[:])
	sum = crc32.Update(sum, castagnoli, l.Data)
	return crc32.Update(sum, castagnoli, extensions)
}

// unseal verifies an entry that was read and takes the seal off.
func unseal(index uint64, l *raft.Log) error {
	if len(l.Extensions) < sealSize {
		return damagef("log entry %d has no checksum", index)
	}
	head, rest := l.Extensions[:sealSize], l.Extensions[sealSize:]
	if head[0] > sealVersion {
		return newerf("log entry %d was written by a newer version (%d)", index, head[0])
	}
	if l.Index != index || binary.BigEndian.Uint32(head[1:]) != sealSum(l, rest) {
		return damagef("log entry %d does not match its checksum", index)
	}
	l.Extensions = rest
	if len(rest) == 0 {
		l.Extensions = nil
	}
	return nil
}

func (s *logStore) read(what string, f func() error) error {
	err := guarded(what, f)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return s.stop.check(err)
}

func (s *logStore) write(what string, f func() error) error { return s.stop.check(s.timed(what, f)) }

func (s *logStore) timed(what string, f func() error) error {
	return s.disk.time(what, func() error { return guarded(what, f) })
}

// FirstIndex implements raft.LogStore, as all below.
func (s *logStore) FirstIndex() (index uint64, err error) {
	err = s.read("read the first index of the log", func() error {
		index, err = s.store.FirstIndex()
		return err
	})
	return index, err
}

func (s *logStore) LastIndex() (index uint64, err error) {
	err = s.read("read the last index of the log", func() error {
		index, err = s.store.LastIndex()
		return err
	})
	return index, err
}

// GetLog leaves nothing in l of what was there: a field whose name is damaged is one that the record lacks, and
// the value that a loop has read before might be the right one.
func (s *logStore) GetLog(index uint64, l *raft.Log) error {
	*l = raft.Log{}
	return s.read(fmt.Sprintf("read log entry %d", index), func() error {
		if err := s.store.GetLog(index, l); err != nil {
			return err
		}
		return unseal(index, l)
	})
}

func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs copies what it stores: the caller's entries go on to the cache and to the other nodes.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	copies := make([]raft.Log, len(logs))
	sealed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		copies[i] = *l
		copies[i].Extensions = seal(l)
		sealed[i] = &copies[i]
	}
	if changes := s.changes.Load(); changes != nil {
		(*changes)()
	}
	if early := s.early.Load(); early != nil && s.last.index+1 == logs[0].Index {
		(*early)(s.last, logs)
	}
	failpoint.Reach("before-append")
	err := s.write("append to the log", func() error { return s.store.StoreLogs(sealed) })
	failpoint.Reach("after-append")
	if end := logs[len(logs)-1]; err == nil {
		s.last = position{end.Index, end.Term}
	}
	return err
}

// DeleteRange deletes in chunks: a prefix from its low end and a suffix from its high end, so that
// a crash in between leaves no hole.
func (s *logStore) DeleteRange(from, to uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	prefix := from == 0 || from <= first && to < last // all of the log, by its bounds, is what follows a snapshot and has lost
	if !prefix {
		s.last = position{} // only a follower cuts the end off
	} else if needed := s.needed.Load(); needed != nil {
		to = min(to, (*needed)()-1)
	}
	from, to = max(from, first, 1), min(to, last)
	for from <= to {
		low, high := from, min(to, from+deleteChunk-1)
		if !prefix {
			low, high = max(from, to-min(to, deleteChunk-1)), to
		}
		failpoint.Reach("before-cut")
		err := s.timed("delete from the log", func() error { return s.store.DeleteRange(low, high) })
		failpoint.Reach("after-cut")
		if prefix {
			err = s.stop.note(err) // whoever waits for the snapshot is told that it has failed
		} else {
			err = s.stop.check(err)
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

// verifyLog is the check before Raft starts, and changes nothing. The log after the snapshot must be whole. A log that
// ends before the snapshot, or has an entry of another term where that ends, is stale: an installed snapshot has left it
// behind, perhaps of a branch that lost (see Node.installing). What stands below the snapshot is read too:
// damage there would else stop the node later, when it leads and another one needs an old entry.
func (s *logStore) verifyLog(snapIndex, snapTerm uint64) (stale bool, err error) {
	first, err := s.FirstIndex()
	if err != nil {
		return false, err
	}
	last, err := s.LastIndex()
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
			return false, damagef("log entry %d is missing (the snapshot ends at %d, the log at %d)", i, snapIndex, last)
		}
		if err != nil {
			return false, err
		}
	}
	return false, nil
}

// dropStale drops a log that is stale. The entry that tells so goes last: after a crash in between, the rest is
// dropped too.
func (s *logStore) dropStale(snapIndex uint64) error {
	if err := s.DeleteRange(snapIndex+1, math.MaxUint64); err != nil {
		return err
	}
	return s.DeleteRange(0, snapIndex)
}
