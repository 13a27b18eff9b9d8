package audit

import (
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// consumer derives records from the Raft log and appends them to the audit log.
type consumer struct {
	log     *Log
	deriver *activity.Deriver
}

// NewConsumer returns the consumer that feeds log. A log must have only one.
func NewConsumer(log *Log) journal.Consumer {
	return consumer{log, activity.NewDeriver((*policy.Policy).Audited)}
}

func (c consumer) Applied(e *journal.Entry) {
	c.log.Append(e.Effects.Index, c.deriver.Derive(e.Appended, e.Commands, &e.Effects))
}

func (c consumer) Configured(entry journal.Configuration) {
	members := make([]activity.Member, len(entry.Members))
	for i, m := range entry.Members {
		members[i] = activity.Member(m)
	}
	c.log.Append(entry.Index, []activity.Record{activity.Membership(entry.Appended, entry.Index, members)})
}

func (c consumer) Restored(s journal.Snapshot) {
	c.deriver.Restore(s.Admission.Policy)
	c.log.Skip(max(s.Index, s.ConfigurationIndex))
}

func (c consumer) Sync() error { return c.log.Sync() }
