package proposer_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// instantLog applies entries on its own goroutine, with no latency and no lock table.
type instantLog struct {
	observer proposer.Observer
	entries  chan instantFuture
	batches  atomic.Int64
}

func (l *instantLog) Propose(e proposer.Entry) proposer.Future {
	f := instantFuture{e, make(chan struct{})}
	l.entries <- f
	return f
}

func (l *instantLog) View(f func(proposer.Table)) { f(&fakeTable{}) }

func (l *instantLog) Leader() (id, addr string) { return "n1", "" }

func (l *instantLog) run() {
	index := uint64(0)
	for f := range l.entries {
		e := f.entry
		index++
		l.batches.Add(1)
		l.observer.Applied(&journal.Entry{
			Proposal: e.Proposal, Commands: e.Commands,
			Effects: lockcmd.Effects{Index: index, Results: make([]lockcmd.Result, len(e.Commands))},
		})
		close(f.applied)
	}
}

// instantFuture resolves when instantLog has applied its entry.
type instantFuture struct {
	entry   proposer.Entry
	applied chan struct{}
}

func (f instantFuture) Err() error {
	<-f.applied
	return nil
}

// BenchmarkSubmit measures the proposer's overhead per command, excluding Raft and the lock table.
func BenchmarkSubmit(b *testing.B) {
	for _, c := range []struct{ callers, batch int }{{1, 1}, {100, 1}, {10_000, 1}, {50, 16}, {50, 100}} {
		b.Run(fmt.Sprintf("callers=%d/commands=%d", c.callers, c.batch), func(b *testing.B) {
			p := proposer.New(proposer.Config{})
			l := &instantLog{observer: p, entries: make(chan instantFuture, 2)}
			go l.run()
			p.Start(l)
			p.Leading(1)
			b.ReportAllocs()
			b.ResetTimer()
			var remaining atomic.Int64
			remaining.Store(int64(b.N))
			var wg sync.WaitGroup
			for i := range c.callers {
				commands := releases(i+1, 0, c.batch)
				wg.Go(func() {
					for remaining.Add(-int64(c.batch)) >= 0 {
						batch := proposer.Batch{Session: lockcmd.SessionID(i + 1), Commands: commands}
						if _, err := p.Submit(b.Context(), batch); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.StopTimer()
			b.ReportMetric(float64(b.N)/float64(l.batches.Load()), "commands/entry")
			p.Close(context.Background())
			close(l.entries)
		})
	}
}
