package raftnode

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

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

const (
	snapshotDir     = "snapshots" // Raft's name
	snapshotState   = "state.bin" // Raft's name
	snapshotMeta    = "meta.json" // Raft's name
	snapshotSeal    = "meta.crc"  // ours: checksum of meta.json, written last
	snapshotsRetain = 3
	tmpSuffix       = ".tmp"
)

// snapshotStore keeps Raft's snapshot files and trusts none of them: one is read again before it
// counts as written, and its size, content and description are checked when it is opened. Only
// the newest is ever given to Raft, which would otherwise take an older one when the newest is
// damaged and then miss the entries in between.
type snapshotStore struct {
	files *raft.FileSnapshotStore
	dir   string
	stop  *failStop

	creating chan struct{} // holds one element while a snapshot is begun: not a mutex, since it waits for time
	begun    time.Time     // the snapshot before
	readers  atomic.Int32  // of any snapshot

	mu      sync.Mutex                               // held while a snapshot is put into its place, and while they are listed
	created func(index uint64, c raft.Configuration) // told the configuration of each snapshot that is begun
}

// openSnapshots removes what an interrupted snapshot left behind, and checks the newest.
func openSnapshots(dir string, stop *failStop, log hclogger, slogger *slog.Logger) (*snapshotStore, error) {
	s := &snapshotStore{dir: filepath.Join(dir, snapshotDir), stop: stop, creating: make(chan struct{}, 1)}
	if err := s.reap(slogger); err != nil {
		return nil, err
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, math.MaxInt, log) // it removes none: see makeRoom
	if err != nil {
		return nil, err
	}
	s.files = files
	return s, nil
}

// reap removes snapshots that were not finished: they end in .tmp or have no seal. The log is
// only cut after a snapshot is finished, so nothing is lost with them. Those that stay are durable
// from here on: the log that they replace may be dropped next.
func (s *snapshotStore) reap(log *slog.Logger) error {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(s.dir, e.Name())
		_, err := os.Stat(filepath.Join(path, snapshotSeal))
		if err == nil && !strings.HasSuffix(e.Name(), tmpSuffix) {
			if err := syncDir(path); err != nil { // the seal may be in the memory of the machine alone
				return err
			}
			continue
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !isNotDir(e) {
			return err
		}
		log.Warn("removing an unfinished snapshot", "path", path)
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

func isNotDir(e fs.DirEntry) bool { return !e.IsDir() }

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, t raft.Transport,
) (raft.SnapshotSink, error) {
	failpoint.Reach("before-snapshot")
	sink, err := s.create(func() (raft.SnapshotSink, error) {
		return s.files.Create(version, index, term, configuration, configurationIndex, t)
	})
	if err != nil {
		return nil, s.stop.check(damage{fmt.Errorf("create snapshot: %w", err)})
	}
	s.created(configurationIndex, configuration)
	return &snapshotSink{SnapshotSink: sink, store: s}, nil
}

// create lets two snapshots of the same place begin in different milliseconds: that is all that their
// names differ by. One may be our own, the other one that the leader sends.
func (s *snapshotStore) create(begin func() (raft.SnapshotSink, error)) (raft.SnapshotSink, error) {
	s.creating <- struct{}{}
	defer func() { <-s.creating }()
	time.Sleep(time.Millisecond - time.Since(s.begun))
	s.begun = time.Now()
	return begin()
}

// List implements raft.SnapshotStore: the newest snapshot, if there is one.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, s.stop.check(damage{fmt.Errorf("list snapshots: %w", err)})
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), tmpSuffix) })
	for _, e := range entries {
		if err := s.verifyMeta(e.Name()); err != nil {
			return nil, s.stop.check(err)
		}
	}
	metas, err := s.files.List()
	if err != nil {
		return nil, s.stop.check(damage{fmt.Errorf("list snapshots: %w", err)})
	}
	if len(metas) != len(entries) { // Raft passes over one that it cannot open just now, and that may be the newest
		return nil, s.stop.check(fmt.Errorf("list snapshots: only %d of %d can be read", len(metas), len(entries)))
	}
	return metas[:min(1, len(metas))], nil
}

// Open implements raft.SnapshotStore.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.readers.Add(1) // before it is looked for: see makeRoom
	leave := sync.OnceFunc(func() { s.readers.Add(-1) })
	if _, err := os.Stat(filepath.Join(s.dir, id)); errors.Is(err, fs.ErrNotExist) {
		leave()
		return nil, nil, fmt.Errorf("snapshot %s has made room for newer ones", id)
	}
	meta, r, err := s.open(id)
	if err != nil {
		leave()
		return nil, nil, s.stop.check(err)
	}
	return meta, snapshotReader{r, leave}, nil
}

// snapshotReader tells when it is closed.
type snapshotReader struct {
	io.ReadCloser
	closed func()
}

func (r snapshotReader) Close() error {
	defer r.closed()
	return r.ReadCloser.Close()
}

func (s *snapshotStore) open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if err := s.verifyMeta(id); err != nil {
		return nil, nil, err
	}
	meta, r, err := s.files.Open(id) // compares the checksum of the content
	if err != nil {
		return nil, nil, damage{fmt.Errorf("snapshot %s: %w", id, err)}
	}
	info, err := os.Stat(filepath.Join(s.dir, id, snapshotState))
	if err == nil && info.Size() != meta.Size {
		err = fmt.Errorf("has %d bytes instead of %d", info.Size(), meta.Size)
	}
	if err != nil {
		_ = r.Close()
		return nil, nil, damage{fmt.Errorf("snapshot %s: %w", id, err)}
	}
	return meta, r, nil
}

// openState opens the content of a snapshot unread. That of a table has checksums within.
func (s *snapshotStore) openState(id string) (io.ReadCloser, error) {
	f, err := os.Open(filepath.Join(s.dir, id, snapshotState))
	if err != nil {
		return nil, damage{fmt.Errorf("snapshot %s: %w", id, err)}
	}
	return f, nil
}

// verify reads a snapshot again.
func (s *snapshotStore) verify(id string) error {
	_, r, err := s.open(id)
	if err != nil {
		return err
	}
	return r.Close()
}

func (s *snapshotStore) sealMeta(id string) error {
	dir := filepath.Join(s.dir, id)
	b, err := os.ReadFile(filepath.Join(dir, snapshotMeta))
	if err != nil {
		return err
	}
	return writeFile(dir, snapshotSeal, binary.BigEndian.AppendUint32(nil, crc32.Checksum(b, castagnoli)))
}

func (s *snapshotStore) verifyMeta(id string) error {
	dir := filepath.Join(s.dir, id)
	b, err := os.ReadFile(filepath.Join(dir, snapshotMeta))
	if err != nil {
		return damage{fmt.Errorf("snapshot %s: %w", id, err)}
	}
	sum, err := os.ReadFile(filepath.Join(dir, snapshotSeal))
	if err != nil {
		return damage{fmt.Errorf("snapshot %s: %w", id, err)}
	}
	if len(sum) != 4 || binary.BigEndian.Uint32(sum) != crc32.Checksum(b, castagnoli) {
		return damagef("the description of snapshot %s does not match its checksum", id)
	}
	return nil
}

// snapshotSink is a snapshot that is being written.
type snapshotSink struct {
	raft.SnapshotSink
	store    *snapshotStore
	unsynced int // bytes
	ended    bool
}

// snapshotSyncEvery is how many bytes of a snapshot go to the disk together. The log waits behind them: behind 50 MB
// it would wait for a quarter of a second.
const snapshotSyncEvery = 1 << 20

// Write is not timed: our own snapshots hold nobody up, unless the leader sends one meanwhile. That keeps Raft's main loop from
// all else, for as long as the leader goes on: see stream.
func (k *snapshotSink) Write(b []byte) (int, error) {
	failpoint.Reach("amid-snapshot")
	n, err := k.SnapshotSink.Write(b)
	if k.unsynced += n; err == nil && k.unsynced >= snapshotSyncEvery {
		k.unsynced, err = 0, k.sync()
	}
	if err != nil {
		_ = k.Cancel()
		return n, k.store.stop.check(damage{fmt.Errorf("write snapshot: %w", err)})
	}
	return n, nil
}

// sync waits until the disk has what is in the file so far. Raft keeps the file to itself, so it is opened once more.
func (k *snapshotSink) sync() error {
	f, err := os.OpenFile(filepath.Join(k.store.dir, k.ID()+tmpSuffix, snapshotState), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(datasync(f), f.Close())
}

// Close finishes the snapshot and reads it again.
func (k *snapshotSink) Close() error {
	if k.ended {
		return nil
	}
	k.ended = true
	err := k.place()
	if err == nil {
		failpoint.Reach("after-snapshot-seal")
		err = k.store.verify(k.ID())
	}
	if err == nil {
		err = k.store.makeRoom()
	}
	if err != nil {
		return k.store.stop.check(damage{fmt.Errorf("finish snapshot: %w", err)})
	}
	return nil
}

// place makes it one of the snapshots.
func (k *snapshotSink) place() error {
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	failpoint.Reach("before-snapshot-close")
	if err := k.SnapshotSink.Close(); err != nil {
		return err
	}
	failpoint.Reach("before-snapshot-seal")
	return k.store.sealMeta(k.ID())
}

// makeRoom removes the oldest snapshots. One that is gone in part must not look like a damaged one after a crash, so
// it gets the name of an unfinished one first.
func (s *snapshotStore) makeRoom() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	metas, err := s.files.List()
	if err != nil {
		return err
	}
	for _, m := range metas[min(snapshotsRetain, len(metas)):] {
		old := filepath.Join(s.dir, m.ID)
		if err := os.Rename(old, old+tmpSuffix); err != nil {
			return err
		}
		if err := syncDir(s.dir); err != nil {
			return err
		}
		if s.readers.Load() == 0 { // a slow follower may still be sent this one
			shrink(filepath.Join(old+tmpSuffix, snapshotState))
		}
		failpoint.Reach("amid-removing-snapshot")
		if err := os.RemoveAll(old + tmpSuffix); err != nil {
			return err
		}
	}
	return nil
}

// shrinkStep is how many bytes of an old snapshot are freed together. Where the disk is told what is free, as with the
// mount option discard, the log waits for that: behind 50 MB for 30 to 120 ms, behind these for 3.
const shrinkStep = 4 << 20

// shrink takes most of a file away before it is removed, unless it has another name, as in a backup by hard links. What
// fails here is left to the removal.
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
		if f.Truncate(size) != nil || datasync(f) != nil {
			return
		}
	}
}

// Cancel removes what was written, even if Raft's own attempt to flush it first fails.
func (k *snapshotSink) Cancel() error {
	if k.ended {
		return nil
	}
	k.ended = true
	err := k.SnapshotSink.Cancel()
	if err != nil {
		_ = os.RemoveAll(filepath.Join(k.store.dir, k.ID()+tmpSuffix))
	}
	return err
}
