package rollback

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// warnAfter is how long an objection must last before it is logged.
const warnAfter = 2 * time.Second

// Member is a node of the Raft configuration.
type Member struct {
	ID, Address string
	Voter       bool
}

// State is the state of the local Raft node. Term and Last are durable.
type State struct {
	Term    uint64
	Last    Position
	Address string // at which the other members reach this node
	Leader  string // empty if none is known
	Members []Member
}

func (s State) voters() (ids []string) {
	for _, m := range s.Members {
		if m.Voter {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Host is the local Raft node.
type Host interface {
	// State must not block.
	State() State
	// Barrier commits an entry, and fails unless the node leads.
	Barrier() error
}

// Sources lists the sources of evidence other than the members. All fields are optional.
type Sources struct {
	Witnesses []Witness
	// Join lists the peer addresses that the only voter asks when it restarts, and Resolve expands one to
	// addresses with an IP.
	Join    []string
	Resolve func(ctx context.Context, address string) []string
	// Listen is how long the only voter waits for former peers to dial it when it restarts.
	Listen time.Duration
}

// Config holds the dependencies of a Guard.
type Config struct {
	Sources
	Dir  *datadir.Dir
	Host Host
	// Exchange sends a request to the Guard at address, which must belong to node unless that is empty. The
	// error wraps errors.ErrUnsupported if the peer has no evidence to give.
	Exchange func(node, address string, request []byte, timeout time.Duration) ([]byte, error)
	// SurveyTimeout is how long unreachable members can delay the first election.
	SurveyTimeout time.Duration
	// Stopped is closed when the node stops, before Close is called.
	Stopped <-chan struct{}
	// OnFatal stops the node. It must not block or call the Guard.
	OnFatal func(error)
	Logger  *slog.Logger
}

// Guard collects the evidence about one node's past, and decides whether the node may take part in
// elections. It is safe for concurrent use.
type Guard struct {
	config Config
	id     string
	log    *slog.Logger
	fresh  bool          // this is the first start of a new cluster or incarnation
	dirty  chan struct{} // see progressChanged
	tasks  sync.WaitGroup

	lifetime    context.Context // ends with Close, under mu
	endLifetime context.CancelFunc
	unproven    context.Context // also ends when the node is first up to date
	endUnproven context.CancelFunc

	mu       sync.Mutex    // guards the fields below
	changed  chan struct{} // closed and replaced by update
	progress progress
	verdict  verdict
	// provenTerm is the term of the leader that brought this run up to date. It is 0 while verdict.Loss is set.
	provenTerm    uint64
	surveyed      bool
	peers         map[string]*peer
	awaited       map[string]error // by the name of a witness that has not answered
	floor         Evidence         // the highest of kind Committed
	graceStarted  bool             // for verdict.GraceTerm
	sent          uint64           // messages of this run
	probing       map[string]bool  // by former address; false once the probe has ended
	copyAt        string           // see CopyAt
	hopelessSince time.Time
	closed        bool // the directory may be unlocked
}

// New returns a Guard. The caller must call Load and Start in this order, and finally Close.
func New(config Config) *Guard {
	g := &Guard{
		config: config, id: config.Dir.NodeID(), log: config.Logger, fresh: config.Dir.Bootstrapping(),
		dirty: make(chan struct{}, 1), changed: make(chan struct{}), peers: map[string]*peer{}, awaited: map[string]error{},
		probing: map[string]bool{},
	}
	g.lifetime, g.endLifetime = context.WithCancel(context.Background())
	g.unproven, g.endUnproven = context.WithCancel(g.lifetime)
	return g
}

// Load reads the node's records, and compares them with the term and the log that it starts with. tornTail
// is set if the WAL has a damaged block, which the caller may erase once Load has returned.
func (g *Guard) Load(term uint64, last Position, tornTail bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := readFile(g.config.Dir, datadir.RollbackFile, &g.verdict); err != nil {
		return err
	}
	if g.verdict.Diverged != "" {
		return g.divergedError()
	}
	if err := readFile(g.config.Dir, datadir.ProgressFile, &g.progress); err != nil {
		g.log.Warn("ignoring the recorded progress of the members", "error", err)
		g.progress = progress{}
	}
	if g.progress.Members == nil {
		g.progress.Members = map[string]record{}
	}
	own := g.progress.Own
	forgot := !own.within(term, last)
	if forgot || tornTail {
		g.log.Warn("the end of the log may be lost", "last", last, "damaged_block", tornTail)
		if g.verdict.Loss == "" {
			g.verdict.Loss = lostTail
		}
		g.verdict.Owed = g.verdict.Owed.merge(own)
		if err := g.verdict.write(g.config.Dir); err != nil {
			return err
		}
	}
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	this := run{ID: binary.BigEndian.Uint64(id[:]) | 1, Term: term, Last: last, LostTail: g.verdict.Loss == lostTail}
	g.progress.Runs = appendBounded(g.progress.Runs, this, maxRuns)
	if forgot {
		g.progress.Own, g.progress.TermStarts = mark{}, nil
		g.addFinding(Finding{Source: sourceLog, Run: this.ID, Detail: fmt.Sprintf(
			"this node had reached %v, but it started in term %d with a log that ends at %v", own.Committed, term, last)})
	}
	return nil
}

// Start begins to collect evidence. Config.Host must be usable.
func (g *Guard) Start() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if datadir.KindOf(g.id) == datadir.Regular {
		last := g.thisRun()[0].Last
		self := Self{Incarnation: g.config.Dir.Incarnation(), LastIndex: last.Index, LastTerm: last.Term}
		for _, w := range g.config.Witnesses {
			g.awaited[w.Name] = errors.New("waiting for " + w.Name)
			g.tasks.Go(func() { g.consult(w, self) })
		}
	}
	g.tasks.Go(g.saveProgress)
	g.tasks.Go(g.survey)
	g.tasks.Go(g.run)
}

// run does the periodic work.
func (g *Guard) run() {
	started, logged := time.Now(), ""
	for interval := retryInterval; sleep(g.lifetime, interval); {
		state := g.config.Host.State()
		g.mu.Lock()
		urgent := g.provenTerm == 0 || state.Leader == ""
		g.startExchanges(state, urgent)
		g.stopIfHopeless(state)
		if !urgent {
			g.forgetFormerMembers(state)
		}
		if g.verdict.GraceTerm != 0 && g.graceStarted {
			g.verdict.GraceTerm = 0
			g.saveVerdict()
		}
		objection := g.objection(Ballot{Last: state.Last}, state)
		g.mu.Unlock()
		g.checkOwnLeadership()
		if objection != nil && state.Leader == "" && time.Since(started) > warnAfter && objection.Error() != logged {
			logged = objection.Error()
			g.log.Warn("not taking part in elections", "reason", objection)
		}
		interval = exchangeInterval
		if urgent {
			interval = retryInterval
		}
	}
}

// update runs f with mu held, and wakes the goroutines in await.
func (g *Guard) update(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
	close(g.changed)
	g.changed = make(chan struct{})
}

// Close saves the records and waits for the goroutines. Config.Exchange must already fail.
func (g *Guard) Close() {
	g.update(g.endLifetime)
	g.tasks.Wait()
	g.update(func() { g.closed = true })
}

// sleep waits for d. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
