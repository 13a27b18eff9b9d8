package audit

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// sealedSemantics is the semantics version from which no build that lacks sealedFormat can run a node any more.
const sealedSemantics = 3

// consumer derives records from the Raft log and appends them to the audit log.
type consumer struct {
	log     *Log
	deriver *activity.Deriver

	last      time.Time // date of the previous entry
	steppedAt time.Time // date from which the entries have stepped back, until they reach it again
}

// NewConsumer returns the consumer that feeds log. A log must have only one.
func NewConsumer(log *Log) journal.Consumer {
	return &consumer{log: log, deriver: activity.NewDeriver()}
}

func (c *consumer) Applied(e *journal.Entry) {
	if e.Effects.Version >= sealedSemantics {
		c.log.keys.activate()
	}
	c.checkDate(e.Effects.Index, e.Appended.Round(0))
	c.log.Append(e.Effects.Index, c.deriver.Derive(e.Appended, e.Commands, &e.Effects))
}

// checkDate marks both ends of a run of entries that a slow clock has dated, and the end of one that a fast clock
// has dated (HF-17.7). Its start cannot be told from an idle period.
func (c *consumer) checkDate(index uint64, date time.Time) {
	step := date.Sub(c.last)
	switch {
	case step < -wallclock.Tolerance:
		c.log.noteClockStep(index, c.last, date)
		c.steppedAt = c.last
	case !c.steppedAt.IsZero() && !date.Before(c.steppedAt):
		if step > wallclock.Tolerance {
			c.log.noteClockStep(index, c.last, date)
		}
		c.steppedAt = time.Time{}
	}
	c.last = date
}

func (c *consumer) Configured(entry journal.Configuration) {
	members := make([]activity.Member, len(entry.Members))
	for i, m := range entry.Members {
		members[i] = activity.Member(m)
	}
	c.log.Append(entry.Index, []activity.Record{activity.Membership(entry.Appended, entry.Index, members)})
}

func (c *consumer) Restored(s journal.Snapshot) {
	c.deriver.Restore(s.Admission.Policy)
	c.log.Skip(max(s.Index, s.ConfigurationIndex))
}

func (c *consumer) Sync() error { return c.log.Sync() }
