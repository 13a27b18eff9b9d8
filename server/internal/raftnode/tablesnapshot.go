package raftnode

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

func restoreTable(from io.Reader) (info snapshotInfo, table *locktable.Table, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = damagef("snapshot cannot be restored: %v", p)
		}
	}()
	frames, err := newFrameReader(from)
	if err != nil {
		return info, nil, err
	}
	table, err = locktable.Restore(frames)
	if err == nil {
		_, err = io.Copy(io.Discard, frames) // the end is checked too
	}
	if err != nil {
		if errors.Is(err, locktable.ErrUnsupportedVersion) {
			return info, nil, newer{err}
		}
		if isKnown(err) {
			return info, nil, err
		}
		return info, nil, damage{fmt.Errorf("restore snapshot: %w", err)}
	}
	if table.Hash() != frames.info.hash {
		return info, nil, damagef("the state restored from the snapshot at %d has another hash", frames.info.index)
	}
	return frames.info, table, nil
}

// fsmSnapshot is the table as it was, on its way to the disk.
type fsmSnapshot struct {
	info    snapshotInfo
	table   *locktable.Snapshot
	lock    *sync.RWMutex
	pause   *longest
	stopped <-chan struct{}
}

// errSnapshotLeft ends a snapshot whose node stops: Raft would wait for it, and the log has all that is in it.
var errSnapshotLeft = errors.New("the snapshot is left unfinished, since the node stops")

// Persist implements raft.FSMSnapshot. It keeps Apply out for one part at a time.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	failpoint.Reach("before-persist")
	err := s.write(sink)
	if err == nil {
		err = sink.Close()
	}
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return nil
}

func (s *fsmSnapshot) write(sink io.Writer) error {
	runtime.LockOSThread() // for keepOut
	defer runtime.UnlockOSThread()
	for more := true; more; {
		if err := s.keepOut(func() (err error) { s.info.hash, more, err = s.table.Hash(); return err }); err != nil {
			return err
		}
	}
	w, err := newFrameWriter(sink, s.info)
	if err != nil {
		return err
	}
	var part []byte
	for more := true; more; {
		if err := s.keepOut(func() (err error) { part, more, err = s.table.Next(part[:0]); return err }); err != nil {
			return err
		}
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return w.finish()
}

// keepOut does one part while Apply waits, unless the node stops.
//
// Whoever has used a processor for a while must let others have it, and on a busy machine that takes tens of
// milliseconds. It must not happen while Apply waits: a thread of its own that sleeps before each part is given
// time for it.
func (s *fsmSnapshot) keepOut(part func() error) error {
	select {
	case <-s.stopped:
		return errSnapshotLeft
	default:
	}
	runtime.Gosched()
	s.lock.RLock()
	defer s.lock.RUnlock()
	defer s.pause.since(time.Now())
	return part()
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {
	s.lock.Lock()
	defer s.lock.Unlock()
	defer s.pause.since(time.Now())
	s.table.Close()
}

// longest of the times that were measured.
type longest struct{ d atomic.Int64 }

func (l *longest) since(start time.Time) {
	d := int64(time.Since(start))
	for old := l.d.Load(); d > old && !l.d.CompareAndSwap(old, d); old = l.d.Load() {
	}
}

func (l *longest) load() time.Duration { return time.Duration(l.d.Load()) }
