package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

const (
	pollInterval   = 100 * time.Millisecond // between checks for leadership and for a due base backup
	initialBackoff = time.Second
	maxBackoff     = time.Minute
	segmentTimeout = 30 * time.Second
	checkInterval  = time.Minute // between calls of checkStore, and the timeout of each
	// maxHoldTime ends the hold on the log during an outage, because it delays the retirement of data keys.
	maxHoldTime = 10 * time.Minute
	// maxReplayBytes is the stored size of the segments after which a base backup is taken early, unless the
	// last one was larger. It bounds the duration of a restore.
	maxReplayBytes = 64 << 20
)

// Config configures a Scheduler. All fields are required.
type Config struct {
	Source   Source
	Store    store.Store
	Location store.Location // of Store, for messages
	// Interval is the time between base backups.
	Interval time.Duration
	// ArchiveInterval is the time between segments. 0 turns the log archive off.
	ArchiveInterval time.Duration
	// Retention is how far back a restore must be able to go. 0 deletes nothing.
	Retention time.Duration
	IsLeader  func() bool
	Logger    *slog.Logger
}

// Scheduler writes base backups and the log archive while its node leads (HF-24.4). It is safe for
// concurrent use.
type Scheduler struct {
	config   Config
	repo     *Repository
	failures *prometheus.CounterVec
	gaps     prometheus.Counter

	keyVersion atomic.Uint64 // counts calls of KeysRotated

	mu    sync.Mutex // never held during I/O
	state schedulerState
}

// schedulerState is what a leader knows about the store. It is zero on other nodes.
type schedulerState struct {
	leading     bool
	listed      bool      // resume has succeeded
	base        Object    // the newest base backup, or zero
	baseWanted  bool      // one is needed before it is due
	restorable  uint64    // last index that follows base without a gap
	replayBytes int64     // size of the segments since base
	completeAt  time.Time // when the store last had every applied entry
	errors      [len(operationNames)]error
}

type operation int

const (
	opList operation = iota
	opBase
	opArchive
	opRetention
)

var operationNames = [...]string{"list", "base", "archive", "retention"}

// NewScheduler returns a scheduler that does nothing until Run is called.
func NewScheduler(config Config) *Scheduler {
	s := &Scheduler{config: config, repo: &Repository{store: config.Store, root: config.Location}}
	s.initMetrics()
	return s
}

func (s *Scheduler) current() schedulerState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

func (s *Scheduler) update(change func(*schedulerState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.state)
}

// KeysRotated makes a leader take a base backup. It and all later segments use the current wrapping key.
func (s *Scheduler) KeysRotated() {
	s.keyVersion.Add(1)
	s.requestBase()
}

func (s *Scheduler) requestBase() { s.update(func(st *schedulerState) { st.baseWanted = true }) }

// sleep reports whether d elapsed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Run returns once ctx has ended and no call to the store is in flight.
func (s *Scheduler) Run(ctx context.Context) {
	for sleep(ctx, pollInterval) {
		if s.config.IsLeader() {
			s.lead(ctx)
		}
	}
}

func (s *Scheduler) lead(ctx context.Context) {
	s.update(func(st *schedulerState) { *st = schedulerState{leading: true, completeAt: time.Now()} })
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		a := &archiver{Scheduler: s}
		if !s.retry(ctx, opList, a.resume) {
			return
		}
		if s.config.ArchiveInterval > 0 {
			wg.Go(func() { a.run(ctx) })
		}
		s.runBases(ctx)
	})
	for ctx.Err() == nil && s.config.IsLeader() {
		sleep(ctx, pollInterval)
	}
	cancel()
	wg.Wait()
	s.config.Source.Node.HoldLog(0)
	s.update(func(st *schedulerState) { *st = schedulerState{} })
}

// retry calls do with exponential backoff, and reports whether it succeeded before ctx ended.
func (s *Scheduler) retry(ctx context.Context, op operation, do func(context.Context) error) bool {
	for backoff := initialBackoff; ; backoff = min(2*backoff, maxBackoff) {
		err := do(ctx)
		s.record(ctx, op, err)
		if err == nil || !sleep(ctx, backoff) {
			return err == nil
		}
	}
}

// record notes the result of an operation, and logs when it starts or stops failing.
func (s *Scheduler) record(ctx context.Context, op operation, err error) {
	if ctx.Err() != nil {
		return
	}
	var previous error
	s.update(func(st *schedulerState) { previous, st.errors[op] = st.errors[op], err })
	if err != nil {
		s.failures.WithLabelValues(operationNames[op]).Inc()
	}
	if err != nil && previous == nil {
		s.config.Logger.Warn("backup operation failed; retrying", "operation", operationNames[op], "error", err)
	} else if err == nil && previous != nil {
		s.config.Logger.Info("backup operation succeeded again", "operation", operationNames[op])
	}
}

func (s *Scheduler) runBases(ctx context.Context) {
	checked := time.Now()
	for ok := true; ok; ok = sleep(ctx, pollInterval) {
		if time.Since(checked) >= checkInterval {
			s.record(ctx, opList, s.checkStore(ctx))
			checked = time.Now()
		}
		st := s.current()
		// A base backup from a clock that was far ahead must not suspend the schedule.
		due := st.baseWanted || time.Since(st.base.Time).Abs() >= s.config.Interval || st.replayBytes > max(maxReplayBytes, st.base.Bytes)
		if due && s.retry(ctx, opBase, s.saveBase) && s.config.Retention > 0 {
			s.record(ctx, opRetention, s.repo.prune(ctx, s.config.Source.incarnation(), time.Now().Add(-s.config.Retention)))
		}
	}
}

// checkStore requests a base backup if the newest state can no longer be restored (HF-24.4).
func (s *Scheduler) checkStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	damage, err := s.findDamage(ctx, s.current())
	if damage == nil {
		return err
	}
	s.config.Logger.Warn("the newest state cannot be restored; taking a base backup", "reason", damage)
	if errors.Is(damage, errBaseLost) {
		s.update(func(st *schedulerState) { st.base = Object{} })
	}
	if !errors.Is(damage, errOtherKey) {
		s.gaps.Inc()
	}
	s.requestBase()
	return nil
}

// saveBase reads the backup back, because retention deletes older ones on the strength of it.
func (s *Scheduler) saveBase(ctx context.Context) error {
	s.update(func(st *schedulerState) { st.baseWanted = false })
	start := time.Now()
	var key string
	err := s.config.Source.export(ctx, func(float64) {}, func(h Header, write func(io.Writer) error) error {
		key = h.key()
		return writeError(s.repo.root.Join(key), s.repo.store.Put(ctx, key, write))
	})
	if err != nil {
		return err
	}
	info, err := s.repo.inspect(ctx, key)
	if isDamaged(err) {
		err = errors.Join(err, s.repo.store.Delete(ctx, key))
	}
	if err != nil {
		return err
	}
	s.update(func(st *schedulerState) {
		st.base = Object{Point: Point{info.Index, info.Time}, Key: key, Bytes: info.Bytes}
		st.restorable, st.replayBytes = max(st.restorable, info.Index), 0
	})
	s.config.Logger.Info("saved a base backup", "location", info.Location, "bytes", info.Bytes, "duration", time.Since(start))
	return nil
}

// archiver copies the log to the store. Only one goroutine uses it at a time.
type archiver struct {
	*Scheduler
	cursor     uint64 // last archived index; 0 until there is a base backup
	inGap      bool   // the entry after cursor is compacted
	encoder    *encoder
	encoderFor uint64 // keyVersion when encoder was created
}

// resume finds out where the previous leader stopped.
func (a *archiver) resume(ctx context.Context) error {
	source := a.config.Source
	if err := source.Barrier(ctx); err != nil { // a new cluster has no ID before its first entry
		return err
	}
	bases, err := a.repo.objects(ctx, source.incarnation(), Base, 0)
	if err != nil || len(bases) == 0 {
		a.update(func(st *schedulerState) { st.listed = err == nil })
		return err
	}
	// The segments may not have reached the newest base backup yet, so start from the one before.
	previous, newest := bases[max(len(bases)-2, 0)], bases[len(bases)-1]
	segments, err := a.repo.segmentsAfter(ctx, source.incarnation(), previous.Index)
	if err == nil {
		err = source.Barrier(ctx)
	}
	if err != nil {
		return err
	}
	tail := follow(newest.Point, segments)
	if applied := source.Node.AppliedIndex(); tail.end.Index > applied {
		a.requestBase()
		return fmt.Errorf("%s reaches index %d, but the cluster is at index %d: its data directories were rolled back or copied",
			a.repo.root, tail.end.Index, applied)
	}
	a.cursor = follow(previous.Point, segments).end.Index
	a.update(func(st *schedulerState) {
		st.listed, st.base, st.restorable, st.replayBytes = true, newest, tail.end.Index, totalBytes(tail.segments)
	})
	return nil
}

func (a *archiver) run(ctx context.Context) {
	node := a.config.Source.Node
	for wait := time.Duration(0); sleep(ctx, wait); {
		start, applied := time.Now(), node.AppliedIndex()
		a.holdLog()
		progressed, err := a.step(ctx)
		a.record(ctx, opArchive, err)
		wait = a.config.ArchiveInterval - time.Since(start)
		if a.cursor >= applied {
			a.update(func(st *schedulerState) { st.completeAt = start })
		} else if progressed {
			wait = 0
		}
	}
}

func (a *archiver) holdLog() {
	st := a.current()
	switch {
	case (st.errors[opArchive] != nil || st.errors[opBase] != nil) && time.Since(st.completeAt) > maxHoldTime:
		a.config.Source.Node.HoldLog(0)
	case !a.inGap:
		a.config.Source.Node.HoldLog(a.cursor + 1)
	}
}

// step writes one segment, or skips a gap, and reports whether the cursor moved.
func (a *archiver) step(ctx context.Context) (progressed bool, err error) {
	node, st := a.config.Source.Node, a.current()
	if a.cursor == 0 || a.inGap {
		progressed = st.restorable > a.cursor
		if progressed {
			a.cursor, a.inGap = st.restorable, false
		}
		return progressed, nil
	}
	entries, err := node.ReadCommitted(a.cursor+1, segmentBytes)
	if errors.Is(err, raftnode.ErrCompacted) {
		a.inGap = true
		if st.restorable <= max(a.cursor, st.base.Index) { // otherwise an earlier leader has skipped this gap
			a.gaps.Inc()
			a.config.Logger.Warn("log entries were compacted before they were archived", "archived_index", a.cursor)
		}
		if st.restorable <= a.cursor {
			node.HoldLog(node.AppliedIndex())
			a.requestBase()
		}
		return a.step(ctx)
	}
	if err != nil || len(entries) == 0 {
		return false, err
	}
	if version := a.keyVersion.Load(); a.encoder == nil || a.encoderFor != version {
		if a.encoder, err = newEncoder(ctx, a.config.Source.Key); err != nil {
			return false, err
		}
		a.encoderFor = version
	}
	err = a.writeSegment(ctx, entries)
	return err == nil, err
}

func (a *archiver) writeSegment(ctx context.Context, entries []raftnode.CommittedEntry) error {
	last := entries[len(entries)-1]
	h := a.config.Source.header(Segment, Point{last.Index, last.Appended})
	h.First = entries[0].Index
	var object bytes.Buffer
	if err := a.encoder.encode(&object, h, bytes.NewReader(appendEntries(nil, entries))); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, segmentTimeout)
	defer cancel()
	err := a.repo.store.Put(ctx, h.key(), func(dst io.Writer) error {
		_, err := dst.Write(object.Bytes())
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrExist) { // an object of the same name has the same entries
		return writeError(a.repo.root.Join(h.key()), err)
	}
	a.cursor = last.Index
	a.update(func(st *schedulerState) {
		st.restorable = max(st.restorable, last.Index)
		st.replayBytes += int64(object.Len())
	})
	return nil
}
