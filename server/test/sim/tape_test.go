package sim

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/test/modelcheck"
)

// tape records what happens in a world, and holds replicas against each other as it does.
type tape struct {
	began  time.Time
	failed chan struct{} // closed at the first problem

	mu       sync.Mutex
	log      map[uint64]*check.Entry
	history  check.History // all but the log
	reigns   map[uint64]string
	hashes   map[uint64]uint64
	schedule []string
	faults   map[string]int
	restores int
	problem  string
}

func newTape() *tape {
	return &tape{
		began: time.Now(), failed: make(chan struct{}), log: map[uint64]*check.Entry{},
		history: check.History{Tuning: check.DefaultTuning},
		reigns:  map[uint64]string{}, hashes: map[uint64]uint64{}, faults: map[string]int{},
	}
}

func (t *tape) now() time.Duration { return time.Since(t.began) }

// fail notes a problem; the first one stays.
func (t *tape) fail(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failLocked(format, args...)
}

func (t *tape) failLocked(format string, args ...any) {
	if t.problem == "" {
		t.problem = fmt.Sprintf("at %v: ", t.now()) + fmt.Sprintf(format, args...)
		close(t.failed)
	}
}

// applied is told what a replica did. At equal index all must do the same with the same commands
// (HF-10.5).
func (t *tape) applied(host string, a raftnode.Applied) {
	e := check.Entry{Applied: t.now(), SkipBlockers: a.SkipBlockers}
	e.Index, e.Stamp = a.Effects.Index, a.Effects.Time
	for _, c := range a.Commands {
		e.Commands = append(e.Commands, modelcheck.ToModel(c))
	}
	fx := modelcheck.FromEffects(a.Effects)
	e.Effects = &fx
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.log[e.Index]
	if before == nil {
		t.log[e.Index] = &e
		return
	}
	if !reflect.DeepEqual(before.Commands, e.Commands) {
		t.failLocked("%s has other commands at %d:\n- %+v\n+ %+v", host, e.Index, e.Commands, before.Commands)
	}
	if d := check.Diff(before.VisibleEffects(fx), e.VisibleEffects(*before.Effects)); d != "" {
		t.failLocked("%s does something else at %d (-) than another replica (+):\n%s", host, e.Index, d)
	}
	if !e.SkipBlockers { // the model is compared with the most that was seen
		before.Effects, before.SkipBlockers = &fx, false
	}
}

func (t *tape) restored() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.restores++
}

// leading is told who begins to lead in a term: at most one does.
func (t *tape) leading(host string, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if other, ok := t.reigns[term]; ok && other != host {
		t.failLocked("%s and %s both lead in term %d", other, host, term)
	}
	t.reigns[term] = host
}

// compare holds the state hashes of a node against those of others.
func (t *tape) compare(host string, points []raftnode.Checkpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range points {
		if hash, ok := t.hashes[p.Index]; ok && hash != p.Hash {
			t.failLocked("%s has hash %016x at %d, another replica had %016x", host, p.Hash, p.Index, hash)
		}
		t.hashes[p.Index] = p.Hash
	}
}

// attempted records an attempt.
func (t *tape) attempted(a check.Attempt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.history.Attempts = append(t.history.Attempts, a)
}

func (t *tape) read(r check.Read) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.history.Reads = append(t.history.Reads, r)
}

// happens records a fault, or the end of one.
func (t *tape) happens(what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.schedule = append(t.schedule, fmt.Sprintf("%12v %s", t.now(), what))
}

func (t *tape) injected(fault string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.faults[fault]++
}

// jumped records that a clock has jumped ahead.
func (t *tape) jumped() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.history.ClockJumps = append(t.history.ClockJumps, t.now())
}

// whole is the history with its log, in order.
func (t *tape) whole() check.History {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.history
	h.Log = make([]check.Entry, 0, len(t.log))
	for _, e := range t.log {
		h.Log = append(h.Log, *e)
	}
	slices.SortFunc(h.Log, func(a, b check.Entry) int { return int(a.Index) - int(b.Index) })
	return h
}

// trouble is the first problem, with the faults that led to it; empty if there is none.
func (t *tape) trouble() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.problem == "" {
		return ""
	}
	return t.problem + "\nfaults:\n" + strings.Join(t.schedule, "\n")
}
