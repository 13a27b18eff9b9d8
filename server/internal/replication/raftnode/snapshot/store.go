// Package snapshot stores and verifies snapshots of the lock table.
//
// A running node uses Store. Offline tools need neither a node nor a Store: Newest locates a
// snapshot, OpenState decrypts its StateFile, ReadTable restores that, and Writer produces it.
package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// File names within a snapshot's directory. hashicorp/raft chooses the first two.
const (
	StateFile    = "state.bin"
	MetaFile     = "meta.json"
	ChecksumFile = "meta.crc" // CRC-32C of MetaFile; written last, it marks the snapshot as finished
)

// Retained is the number of snapshots kept on disk.
const Retained = 3

// Store wraps raft.FileSnapshotStore with verification: it reads every new snapshot back, and
// checks size, content and metadata on Open. It lists only the newest snapshot, because Raft would
// fall back from a corrupt one to an older one and miss the entries in between.
//
// A Store is safe for concurrent use.
type Store struct {
	files    *raft.FileSnapshotStore
	dir      string
	cipher   encryption.Cipher
	failStop *datadir.FailStop

	createLock  chan struct{} // a channel, because synctest cannot sleep while a mutex is contended
	lastCreated time.Time     // guarded by createLock
	readers     atomic.Int32  // open readers across all snapshots

	mu     sync.Mutex        // serializes publish, prune and List
	newest raft.SnapshotMeta // the newest that List has found, with the size of its file; guarded by mu

	// OnCreate is called with the configuration of each new snapshot. Set it before calling Create.
	OnCreate func(index uint64, c raft.Configuration)
}

// OpenStore opens the snapshots of a data directory and removes the unfinished ones.
func OpenStore(dir string, cipher encryption.Cipher, stop *datadir.FailStop, log hclog.Logger, slogger *slog.Logger) (*Store, error) {
	s := &Store{dir: filepath.Join(dir, datadir.SnapshotDir), cipher: cipher, failStop: stop, createLock: make(chan struct{}, 1)}
	if err := s.removeUnfinished(slogger); err != nil {
		return nil, err
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, math.MaxInt, log) // prune handles retention
	if err != nil {
		return nil, err
	}
	s.files = files
	return s, nil
}

// removeUnfinished deletes snapshots that have a temporary name or no checksum file. Nothing is
// lost, because the log is compacted only after a snapshot is finished. The other snapshots are
// synced, since the caller may drop the log that they cover.
func (s *Store) removeUnfinished(log *slog.Logger) error {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(s.dir, e.Name())
		_, err := os.Stat(filepath.Join(path, ChecksumFile))
		if err == nil && !strings.HasSuffix(e.Name(), fsutil.TempSuffix) {
			if err := fsutil.SyncDir(path); err != nil { // the checksum file may be only in the page cache
				return err
			}
			continue
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && e.IsDir() {
			return err
		}
		log.Warn("removing an unfinished snapshot", "path", path)
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// Create implements raft.SnapshotStore.
func (s *Store) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, t raft.Transport,
) (raft.SnapshotSink, error) {
	failpoint.Reach("before-snapshot")
	sink, err := s.create(func() (raft.SnapshotSink, error) {
		return s.files.Create(version, index, term, configuration, configurationIndex, t)
	})
	if err != nil {
		return nil, s.failStop.Check(datadir.Corruptionf("create snapshot: %w", err))
	}
	meta := &raft.SnapshotMeta{Index: index, Term: term, Configuration: configuration, ConfigurationIndex: configurationIndex}
	encrypter, err := s.cipher.NewWriter(sink, associatedData(meta))
	if err != nil {
		return nil, s.failStop.Check(fmt.Errorf("encrypt snapshot: %w", errors.Join(err, sink.Cancel())))
	}
	s.OnCreate(configurationIndex, configuration)
	return &fileSink{SnapshotSink: sink, encrypter: encrypter, store: s}, nil
}

// create starts snapshots at least 1ms apart. Raft names them by term, index and millisecond, so a
// local snapshot and one from the leader could otherwise collide.
func (s *Store) create(begin func() (raft.SnapshotSink, error)) (raft.SnapshotSink, error) {
	s.createLock <- struct{}{}
	defer func() { <-s.createLock }()
	time.Sleep(time.Millisecond - time.Since(s.lastCreated))
	s.lastCreated = time.Now()
	return begin()
}

// List implements raft.SnapshotStore. It returns at most one snapshot, the newest.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, s.failStop.Check(datadir.Corruptionf("list snapshots: %w", err))
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), fsutil.TempSuffix) })
	for _, e := range entries {
		if err := s.verifyMeta(e.Name()); err != nil {
			return nil, s.failStop.Check(err)
		}
	}
	metas, err := s.files.List()
	if err != nil {
		return nil, s.failStop.Check(datadir.Corruptionf("list snapshots: %w", err))
	}
	if len(metas) != len(entries) { // Raft skips unreadable snapshots, possibly the newest
		return nil, s.failStop.Check(fmt.Errorf("list snapshots: only %d of %d can be read", len(metas), len(entries)))
	}
	if len(metas) > 0 && metas[0].Index >= s.newest.Index {
		s.newest = *metas[0]
	}
	for _, m := range metas {
		m.Size = s.cipher.PlaintextSize(m.Size)
	}
	return metas[:min(1, len(metas))], nil
}

// CheckFiles returns an error if the newest snapshot has been deleted or truncated. It does not read the
// state, and does not stop the node, whose next snapshot repairs the damage.
func (s *Store) CheckFiles() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest.ID == "" {
		return nil
	}
	if err := s.verifyMeta(s.newest.ID); err != nil {
		return err
	}
	return s.verifySize(s.newest.ID, s.newest.Size)
}

// Open implements raft.SnapshotStore.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.readers.Add(1) // before opening, so that prune cannot shrink an open file
	release := sync.OnceFunc(func() { s.readers.Add(-1) })
	meta, r, err := s.open(id)
	if err == nil {
		return meta, trackedReader{r, s.failStop, release}, nil
	}
	release()
	if _, err := os.Stat(filepath.Join(s.dir, id)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("snapshot %s has been pruned", id)
	}
	return nil, nil, s.failStop.Check(err)
}

// trackedReader stops the node if a read fails, and calls onClose after it is closed.
type trackedReader struct {
	io.ReadCloser
	failStop *datadir.FailStop
	onClose  func()
}

func (r trackedReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrClosed) {
		err = r.failStop.Report(datadir.Corruptionf("read snapshot: %w", err))
	}
	return n, err
}

func (r trackedReader) Close() error {
	defer r.onClose()
	return r.ReadCloser.Close()
}

func (s *Store) open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if err := s.verifyMeta(id); err != nil {
		return nil, nil, err
	}
	meta, r, err := s.files.Open(id) // verifies the state file's checksum
	if err != nil {
		return nil, nil, datadir.Corruptionf("snapshot %s: %w", id, err)
	}
	if err := s.verifySize(id, meta.Size); err != nil {
		_ = r.Close()
		return nil, nil, err
	}
	if r, err = decrypt(s.cipher, meta, r); err != nil {
		return nil, nil, datadir.Corruptionf("snapshot %s: %w", id, err)
	}
	meta.Size = s.cipher.PlaintextSize(meta.Size)
	return meta, r, nil
}

// OpenState opens a snapshot's state file without verifying it. ReadTable verifies as it reads.
func (s *Store) OpenState(id string) (io.ReadCloser, error) {
	f, err := OpenState(filepath.Join(s.dir, id), s.cipher)
	if err != nil {
		return nil, datadir.Corruptionf("snapshot %s: %w", id, err)
	}
	return f, nil
}

// verify reads a snapshot back and checks it.
func (s *Store) verify(id string) error {
	_, r, err := s.open(id)
	if err != nil {
		return err
	}
	return r.Close()
}

func (s *Store) writeMetaChecksum(id string) error {
	dir := filepath.Join(s.dir, id)
	b, err := os.ReadFile(filepath.Join(dir, MetaFile))
	if err != nil {
		return err
	}
	return fsutil.WriteFileAtomic(dir, ChecksumFile, binary.BigEndian.AppendUint32(nil, crc32.Checksum(b, castagnoli)))
}

func (s *Store) verifySize(id string, size int64) error {
	info, err := os.Stat(filepath.Join(s.dir, id, StateFile))
	if err == nil && info.Size() != size {
		err = fmt.Errorf("state file is %d bytes long, expected %d", info.Size(), size)
	}
	if err != nil {
		return datadir.Corruptionf("snapshot %s: %w", id, err)
	}
	return nil
}

func (s *Store) verifyMeta(id string) error {
	dir := filepath.Join(s.dir, id)
	b, err := os.ReadFile(filepath.Join(dir, MetaFile))
	if err != nil {
		return datadir.Corruptionf("snapshot %s: %w", id, err)
	}
	sum, err := os.ReadFile(filepath.Join(dir, ChecksumFile))
	if err != nil {
		return datadir.Corruptionf("snapshot %s: %w", id, err)
	}
	if len(sum) != 4 || binary.BigEndian.Uint32(sum) != crc32.Checksum(b, castagnoli) {
		return datadir.Corruptionf("snapshot %s: metadata checksum mismatch", id)
	}
	return nil
}

// fileSink is a snapshot being written.
type fileSink struct {
	raft.SnapshotSink
	encrypter io.WriteCloser // writes to SnapshotSink
	store     *Store
	unsynced  int // bytes
	closed    bool
}

// syncBytes is how much of a snapshot is written between syncs. Log appends queue behind each sync,
// and syncing 50 MB in one go would delay them by about 250ms.
const syncBytes = 1 << 20

// Write is not timed by the disk watchdog, because a local snapshot does not block the log.
// Receiving a snapshot does block Raft's main loop; the transport times out a stalled sender.
func (s *fileSink) Write(b []byte) (int, error) {
	failpoint.Reach("during-snapshot-write")
	n, err := s.encrypter.Write(b)
	s.unsynced += n
	if err == nil && s.unsynced >= syncBytes {
		s.unsynced, err = 0, s.sync()
	}
	if err != nil {
		return n, s.failWrite(err)
	}
	return n, nil
}

func (s *fileSink) failWrite(err error) error {
	_ = s.Cancel()
	return s.store.failStop.Check(datadir.Corruptionf("write snapshot: %w", err))
}

// sync makes the data written so far durable. It reopens the file, which Raft does not expose.
func (s *fileSink) sync() error {
	f, err := os.OpenFile(filepath.Join(s.store.dir, s.ID()+fsutil.TempSuffix, StateFile), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(datadir.Datasync(f), f.Close())
}

// Close finishes the snapshot, verifies it and prunes older ones.
func (s *fileSink) Close() error {
	if s.closed {
		return nil
	}
	if err := s.encrypter.Close(); err != nil {
		return s.failWrite(err)
	}
	s.closed = true
	err := s.publish()
	if err == nil {
		failpoint.Reach("after-snapshot-checksum")
		err = s.store.verify(s.ID())
	}
	if err == nil {
		err = s.store.prune(Retained)
	}
	if err != nil {
		return s.store.failStop.Check(datadir.Corruptionf("finish snapshot: %w", err))
	}
	return nil
}

// publish gives the snapshot its final name and writes its checksum file.
func (s *fileSink) publish() error {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	failpoint.Reach("before-snapshot-close")
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	failpoint.Reach("before-snapshot-checksum")
	return s.store.writeMetaChecksum(s.ID())
}

// prune removes all but the newest keep snapshots. Each gets a temporary name first, so that a
// partly deleted snapshot does not look corrupt after a crash.
func (s *Store) prune(keep int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	metas, err := s.files.List()
	if err != nil {
		return err
	}
	for _, m := range metas[min(keep, len(metas)):] {
		old := filepath.Join(s.dir, m.ID)
		if err := os.Rename(old, old+fsutil.TempSuffix); err != nil {
			return err
		}
		if err := fsutil.SyncDir(s.dir); err != nil {
			return err
		}
		if s.readers.Load() == 0 { // a slow follower may still be receiving this snapshot
			shrink(filepath.Join(old+fsutil.TempSuffix, StateFile))
		}
		failpoint.Reach("during-snapshot-prune")
		if err := os.RemoveAll(old + fsutil.TempSuffix); err != nil {
			return err
		}
	}
	return nil
}

// shrinkStep is how many bytes of an old snapshot are freed at a time. On a file system mounted
// with discard, freeing 50 MB delays log appends by 30 to 120ms, and one step by about 3ms.
const shrinkStep = 4 << 20

// shrink truncates a file in steps before its removal. It skips symbolic links and files with other
// hard links, which may be backups. Errors are left for the removal to report.
func shrink(path string) {
	f, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || info.Sys().(*syscall.Stat_t).Nlink != 1 {
		return
	}
	for size := info.Size() - shrinkStep; size > 0; size -= shrinkStep {
		if f.Truncate(size) != nil || datadir.Datasync(f) != nil {
			return
		}
	}
}

// Cancel removes what was written, even if Raft's own attempt to flush it first fails.
func (s *fileSink) Cancel() error {
	if s.closed {
		return nil
	}
	s.closed = true
	err := s.SnapshotSink.Cancel()
	if err != nil {
		_ = os.RemoveAll(filepath.Join(s.store.dir, s.ID()+fsutil.TempSuffix))
	}
	return err
}
