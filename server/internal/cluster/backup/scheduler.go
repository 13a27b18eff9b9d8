package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const (
	pollInterval   = 100 * time.Millisecond // between checks for leadership and for a due base backup
	initialBackoff = time.Second
	maxBackoff     = time.Minute
	segmentTimeout = 30 * time.Second
	checkInterval  = time.Minute     // between calls of checkStore, and the timeout of each
	watchInterval  = 2 * time.Second // between the leader's looks for evidence, and between attempts to read a store
	// maxHoldTime is how long an archive that does not advance can delay the retirement of data keys.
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
	// Report receives evidence that the cluster is behind its own past.
	Report func(rollback.Evidence)
	Logger *slog.Logger
}

// Scheduler writes base backups and the log archive while its node leads (HF-24.4), and otherwise watches
// the archive. It is safe for concurrent use.
type Scheduler struct {
	config   Config
	repo     *Repository
	store    *countingStore // of repo
	failures *prometheus.CounterVec
	gaps     prometheus.Counter

	keyVersion atomic.Uint64 // counts calls of KeysRotated
	holdFrom   atomic.Uint64 // first index to keep in the log
	seenBase   atomic.Uint64 // index of the newest base backup in the store that examine has accepted, or 0
	hasLed     atomic.Bool

	turn   chan struct{} // held by Run and by Flush
	ledger *ledger       // nil until retention needs it; guarded by turn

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
	lastDate    time.Time // of the object that ends at restorable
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
	s := &Scheduler{config: config, store: &countingStore{Store: config.Store}, turn: make(chan struct{}, 1)}
	s.repo = &Repository{store: s.store, root: config.Location}
	s.holdFrom.Store(1) // until the store says what it lacks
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

// Run returns once ctx has ended and no call to the store is in flight.
func (s *Scheduler) Run(ctx context.Context) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	var wg sync.WaitGroup
	wg.Go(func() { s.holdLog(ctx) })
	for ctx.Err() == nil {
		s.while(ctx, false, s.follow)
		s.while(ctx, true, s.lead)
	}
	wg.Wait()
}

// while calls run with a context that ends once IsLeader differs from leading.
func (s *Scheduler) while(ctx context.Context, leading bool, run func(context.Context)) {
	if ctx.Err() != nil || s.config.IsLeader() != leading {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { run(ctx) })
	for ctx.Err() == nil && s.config.IsLeader() == leading {
		sleep.For(ctx, pollInterval)
	}
	cancel()
	wg.Wait()
}

// holdLog passes holdFrom to the node, also while a call to the store hangs.
func (s *Scheduler) holdLog(ctx context.Context) {
	node := s.config.Source.Node
	var held uint64
	var since time.Time
	for ok := s.config.ArchiveInterval > 0; ok; ok = sleep.For(ctx, pollInterval) {
		if from := s.holdFrom.Load(); from != held || from >= node.AppliedIndex() {
			held, since = from, time.Now()
		}
		if time.Since(since) > maxHoldTime && node.RetiringKeys() {
			node.HoldLog(0)
		} else {
			node.HoldLog(held)
		}
	}
}

func (s *Scheduler) lead(ctx context.Context) {
	s.update(func(st *schedulerState) { *st = schedulerState{leading: true, completeAt: time.Now()} })
	defer s.update(func(st *schedulerState) { *st = schedulerState{} })
	s.hasLed.Store(true)
	a := &archiver{Scheduler: s}
	if !s.retry(ctx, opList, watchInterval, a.resume) {
		return
	}
	var wg sync.WaitGroup
	if s.config.ArchiveInterval > 0 {
		wg.Go(func() { a.run(ctx) })
	}
	s.runBases(ctx)
	wg.Wait()
}

// retry calls do with exponential backoff, and reports whether it succeeded before ctx ended.
func (s *Scheduler) retry(ctx context.Context, op operation, limit time.Duration, do func(context.Context) error) bool {
	for backoff := initialBackoff; ; backoff = min(2*backoff, limit) {
		err := do(ctx)
		s.record(ctx, op, err)
		if err == nil || !sleep.For(ctx, backoff) {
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
	s.ledger = nil // other leaders may have added to it
	checked, watched := time.Now(), time.Now()
	var retained time.Time
	for ok := true; ok; ok = sleep.For(ctx, pollInterval) {
		if time.Since(checked) >= checkInterval {
			s.record(ctx, opList, s.checkStore(ctx))
			checked = time.Now()
		} else if time.Since(watched) >= watchInterval {
			_ = s.watchStore(ctx) // checkStore reports a lasting failure
			watched = time.Now()
		}
		saved := s.baseIsDue(s.current()) && s.retry(ctx, opBase, maxBackoff, s.saveBase)
		if saved || time.Since(retained) >= ledgerInterval {
			s.record(ctx, opRetention, s.enforceRetention(ctx, saved))
			retained = time.Now()
		}
	}
}

// baseIsDue is also true once the clock is behind a date in the store, so that the newest state has a date that a
// restore accepts, and a clock that was ahead does not suspend the schedule.
func (s *Scheduler) baseIsDue(st schedulerState) bool {
	ahead := max(time.Until(st.base.Time), time.Until(st.lastDate)) > min(s.config.Interval, maxClockSkew)
	return st.baseWanted || ahead || time.Since(st.base.Time) >= s.config.Interval || st.replayBytes > max(maxReplayBytes, st.base.Bytes)
}

// checkStore requests a base backup if the newest state can no longer be restored (HF-24.4).
func (s *Scheduler) checkStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	if _, err := s.examine(ctx, asLeader); err != nil {
		return err
	}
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
	if err := s.checkSameStore(ctx); err != nil {
		return err
	}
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
	s.seenBase.Store(info.Index)
	s.update(func(st *schedulerState) {
		st.base = Object{Point: Point{info.Index, info.Time}, Key: key, Bytes: info.Bytes}
		st.restorable, st.replayBytes, st.lastDate = max(st.restorable, info.Index), 0, info.Time
	})
	s.config.Logger.Info("saved a base backup", "location", info.Location, "bytes", info.Bytes, "duration", time.Since(start))
	return nil
}
