package history

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/holdfast-dev/holdfast/server/internal/age"
)

const (
	segmentFormat = "%016x.history"
	// segmentsPerLimit is the number of files into which the size and age limits are divided.
	segmentsPerLimit = 32
	maxSegmentBytes  = 8 << 20
	// reservedBytes is the free space that history leaves to the Raft log and snapshots. On a small file
	// system, it leaves a quarter instead.
	reservedBytes = 256 << 20
)

// segment is a file of blocks. files.mu guards all fields except path.
type segment struct {
	path    string
	size    int64
	last    position // of its last record
	newest  int64    // wall time of that record
	created time.Time
	synced  bool
}

// files is the state of the writer.
type files struct {
	mu       sync.Mutex
	segments []*segment // oldest first
	active   *segment   // the last segment, or nil if the next block starts a new one
	sequence uint64     // number of the last segment
	bytes    int64
	failing  bool // the last write failed

	compressed, stored []byte // scratch space
}

// writeQueue writes or drops the blocks that are queued, and applies the retention limits.
func (l *Log) writeQueue() {
	l.files.mu.Lock()
	defer l.files.mu.Unlock()
	l.mu.Lock()
	queue := slices.Clone(l.queue)
	l.mu.Unlock()
	for _, b := range queue {
		written, err := l.write(b)
		if err != nil && !l.files.failing {
			l.config.Logger.Warn("cannot write the lock history; dropping records", "error", err)
		} else if err == nil && l.files.failing {
			l.config.Logger.Info("writing the lock history again")
		}
		l.files.failing = err != nil
		l.dequeue(written)
	}
	l.applyRetention(l.config.MaxBytes)
}

// dequeue replaces the first queued block with its stored form, which is nil if the write failed.
func (l *Log) dequeue(written *block) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.queue[0]
	l.queue = slices.Delete(l.queue, 0, 1)
	if written != nil {
		l.blocks = append(l.blocks, written)
		l.metrics.written.Add(float64(b.count))
		l.recycle(b)
		return
	}
	l.drop(b)
	l.firstBuffer().Cause = Dropped
}

func (l *Log) firstBuffer() *buffer {
	if len(l.queue) > 0 {
		return l.queue[0]
	}
	return l.open
}

func (l *Log) write(buf *buffer) (_ *block, err error) {
	f, b := &l.files, &block{header: buf.header, format: max(buf.format, firstFormat)}
	f.compressed = s2.Encode(f.compressed[:cap(f.compressed)], buf.records) //nolint:staticcheck // the file format is S2
	if f.stored, b.sizes, err = l.codec.appendBlock(f.stored[:0], b, [2][]byte{buf.filter.shrink(), f.compressed}); err != nil {
		return nil, err
	}
	if err := l.reclaimSpace(); err != nil {
		return nil, err
	}
	file, err := l.openActive()
	if err != nil {
		return nil, err
	}
	s := f.active
	_, err = file.WriteAt(f.stored, s.size) // the next block overwrites a partial write
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, err
	}
	b.segment, b.offset = s, s.size
	s.size, s.last, s.newest, s.synced = s.size+b.size(), b.To.Pos, b.To.Wall, false
	l.observe(s, 0)
	f.bytes += b.size()
	return b, nil
}

// openActive opens the segment to append to. It starts a new one if the last is full, old or unusable.
func (l *Log) openActive() (*os.File, error) {
	f := &l.files
	if s := f.active; s != nil && s.size < min(l.config.MaxBytes/segmentsPerLimit, maxSegmentBytes) &&
		time.Since(s.created) < l.config.MaxAge/segmentsPerLimit {
		if file, err := os.OpenFile(s.path, os.O_WRONLY, 0); err == nil {
			return file, nil
		}
	}
	if err := os.Mkdir(l.config.Dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	f.sequence++
	path := filepath.Join(l.config.Dir, fmt.Sprintf(segmentFormat, f.sequence))
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		f.active = &segment{path: path, created: time.Now()}
		f.segments = append(f.segments, f.active)
	}
	return file, err
}

// spareSpace returns the number of free bytes beyond the reserve, which may be negative.
func spareSpace(dir string) (int64, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return 0, fmt.Errorf("statfs %s: %w", dir, err)
	}
	unit := uint64(stat.Bsize)
	return int64(stat.Bavail*unit) - int64(min(reservedBytes, stat.Blocks*unit/4)), nil
}

// reclaimSpace deletes the oldest segments if that restores the reserve, so that a small disk keeps the latest
// history. If something else has filled the disk, it deletes nothing and fails.
func (l *Log) reclaimSpace() error {
	spare, err := l.config.spareSpace(filepath.Dir(l.config.Dir))
	switch {
	case err != nil || spare >= 0:
		return err
	case l.files.bytes+spare <= 0:
		return fmt.Errorf("free space is %d bytes below the reserve for the Raft log", -spare)
	}
	l.applyRetention(l.files.bytes + spare)
	return nil
}

// openAges continues the ledger. Files that have none are dated back from the last record, so that a clock
// which is wrong at this start does not make them older.
func (l *Log) openAges() {
	l.ages = age.Open(l.config.AgesFile, l.config.Logger)
	var latest int64
	if n := len(l.blocks); n > 0 && l.ages.IsEmpty() {
		latest = min(l.blocks[n-1].To.Wall, time.Now().UnixMicro())
	}
	for _, s := range l.files.segments {
		l.observe(s, time.UnixMicro(latest).Sub(time.UnixMicro(s.newest)))
	}
	l.ages.Observe(l.ages.End()) // A saved ledger shows that later records were dated as they were written.
	l.ages.Save()
}

// observe dates the end of a segment, unless log replay has written it again.
func (l *Log) observe(s *segment, known time.Duration) {
	if uint64(s.last) > l.ages.End() {
		l.ages.ObserveAged(uint64(s.last), known)
	}
}

func (l *Log) hasExpired(s *segment) bool {
	return l.ages.Expired(uint64(s.last), time.UnixMicro(s.newest), l.config.MaxAge)
}

// applyRetention deletes the oldest segments until the rest are within the limits (HF-20.3).
func (l *Log) applyRetention(maxBytes int64) {
	f := &l.files
	for len(f.segments) > 0 && (f.bytes > maxBytes || l.hasExpired(f.segments[0])) {
		s := f.segments[0]
		l.mu.Lock()
		for len(l.blocks) > 0 && l.blocks[0].segment == s {
			l.blocks = l.blocks[1:]
		}
		l.mu.Unlock()
		if f.active == s {
			f.active = nil
		}
		if err := os.Remove(s.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.config.Logger.Warn("cannot delete a file of the lock history", "error", err)
		}
		f.segments, f.bytes = f.segments[1:], f.bytes-s.size
	}
	l.metrics.size.Set(float64(f.bytes))
}

func (l *Log) syncFiles() {
	var paths []string
	l.files.mu.Lock()
	for _, s := range l.files.segments {
		if !s.synced {
			paths, s.synced = append(paths, s.path), true
		}
	}
	l.files.mu.Unlock()
	for _, path := range append(paths, l.config.Dir, filepath.Dir(l.config.Dir)) {
		if err := syncPath(path); err != nil {
			l.config.Logger.Warn("cannot sync the lock history", "error", err)
		}
	}
}

// syncPath syncs a file or directory, if it exists.
func syncPath(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
