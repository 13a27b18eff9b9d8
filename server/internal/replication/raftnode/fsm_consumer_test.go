package raftnode

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
)

// fakeJournal remembers the last index of each kind of call.
type fakeJournal struct {
	applied, restored, configured atomic.Uint64
	failing                       atomic.Bool
}

func (j *fakeJournal) Applied(e *journal.Entry)           { j.applied.Store(e.Effects.Index) }
func (j *fakeJournal) Restored(s journal.Snapshot)        { j.restored.Store(s.ConfigurationIndex) }
func (j *fakeJournal) Configured(c journal.Configuration) { j.configured.Store(c.Index) }

func (j *fakeJournal) Sync() error {
	if j.failing.Load() {
		return errors.New("disk full")
	}
	return nil
}

// HF-17.3
func TestSnapshotRequiresSyncedJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j *fakeJournal
		m := newTestNode(t)
		m.configure = func(c *Config) { j = &fakeJournal{}; c.Consumer = j }
		restart := func() {
			m.mustClose()
			m.mustStart(false)
			m.waitLeading()
		}
		m.mustStart(true)
		m.waitLeading()
		if err := errors.Join(m.propose(1), m.Move(t.Context(), m.ID(), m.addr)); err != nil {
			t.Fatal(err)
		}
		applied, configured := j.applied.Load(), j.configured.Load()

		j.failing.Store(true)
		if m.Snapshot(t.Context()) == nil {
			t.Error("a snapshot succeeded although the journal was not synced")
		}
		restart()
		if j.applied.Load() != applied || j.configured.Load() != configured {
			t.Errorf("replayed entries %d and %d, want %d and %d", j.applied.Load(), j.configured.Load(), applied, configured)
		}

		if err := m.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		restart()
		if got := j.restored.Load(); got != configured || got <= applied {
			t.Errorf("restored up to entry %d, want the membership entry %d", got, configured)
		}
	})
}
