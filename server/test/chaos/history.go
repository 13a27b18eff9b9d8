package chaos

import (
	"fmt"
	"reflect"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/test/modelcheck"
)

// keptLog has by index what logs had at some time.
type keptLog map[uint64]keptRecord

type keptRecord struct {
	raftnode.LogRecord
	lastTerm uint64 // of the log in which it was
}

// logArgs has some nodes, less than half, make a snapshot every few seconds and cut their log, so that others
// are sent snapshots. Those keep all of it: what was committed is on the disk of one of them.
func logArgs(nodes, i int) []string {
	if i > nodes/2 {
		return []string{"--snapshot-bytes=65536", "--trailing=50"}
	}
	return []string{"--trailing=1000000000"}
}

// keepLog reads the log of a node that does not run, before its disk is damaged or thrown away, or it starts
// and may be sent a snapshot: then it drops what it does not know as committed.
func (r *round) keepLog(i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var log []raftnode.LogRecord
	_ = raftnode.ReadLog(r.node(i).Dir, func(record raftnode.LogRecord) error { // some of it may be damaged already
		if record.Err == nil {
			log = append(log, record)
		}
		return nil
	})
	r.kept.keep(log)
}

// keep takes the records of a log. Of two with one index that counts whose log ends in the later term: what is committed
// in a term is in every log that ends in it or after it, and is long enough. Their own terms do not tell, since an older
// entry can replace a newer one (figure 8 of the Raft paper).
func (k keptLog) keep(log []raftnode.LogRecord) {
	for _, record := range log {
		if lastTerm := log[len(log)-1].Term; lastTerm > k[record.Index].lastTerm {
			k[record.Index] = keptRecord{record, lastTerm}
		}
	}
}

// log is what was committed, from the disks of all nodes and from those that are no more. What two of them
// have must be the same.
func (r *round) log(committed uint64) (entries []check.Entry, leaders int, err error) {
	found := map[uint64]raftnode.LogRecord{}
	for _, n := range r.cluster.Nodes {
		err := raftnode.ReadLog(n.Dir, func(record raftnode.LogRecord) error {
			switch other, ok := found[record.Index]; {
			case record.Index > committed:
				return nil
			case record.Err != nil:
				return fmt.Errorf("entry %d of %s: %w", record.Index, n.Name, record.Err)
			case ok && !same(record, other):
				return fmt.Errorf("%s has another entry %d than another node:\n%+v\n%+v", n.Name, record.Index, record, other)
			}
			found[record.Index] = record
			return nil
		})
		if err != nil {
			return nil, 0, err
		}
	}
	terms := map[uint64]bool{}
	for i := uint64(1); i <= committed; i++ {
		record, ok := found[i]
		if kept, was := r.kept[i]; !ok {
			record, ok = kept.LogRecord, was
		}
		if !ok {
			return nil, 0, fmt.Errorf("entry %d of %d was on no disk", i, committed)
		}
		terms[record.Term] = true
		if record.Entry != nil {
			entries = append(entries, entryOf(record))
		}
	}
	return entries, len(terms) - 1, nil
}

func same(a, b raftnode.LogRecord) bool {
	return a.Term == b.Term && a.Kind == b.Kind && reflect.DeepEqual(a.Entry, b.Entry)
}

func entryOf(record raftnode.LogRecord) check.Entry {
	e := check.Entry{Batch: model.Batch{Index: record.Index, Stamp: record.Entry.Stamp}, Applied: check.Never}
	for _, c := range record.Entry.Commands {
		e.Commands = append(e.Commands, modelcheck.ToModel(c))
	}
	return e
}
