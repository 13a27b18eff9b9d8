// Package proposer batches commands from concurrent callers into Raft entries, stamps each entry
// with cluster time, and returns the results. DESIGN.md explains batching, the flush policy, fair
// queuing and the clock.
package proposer

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Batch is a list of commands from one caller. They are applied in order, and in a single entry
// unless they exceed the entry's size limits or its steps (HF-12.1).
type Batch struct {
	// Session selects the queue. A session's batches are proposed in submission order, and sessions
	// are served round-robin. If it is 0, the batch gets a queue of its own.
	Session lockcmd.SessionID
	// Commands may be empty, which makes the batch a read barrier: it completes when an entry
	// proposed after its submission is applied. Linearizable reads use that entry's index.
	Commands []lockcmd.Command
	// OnApplied, if set, is called at most once, on the apply goroutine, before other observers see
	// the entry. It must not block. It may be called after Submit has returned an error.
	OnApplied func(Response)
}

// Response holds the results of a batch. Callers must not modify the data that it references.
type Response struct {
	Results []lockcmd.Result // one per command
	Index   uint64           // Raft index of the batch's last entry
	Time    lockcmd.Millis   // cluster time of that entry
	spans   []span           // one per entry; nil unless the batch was split

	ProposedAt time.Time // when the last entry was passed to Raft
}

// TimeOf returns the cluster time at which command i was applied.
func (a Response) TimeOf(i int) lockcmd.Millis {
	for _, p := range a.spans {
		if i < p.end {
			return p.time
		}
	}
	return a.Time
}

// span records the cluster time of the results from the previous span's end up to end (exclusive).
type span struct {
	end  int
	time lockcmd.Millis
}

// Config configures a Proposer. Zero values select the defaults. Sizes are estimates from
// Command.Size.
type Config struct {
	NodeID string // this node's ID

	MaxEntryBytes       int // default: 256 KiB
	MaxEntryCommands    int // default: 4,096
	MinPipelineCommands int // queued commands needed for a second in-flight entry (default: 256)

	MaxSessionCommands int // queue limit per session (default: 4,096)
	MaxSessionBytes    int // queue limit per session (default: 1 MiB)
	MaxQueuedCommands  int // limit across all queues (default: 262,144)
	MaxQueuedBytes     int // limit across all queues (default: 64 MiB)

	RenewalLinger        time.Duration // max batching delay for session renewals (default: 50ms)
	BlockedAcquireLinger time.Duration // max batching delay for blocked acquires (default: 5ms)
	StallTimeout         time.Duration // time in flight that indicates quorum loss (default: 2s)

	// OpenTerm is called before the first entry of a term, and after an entry of the term has activated a semantics
	// version. It may block. Its commands lead every entry until one is applied, so they must be idempotent, and
	// they raise those entries to the version that they need (HF-6.5).
	OpenTerm func(version uint32) []lockcmd.Command

	Now func() time.Duration // monotonic clock (default: time since New)
}

func (c Config) withDefaults() Config {
	c.MaxEntryBytes = cmp.Or(c.MaxEntryBytes, 256<<10)
	c.MaxEntryCommands = cmp.Or(c.MaxEntryCommands, 4096)
	c.MinPipelineCommands = cmp.Or(c.MinPipelineCommands, 256)
	c.MaxSessionCommands = cmp.Or(c.MaxSessionCommands, 4096)
	c.MaxSessionBytes = cmp.Or(c.MaxSessionBytes, 1<<20)
	c.MaxQueuedCommands = cmp.Or(c.MaxQueuedCommands, 256<<10)
	c.MaxQueuedBytes = cmp.Or(c.MaxQueuedBytes, 64<<20)
	c.RenewalLinger = cmp.Or(c.RenewalLinger, 50*time.Millisecond)
	c.BlockedAcquireLinger = cmp.Or(c.BlockedAcquireLinger, 5*time.Millisecond)
	c.StallTimeout = cmp.Or(c.StallTimeout, 2*time.Second)
	if c.OpenTerm == nil {
		c.OpenTerm = func(uint32) []lockcmd.Command { return nil }
	}
	if c.Now == nil {
		start := time.Now()
		c.Now = func() time.Duration { return time.Since(start) }
	}
	return c
}

// Proposer writes commands to the Raft log. It must see each applied entry before the consumers that
// deliver events. It is safe for concurrent use.
//
// Lock order: mu is never held while calling Log.View, Log.Propose, Config.OpenTerm or Batch.OnApplied.
type Proposer struct {
	journal.NopConsumer

	cfg  Config
	log  Log           // set by Start
	wake chan struct{} // see wakeLoop
	stop chan struct{} // closed by Close
	done chan struct{} // closed when run returns

	mu             sync.Mutex // guards the fields below, and all calls and entries
	queue          queue
	inFlight       []*entry // oldest first; at most maxInFlight
	lastProposalID uint64   // starts at random to avoid collisions between processes
	isLeader       bool
	termStarted    bool // startTerm has initialized the clock; implies isLeader
	closed         bool
	drained        chan struct{} // see signalIfDrained
	stalled        bool          // inFlight[0] has exceeded StallTimeout
	stallTimer     *time.Timer   // runs checkStall

	clock          clock
	appliedTime    lockcmd.Millis // cluster time of the last applied entry
	version        uint32         // active semantics version
	needsOpening   bool           // nothing may be proposed before OpenTerm has been called
	opening        *Batch         // its result, until that is applied; nil if it had no commands
	backlog        bool           // the table deferred work to the next entry (HF-2.3a)
	forceEntry     bool           // propose an entry now, even an empty one
	idle           bool           // ticks are suspended; see checkIdle
	lastProposedAt time.Time
	commitLatency  time.Duration // of the last entry
	tokens         tokenPacer

	stats Stats
}

// New returns a proposer. It proposes only after both Start and Leading have been called.
func New(cfg Config) *Proposer {
	p := &Proposer{
		cfg:            cfg.withDefaults(),
		wake:           make(chan struct{}, 1),
		stop:           make(chan struct{}),
		done:           make(chan struct{}),
		drained:        make(chan struct{}),
		lastProposalID: rand.Uint64(),
	}
	p.queue.sessions = make(map[queueKey]*sessionQueue)
	return p
}

// Start starts the propose loop and must be called only once. The Observer methods may be called
// before Start.
func (p *Proposer) Start(log Log) {
	p.mu.Lock()
	p.log = log
	p.mu.Unlock()
	go p.run()
}

// Submit queues a batch and blocks until it is applied. See errors.go for the possible errors.
//
// If ctx ends first, the error wraps its cause. A batch that is still queued is withdrawn and fails
// with ErrNoQuorum. A batch that was already proposed fails with ErrOutcomeUnknown.
func (p *Proposer) Submit(ctx context.Context, b Batch) (Response, error) {
	if ctx.Err() != nil {
		return Response{}, fmt.Errorf("%w: %w", ErrNoQuorum, context.Cause(ctx))
	}
	c := newCall(b)
	p.mu.Lock()
	if err := p.admit(c); err != nil {
		p.mu.Unlock()
		return Response{}, err
	}
	p.queue.push(c, time.Now().Add(p.cfg.RenewalLinger))
	p.mu.Unlock()
	p.wakeLoop()
	select {
	case <-c.done:
	case <-ctx.Done():
		p.cancel(c, context.Cause(ctx))
	}
	if c.err != nil {
		return Response{}, c.err
	}
	return c.response, nil
}

// admit returns an error if c cannot be queued. A session with an empty queue is exempt from the
// per-session limits. It requires p.mu.
func (p *Proposer) admit(c *call) error {
	switch {
	case p.closed:
		return ErrShuttingDown
	case !p.isLeader && !p.elected():
		return p.notLeader()
	case p.stalled:
		return ErrNoQuorum
	}
	session, commands, bytes := c.Session, 0, 0
	if sq := p.queue.sessions[c.key]; sq != nil {
		commands, bytes = sq.commands, sq.bytes
	}
	fits := commands == 0 ||
		commands+c.weight() <= p.cfg.MaxSessionCommands && bytes+c.size <= p.cfg.MaxSessionBytes
	if fits {
		session, commands, bytes = 0, p.queue.commands, p.queue.bytes
		maxCommands, maxBytes := p.cfg.MaxQueuedCommands, p.cfg.MaxQueuedBytes
		if c.shedsLoad { // add a reserve the size of one session queue
			maxCommands, maxBytes = maxCommands+p.cfg.MaxSessionCommands, maxBytes+p.cfg.MaxSessionBytes
		}
		fits = commands+c.weight() <= maxCommands && bytes+c.size <= maxBytes
	}
	if fits {
		return nil
	}
	p.stats.RateLimited++
	return &RateLimitedError{Session: session, Commands: commands, Bytes: bytes, RetryAfter: tickInterval}
}

// elected reports whether Raft considers this node the leader, which happens before Leading is
// called. Followers already forward requests in that window, so the proposer queues them.
func (p *Proposer) elected() bool {
	if p.log == nil {
		return false
	}
	id, _ := p.log.Leader()
	return id != "" && id == p.cfg.NodeID
}

// notLeader returns a *NotLeaderError, which never names this node as the leader.
func (p *Proposer) notLeader() error {
	err := &NotLeaderError{}
	if p.log == nil {
		return err
	}
	if id, addr := p.log.Leader(); id != p.cfg.NodeID {
		err.LeaderID, err.LeaderAddr = id, addr
	}
	return err
}

// cancel fails a call whose context has ended, unless it is already complete.
func (p *Proposer) cancel(c *call, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.state == callDone {
		return
	}
	err := ErrOutcomeUnknown
	if c.state == callQueued {
		err = ErrNoQuorum
	}
	p.queue.remove(c)
	c.complete(fmt.Errorf("%w: %w", err, cause))
	p.signalIfDrained()
}

// Backlog estimates how long a new command would wait because the commands before it fill whole entries.
func (p *Proposer) Backlog() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	entries := max(p.queue.commands/p.cfg.MaxEntryCommands, p.queue.bytes/p.cfg.MaxEntryBytes)
	return time.Duration(entries) * p.commitLatency / maxInFlight
}

// IsLeader reports whether this node is the leader and the proposer is not closed.
func (p *Proposer) IsLeader() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isLeader && !p.closed
}

// Close rejects new batches and waits until pending ones complete or ctx ends. Batches that are
// still queued then fail with ErrShuttingDown, and those in flight with ErrOutcomeUnknown.
func (p *Proposer) Close(ctx context.Context) {
	p.mu.Lock()
	alreadyClosed := p.closed
	p.closed = true
	p.signalIfDrained()
	started := p.log != nil
	p.mu.Unlock()
	if alreadyClosed {
		return
	}
	p.wakeLoop()
	select {
	case <-p.drained:
	case <-ctx.Done():
	}
	p.mu.Lock()
	p.failQueued(ErrShuttingDown)
	p.abandonInFlight()
	if p.stallTimer != nil {
		p.stallTimer.Stop()
	}
	p.mu.Unlock()
	close(p.stop)
	if started {
		select {
		case <-p.done:
		case <-ctx.Done():
		}
	}
}

// Stats holds the proposer's gauges and cumulative counters.
type Stats struct {
	IsLeader        bool
	QueuedCommands  int
	QueuedBytes     int
	EntriesInFlight int
	Entries         uint64 // entries proposed
	Commands        uint64 // commands proposed
	Ticks           uint64 // entries proposed without any batch
	Stalls          uint64 // times that StallTimeout expired
	RateLimited     uint64 // batches rejected because a queue was full
}

// Stats returns a consistent snapshot of the statistics.
func (p *Proposer) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.stats
	s.IsLeader = p.isLeader
	s.QueuedCommands = p.queue.commands
	s.QueuedBytes = p.queue.bytes
	s.EntriesInFlight = len(p.inFlight)
	return s
}
