package chaos

import (
	"context"
	"fmt"
	"reflect"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/test/modelcheck"
)

// logArchive holds log entries by index, copied from disks before a fault could destroy them.
type logArchive map[uint64]archivedRecord

type archivedRecord struct {
	raftnode.LogRecord
	lastTerm uint64 // last term of the log that the record was copied from
}

// logArgs returns the compaction flags for node i. A minority of nodes compact their log every few
// seconds, to exercise snapshots. The majority keep their whole log, so every committed entry is on
// at least one of their disks.
func logArgs(nodes, i int) []string {
	const history = "--history-max-size-mib=1" // leaves the small disk to the log, and exercises retention
	if i > nodes/2 {
		return []string{"--snapshot-bytes=65536", "--trailing=50", history}
	}
	return []string{"--trailing=1000000000", history}
}

// archiveLog copies the log of stopped node i to the archive. Call it before corrupting or wiping
// the disk, and before a restart, after which a snapshot from the leader may replace the log.
func (r *round) archiveLog(i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var log []raftnode.LogRecord
	_ = raftnode.ReadLog(context.Background(), r.node(i).Dir, r.key, func(record raftnode.LogRecord) error { // the log may already be corrupt
		if record.Err == nil {
			log = append(log, record)
		}
		return nil
	})
	r.archive.merge(log)
}

// merge adds a log to the archive. For each index it prefers the log with the higher last term, as
// a Raft election does.
//
// The entries' own terms cannot decide (figure 8 of the Raft paper). For example, given logs with
// terms [1 3] and [1 2 4], only the entry of term 2 can be committed at index 2.
func (a logArchive) merge(log []raftnode.LogRecord) {
	for _, record := range log {
		if lastTerm := log[len(log)-1].Term; lastTerm > a[record.Index].lastTerm {
			a[record.Index] = archivedRecord{record, lastTerm}
		}
	}
}

// lastIndex returns the end of the log that would win an election. That log has every committed entry.
func (a logArchive) lastIndex() uint64 {
	var last archivedRecord
	for _, record := range a {
		if record.lastTerm > last.lastTerm || record.lastTerm == last.lastTerm && record.Index > last.Index {
			last = record
		}
	}
	return last.Index
}

// entries returns the entries with commands in an inclusive range of indexes.
func (a logArchive) entries(first, last uint64) (entries []check.Entry, err error) {
	for i := first; i <= last; i++ {
		record, ok := a[i]
		if !ok {
			return nil, fmt.Errorf("entry %d of %d is missing from all disks", i, last)
		}
		if record.Entry != nil {
			entries = append(entries, entryOf(record.LogRecord))
		}
	}
	return entries, nil
}

// committedLog reconstructs the log up to the committed index from the nodes' disks and the
// archive. It fails if two nodes disagree on an entry or an entry is missing.
func (r *round) committedLog(committed uint64) (entries []check.Entry, leaderChanges int, err error) {
	found := map[uint64]raftnode.LogRecord{}
	for _, n := range r.cluster.Nodes {
		err := raftnode.ReadLog(context.Background(), n.Dir, r.key, func(record raftnode.LogRecord) error {
			switch other, ok := found[record.Index]; {
			case record.Index > committed:
				return nil
			case record.Err != nil:
				return fmt.Errorf("entry %d of %s: %w", record.Index, n.Name, record.Err)
			case ok && !sameRecord(record, other):
				return fmt.Errorf("%s disagrees with another node on entry %d:\n%+v\n%+v", n.Name, record.Index, record, other)
			}
			found[record.Index] = record
			return nil
		})
		if err != nil {
			return nil, 0, err
		}
	}
	terms := map[uint64]bool{}
	for i := r.epoch().firstIndex; i <= committed; i++ {
		record, ok := found[i]
		if saved, archived := r.archive[i]; !ok {
			record, ok = saved.LogRecord, archived
		}
		if !ok {
			return nil, 0, fmt.Errorf("committed entry %d of %d is missing from all disks", i, committed)
		}
		terms[record.Term] = true
		if record.Entry != nil {
			entries = append(entries, entryOf(record))
		}
	}
	return entries, len(terms) - 1, nil
}

func sameRecord(a, b raftnode.LogRecord) bool {
	return a.Term == b.Term && a.Kind == b.Kind && reflect.DeepEqual(a.Entry, b.Entry)
}

func entryOf(record raftnode.LogRecord) check.Entry {
	e := check.Entry{Batch: model.Batch{Index: record.Index, Stamp: record.Entry.Stamp, Version: record.Entry.Version}, Applied: check.Never}
	for _, c := range record.Entry.Commands {
		if _, ok := c.(*lockcmd.UpdateDirectory); ok {
			// The leader records the nodes' keys. Like its SetCapacity, that changes nothing in the model.
			c = &lockcmd.SetCapacity{}
		}
		e.Commands = append(e.Commands, modelcheck.ToModel(c))
	}
	return e
}
