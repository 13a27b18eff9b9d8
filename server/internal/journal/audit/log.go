// Package audit stores activity records in tamper-evident JSON Lines files, and lists and verifies
// them (HF-17). See DESIGN.md.
package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// actionGap marks Raft entries that a node received only as part of a snapshot.
const actionGap = "audit.gap"

// actionClock marks a step in the dates of Raft entries.
const actionClock = "audit.clock"

// actionRecover is the action of the first Raft entry of a recovered cluster.
const actionRecover = "cluster.recover"

var (
	errStalled = fmt.Errorf("a write did not finish within %v", stallTimeout)
	errClosed  = errors.New("the audit log is closed")
)

// Log is the audit log of one node. It is safe for concurrent use, but Append and Skip must be
// called from one goroutine, in log order.
type Log struct {
	config  Config
	dir     *os.File // holds the lock on the directory
	chains  [len(activity.Categories)]chain
	keys    keyset
	denials denialSet
	metrics *metrics

	mu       sync.Mutex
	queues   [len(activity.Categories)]queue
	buffered int   // bytes that are queued or being written
	writeErr error // result of the last flush
	fatalErr error // set once an entry has been dropped; nothing is accepted afterwards

	wake     chan struct{} // a batch is full
	progress chan struct{} // buffered or writeErr has changed
	requests chan flushRequest
	closing  chan struct{}
	closed   chan struct{}
}

// queue holds the unwritten records of one category.
type queue struct {
	index   uint64 // last Raft index that the chain and the batches together account for
	batches []batch
	spare   []byte // buffer of a written batch, for reuse
}

// batch holds encoded records. It never ends in the middle of a Raft entry.
type batch struct {
	records []byte
	count   int
	index   uint64 // see Checkpoint.Index
}

// Open recovers the log in a directory, or starts a new one. It returns a *DamagedError if the
// newest files were modified, or were written by another node or with another key.
func Open(config Config) (*Log, error) {
	config.setDefaults()
	l := &Log{
		config: config, wake: make(chan struct{}, 1), progress: make(chan struct{}, 1),
		requests: make(chan flushRequest), closing: make(chan struct{}), closed: make(chan struct{}),
	}
	l.metrics = newMetrics(l)
	if err := l.open(); err != nil {
		l.closeFiles()
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	go l.run()
	return l, nil
}

func (l *Log) open() (err error) {
	if l.dir, err = lockDir(l.config.Dir); err != nil {
		return err
	}
	ctx := context.Background() // the keyring bounds its own calls
	if err := l.keys.open(ctx, l.config.Dir, l.config.Encryption); err != nil {
		return err
	}
	var torn [len(activity.Categories)]int64
	for i, category := range activity.Categories {
		c := &l.chains[i]
		c.Config, c.category, c.keys = &l.config, category, &l.keys
		if torn[i], err = c.load(); err != nil {
			return err
		}
		l.queues[i].index = c.head.Load().checkpoint.Index
	}
	if err := removeStagedFiles(l.config.Dir); err != nil {
		return err
	}
	if err := l.resumeKeys(ctx); err != nil {
		return err
	}
	for i := range l.chains {
		if err := l.chains[i].resume(torn[i]); err != nil {
			return err
		}
	}
	start := l.config.ownRecord("audit.start")
	start.Details = activity.Details(map[string]any{"max_size": l.config.MaxBytes, "max_age": l.config.MaxAge.String()})
	return l.chains[activity.Admin].write(appendRecord(nil, &start), l.queues[activity.Admin].index)
}

func lockDir(path string) (*os.File, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	if err := fsutil.SyncDir(filepath.Dir(filepath.Clean(path))); err != nil {
		return nil, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		dir.Close()
		return nil, fmt.Errorf("lock %s (each node needs its own directory): %w", path, err)
	}
	return dir, nil
}

// Append queues the records of the Raft entry at index, which may be none. It ignores an entry that
// the log already has, so a replay adds no duplicates (HF-17.3). It does not retain records, and
// blocks only while the buffer is full.
func (l *Log) Append(index uint64, records []activity.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(records) > 0 {
		l.waitForSpace()
	}
	if l.fatalErr != nil {
		return
	}
	for i := range records {
		if q := &l.queues[records[i].Category]; index > q.index {
			l.enqueue(q, index, &records[i])
		}
	}
	for i := range l.queues {
		l.queues[i].index = max(l.queues[i].index, index)
	}
}

// Index returns the last Raft index that any category accounts for. Until the first call of Append or Skip,
// that is the index of a checkpoint that this node has signed.
func (l *Log) Index() (index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.queues {
		index = max(index, l.queues[i].index)
	}
	return index
}

// Skip reports that a snapshot has replaced the entries up to index. It records a gap for those
// that the log does not have.
func (l *Log) Skip(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.queues {
		if q := &l.queues[i]; index > q.index {
			gap := l.config.ownRecord(actionGap)
			gap.Details = activity.Details(Range{q.index + 1, index})
			l.enqueue(q, index, &gap)
			q.index = index
			l.metrics.gaps.WithLabelValues(l.chains[i].category.String()).Inc()
		}
	}
}

// noteClockStep records in each category that the dates of entries step at index, unless the log already has that entry.
func (l *Log) noteClockStep(index uint64, from, to time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	step := l.config.ownRecord(actionClock)
	step.Reason = "the leader's clock stepped, so a search by time can miss records near this one"
	step.Details = activity.Details(map[string]time.Time{"from": from.UTC(), "to": to.UTC()})
	for i := range l.queues {
		if q := &l.queues[i]; index > q.index && l.fatalErr == nil {
			l.enqueue(q, q.index, &step)
		}
	}
}

// enqueue adds a record to q. It requires l.mu.
func (l *Log) enqueue(q *queue, index uint64, r *activity.Record) {
	n := len(q.batches)
	if n == 0 || len(q.batches[n-1].records) >= l.config.batchBytes() && q.batches[n-1].index != index {
		q.batches, q.spare = append(q.batches, batch{records: q.spare}), nil
	}
	b := &q.batches[len(q.batches)-1]
	before := len(b.records)
	b.records, b.index = appendRecord(b.records, r), index
	b.count++
	l.buffered += len(b.records) - before
	if len(b.records) >= l.config.batchBytes() && l.writeErr == nil {
		signal(l.wake)
	}
}

// waitForSpace applies backpressure while the buffer is full, and fails the log if the disk is not
// draining it. It requires l.mu, and releases it while waiting.
func (l *Log) waitForSpace() {
	var stalled error
	for l.buffered >= l.config.bufferBytes && l.fatalErr == nil {
		if cause := cmp.Or(l.writeErr, stalled); cause != nil {
			l.fatalErr = &FullError{cause}
			l.config.OnFatal(l.fatalErr)
			return
		}
		l.mu.Unlock()
		start := time.Now()
		signal(l.wake)
		select {
		case <-l.progress:
		case <-time.After(stallTimeout):
			stalled = errStalled
		}
		l.metrics.blocked.Add(time.Since(start).Seconds())
		l.mu.Lock()
	}
}

// FullError is passed to Config.OnFatal.
type FullError struct{ Err error }

func (e *FullError) Error() string {
	return "the audit log cannot be written and its buffer is full: " + e.Err.Error()
}

func (e *FullError) Unwrap() error { return e.Err }

// Hint suggests a fix to the operator.
func (e *FullError) Hint() string {
	return "free space or repair the audit disk, and restart the node; it recovers the records from the Raft log"
}

// Sync returns nil once every entry passed to Append is durably accounted for. Raft must keep the
// entries until then. It fails after 10s if the disk hangs.
func (l *Log) Sync() error { return l.requestFlush(true) }

// Checkpoints syncs the log and returns the latest checkpoint of each category.
func (l *Log) Checkpoints() ([]Checkpoint, error) {
	if err := l.Sync(); err != nil {
		return nil, err
	}
	all := make([]Checkpoint, len(l.chains))
	for i := range l.chains {
		all[i] = l.chains[i].head.Load().checkpoint
	}
	return all, nil
}

// Close writes the remaining records and final checkpoints. It must be called only once.
func (l *Log) Close() error {
	close(l.closing)
	select {
	case <-l.closed:
		return l.Err()
	case <-time.After(stallTimeout):
		return fmt.Errorf("close the audit log: %w", errStalled)
	}
}

// Err returns the reason why the log cannot be written, or nil.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.fatalErr, l.writeErr)
}

func (l *Log) closeFiles() {
	for i := range l.chains {
		l.chains[i].close()
		if ages := l.chains[i].ages; ages != nil {
			ages.Close()
		}
	}
	l.keys.close()
	l.dir.Close()
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
