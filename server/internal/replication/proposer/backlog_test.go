package proposer_test

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// HF-10.10: Backlog predicts the wait behind full entries, whether commands or bytes fill them.
func TestBacklogPredictsWait(t *testing.T) {
	const perEntry, entries = 4, 50
	for name, config := range map[string]proposer.Config{
		"commands": {MaxEntryCommands: perEntry},
		"bytes":    {MaxEntryBytes: perEntry * release(1, 1).Size()},
	} {
		asLeader(t, config, func(r *fixture) {
			r.wantOK(<-r.submit(r.Context(), 1, release(1, 1))) // measures the commit latency
			var last <-chan outcome
			for session := range entries {
				last = r.submit(r.Context(), session+1, releases(session+1, 1, perEntry)...)
			}
			start, predicted := time.Now(), r.Backlog()
			done := <-last
			r.wantOK(done)
			if actual := done.at.Sub(start); predicted < actual/3 || predicted > actual*3/2 {
				r.Errorf("%s: Backlog() = %v, but the last batch took %v", name, predicted, actual)
			}
			if got := r.Backlog(); got != 0 {
				r.Errorf("%s: Backlog() = %v with an empty queue, want 0", name, got)
			}
		})
	}
}

// HF-10.10: slow commits are not a backlog as long as the queue fits into the next entry.
func TestSlowCommitIsNotBacklog(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		time.AfterFunc(time.Second, r.log.Release)
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 1)))
		r.log.Hold()
		defer r.log.Release()
		for session := range 100 {
			r.submit(r.Context(), session+1, release(session+1, 1))
		}
		time.Sleep(time.Second)
		if got, queued := r.Backlog(), r.Stats().QueuedCommands; got != 0 || queued == 0 {
			r.Errorf("Backlog() = %v with %d queued commands, want 0 with some", got, queued)
		}
	})
}
