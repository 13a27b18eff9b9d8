package sim

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/test/modelcheck"
)

// recorder collects the history of a run and compares replicas as they apply entries. It is safe
// for concurrent use.
type recorder struct {
	start  time.Time
	failed chan struct{} // closed on the first violation

	mu           sync.Mutex
	log          map[uint64]*check.Entry
	history      check.History // excludes the log; see fullHistory
	leaderByTerm map[uint64]string
	hashes       map[uint64]uint64
	schedule     []string
	faults       map[string]int
	restores     int
	violation    string
}

func newRecorder() *recorder {
	return &recorder{
		start: time.Now(), failed: make(chan struct{}), log: map[uint64]*check.Entry{},
		history:      check.History{Tuning: check.DefaultTuning},
		leaderByTerm: map[uint64]string{}, hashes: map[uint64]uint64{}, faults: map[string]int{},
	}
}

func (rec *recorder) now() time.Duration { return time.Since(rec.start) }

// fail records a violation. Only the first one is kept.
func (rec *recorder) fail(format string, args ...any) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.failLocked(format, args...)
}

func (rec *recorder) failLocked(format string, args ...any) {
	if rec.violation == "" {
		rec.violation = fmt.Sprintf("at %v: ", rec.now()) + fmt.Sprintf(format, args...)
		close(rec.failed)
	}
}

// recordApplied records an entry applied by a replica. All replicas must have the same commands and
// effects at each index (HF-10.5).
func (rec *recorder) recordApplied(host string, a *journal.Entry) {
	e := check.Entry{Applied: rec.now(), SkipBlockers: !a.ProposedLocally}
	e.Index, e.Stamp = a.Effects.Index, a.Effects.Time
	for _, c := range a.Commands {
		e.Commands = append(e.Commands, modelcheck.ToModel(c))
	}
	fx := modelcheck.FromEffects(a.Effects)
	e.Effects = &fx
	rec.mu.Lock()
	defer rec.mu.Unlock()
	before := rec.log[e.Index]
	if before == nil {
		rec.log[e.Index] = &e
		return
	}
	if !reflect.DeepEqual(before.Commands, e.Commands) {
		rec.failLocked("%s applied different commands at index %d:\n- %+v\n+ %+v", host, e.Index, e.Commands, before.Commands)
	}
	if d := check.Diff(before.VisibleEffects(fx), e.VisibleEffects(*before.Effects)); d != "" {
		rec.failLocked("effects on %s at index %d (-) differ from another replica's (+):\n%s", host, e.Index, d)
	}
	if !e.SkipBlockers { // keep the most detailed effects for the comparison with the model
		before.Effects, before.SkipBlockers = &fx, false
	}
}

func (rec *recorder) recordRestore() {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.restores++
}

// recordLeader checks that each term has at most one leader.
func (rec *recorder) recordLeader(host string, term uint64) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if other, ok := rec.leaderByTerm[term]; ok && other != host {
		rec.failLocked("%s and %s are both leader in term %d", other, host, term)
	}
	rec.leaderByTerm[term] = host
}

// compareHashes checks a node's state hashes against those recorded for the same indexes.
func (rec *recorder) compareHashes(host string, points []raftnode.Checkpoint) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	for _, p := range points {
		if hash, ok := rec.hashes[p.Index]; ok && hash != p.Hash {
			rec.failLocked("%s has hash %016x at %d, another replica had %016x", host, p.Hash, p.Index, hash)
		}
		rec.hashes[p.Index] = p.Hash
	}
}

func (rec *recorder) recordAttempt(a check.Attempt) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.history.Attempts = append(rec.history.Attempts, a)
}

func (rec *recorder) recordRead(r check.Read) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.history.Reads = append(rec.history.Reads, r)
}

// logSchedule appends a timestamped line to the fault schedule.
func (rec *recorder) logSchedule(detail string) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.schedule = append(rec.schedule, fmt.Sprintf("%12v %s", rec.now(), detail))
}

func (rec *recorder) countFault(fault string) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.faults[fault]++
}

// recordClockJump records a clock jump, which the lease check must allow for (HF-2.8).
func (rec *recorder) recordClockJump() {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.history.ClockJumps = append(rec.history.ClockJumps, rec.now())
}

// fullHistory returns the history, including the log in index order.
func (rec *recorder) fullHistory() check.History {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	h := rec.history
	h.Log = make([]check.Entry, 0, len(rec.log))
	for _, e := range rec.log {
		h.Log = append(h.Log, *e)
	}
	slices.SortFunc(h.Log, func(a, b check.Entry) int { return int(a.Index) - int(b.Index) })
	return h
}

// failureReport returns the first violation and the fault schedule, or "" if there was no
// violation.
func (rec *recorder) failureReport() string {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if rec.violation == "" {
		return ""
	}
	return rec.violation + "\nfaults:\n" + strings.Join(rec.schedule, "\n")
}
