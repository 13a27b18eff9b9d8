// Package logtest provides an in-memory proposer.Log in which tests control commits and leadership.
// Like a real node, it applies entries on a single goroutine.
package logtest

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// Table is the state machine behind the log.
type Table interface {
	proposer.Table
	Apply(lockcmd.Batch) lockcmd.Effects
}

// Log simulates the Raft log of node "n1". It is safe for concurrent use.
type Log struct {
	observer proposer.Observer
	latency  time.Duration

	mu           sync.Mutex
	changed      *sync.Cond
	table        Table
	entries      []*future // in flight, oldest first
	proposed     []proposer.Entry
	index        uint64
	term         uint64
	elected      bool
	isLeader     bool
	held         bool
	closed       bool
	peakInFlight int // high-water mark of len(entries)
	done         chan struct{}
}

type future struct {
	entry    proposer.Entry
	due      time.Time
	err      error
	done     chan struct{}
	resolved bool
}

// Err implements proposer.Future.
func (f *future) Err() error {
	<-f.done
	return f.err
}

func (f *future) resolve(err error) {
	if !f.resolved {
		f.resolved, f.err = true, err
		close(f.done)
	}
}

// New returns a log in the follower state. Entries are applied latency after they are proposed. The
// caller must call Close.
func New(table Table, observer proposer.Observer, latency time.Duration) *Log {
	l := &Log{table: table, observer: observer, latency: latency, done: make(chan struct{})}
	l.changed = sync.NewCond(&l.mu)
	go l.run()
	return l
}

// Propose implements proposer.Log.
func (l *Log) Propose(e proposer.Entry) proposer.Future {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := &future{entry: e, due: time.Now().Add(l.latency), done: make(chan struct{})}
	if !l.isLeader || l.closed {
		f.resolve(proposer.ErrLogNotLeader)
		return f
	}
	l.entries = append(l.entries, f)
	l.proposed = append(l.proposed, e)
	l.peakInFlight = max(l.peakInFlight, len(l.entries))
	l.changed.Broadcast()
	return f
}

// View implements proposer.Log.
func (l *Log) View(f func(proposer.Table)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.table)
}

// Leader implements proposer.Log.
func (l *Log) Leader() (id, addr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isLeader || l.elected {
		return "n1", "127.0.0.1:1"
	}
	return "n2", "127.0.0.1:2"
}

// run is the apply loop.
func (l *Log) run() {
	defer close(l.done)
	for {
		f := l.head()
		if f == nil {
			return
		}
		time.Sleep(time.Until(f.due))
		l.apply(f)
	}
}

// head blocks until an entry may be applied. It returns nil once the log is closed.
func (l *Log) head() *future {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		switch {
		case l.closed:
			return nil
		case len(l.entries) > 0 && !l.held:
			return l.entries[0]
		}
		l.changed.Wait()
	}
}

func (l *Log) apply(f *future) {
	l.mu.Lock()
	if l.held || len(l.entries) == 0 || l.entries[0] != f {
		l.mu.Unlock()
		return
	}
	l.entries = slices.Delete(l.entries, 0, 1)
	l.index++
	e := f.entry
	effects := l.table.Apply(lockcmd.Batch{
		Index: l.index, Stamp: e.Stamp, Version: e.Version, Commands: e.Commands,
	})
	l.mu.Unlock()
	l.observer.Applied(&journal.Entry{Proposal: e.Proposal, Commands: e.Commands, Effects: effects})
	l.mu.Lock()
	f.resolve(nil)
	l.mu.Unlock()
}

// Elect makes Leader return this node, without notifying the observer or accepting proposals.
func (l *Log) Elect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.elected = true
}

// Lead makes the node the leader.
func (l *Log) Lead() {
	l.mu.Lock()
	l.isLeader, l.held = true, false
	l.term++
	term := l.term
	l.changed.Broadcast()
	l.mu.Unlock()
	l.observer.Leading(term)
}

// Depose makes the node a follower and fails in-flight entries with an unknown outcome. They are
// still applied if keep is true, and discarded otherwise.
func (l *Log) Depose(keep bool) {
	l.mu.Lock()
	l.isLeader, l.elected, l.held = false, false, !keep
	for _, f := range l.entries {
		f.resolve(fmt.Errorf("leadership lost"))
	}
	if !keep {
		l.entries = nil
	}
	l.changed.Broadcast()
	l.mu.Unlock()
	l.observer.Following()
}

// Hold suspends commits, simulating quorum loss or a stalled disk.
func (l *Log) Hold() {
	l.mu.Lock()
	l.held = true
	l.mu.Unlock()
}

// Release resumes commits after Hold.
func (l *Log) Release() {
	l.mu.Lock()
	l.held = false
	l.changed.Broadcast()
	l.mu.Unlock()
}

// TimeOut fails in-flight entries with an unknown outcome. They may still be applied.
func (l *Log) TimeOut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.entries {
		f.resolve(fmt.Errorf("commit timed out"))
	}
}

// Reject discards in-flight entries and fails them with proposer.ErrLogNotDone.
func (l *Log) Reject() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.entries {
		f.resolve(proposer.ErrLogNotDone)
	}
	l.entries = nil
}

// Proposed returns all accepted entries, including those discarded later.
func (l *Log) Proposed() []proposer.Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.proposed)
}

// InFlight returns the current and peak number of in-flight entries.
func (l *Log) InFlight() (current, peak int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.entries), l.peakInFlight
}

// Close stops the log and fails in-flight entries with an unknown outcome.
func (l *Log) Close() {
	l.mu.Lock()
	l.closed = true
	for _, f := range l.entries {
		f.resolve(fmt.Errorf("closed"))
	}
	l.changed.Broadcast()
	l.mu.Unlock()
	<-l.done
}
