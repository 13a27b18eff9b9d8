package raftnode

import (
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
)

// fsmSnapshot writes a point-in-time view of the table.
type fsmSnapshot struct {
	header  snapshot.Header
	table   locktable.Snapshot
	lock    *sync.RWMutex
	pause   *maxDuration
	stopped <-chan struct{}
	sync    func() error // see journal.Consumer.Sync
}

// errSnapshotAborted keeps a long snapshot from delaying shutdown. The log still has its entries.
var errSnapshotAborted = errors.New("snapshot aborted: the node is stopping")

// Persist implements raft.FSMSnapshot. It blocks Apply only for one chunk at a time.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	failpoint.Reach("before-persist")
	err := s.sync() // a restart does not replay the entries in the snapshot
	if err == nil {
		err = s.write(sink)
	}
	if err == nil {
		err = sink.Close()
	}
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return nil
}

func (s *fsmSnapshot) write(sink io.Writer) error {
	runtime.LockOSThread() // see withTableLock
	defer runtime.UnlockOSThread()
	for more := true; more; {
		if err := s.withTableLock(func() (err error) { s.header.Hash, more, err = s.table.Hash(); return err }); err != nil {
			return err
		}
	}
	w, err := snapshot.NewWriter(sink, s.header)
	if err != nil {
		return err
	}
	var chunk []byte
	for more := true; more; {
		if err := s.withTableLock(func() (err error) { chunk, more, err = s.table.Next(chunk[:0]); return err }); err != nil {
			return err
		}
		if _, err := w.Write(chunk); err != nil {
			return err
		}
	}
	return w.Finish()
}

// withTableLock runs one step of the snapshot with Apply blocked, unless the node has stopped.
//
// On a busy machine, being preempted by the OS while holding the lock would block Apply for tens of
// milliseconds. Yielding on a locked thread puts that thread to sleep, so that each step starts
// with a fresh time slice.
func (s *fsmSnapshot) withTableLock(step func() error) error {
	select {
	case <-s.stopped:
		return errSnapshotAborted
	default:
	}
	runtime.Gosched()
	s.lock.RLock()
	defer s.lock.RUnlock()
	defer s.pause.observeSince(time.Now())
	return step()
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {
	s.lock.Lock()
	defer s.lock.Unlock()
	defer s.pause.observeSince(time.Now())
	s.table.Close()
}

// maxDuration records the longest observed duration. It is safe for concurrent use.
type maxDuration struct{ d atomic.Int64 }

func (l *maxDuration) observeSince(start time.Time) {
	d := int64(time.Since(start))
	for old := l.d.Load(); d > old && !l.d.CompareAndSwap(old, d); old = l.d.Load() {
	}
}

func (l *maxDuration) load() time.Duration { return time.Duration(l.d.Load()) }
