package raftnode

import (
	"cmp"
	"encoding/binary"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// journalHalf is how many bytes of entries come together before the database gets them.
const journalHalf = 4 << 20

// journal is the database of a node with a file before it, in which entries are durable after one write and one
// sync. The database takes two of each for a transaction, however small: it gets the entries later, thousands at a
// time, while others are written. Until then they are in memory too, for whoever reads them.
//
// What the file has beyond the database comes right after what the database has. So there is no place to be kept in
// step: whoever opens both takes from the file what continues the database, and a gap is damage. For that the last entry
// of the database must stay where it is as long as the blocks of the file count: see directly.
type journal struct {
	Store
	blocks *blockFile
	note   func(error) error // is told at once when the database has failed

	cutting sync.Mutex     // one range is deleted at a time
	writing sync.Mutex     // of the file; taken after cutting
	begun   bool           // false: nothing was written yet, and all that the file had at the start still counts
	moving  sync.WaitGroup // the goroutine that gives the entries of the other half to the database
	failed  error          // why it could not
	block   []byte         // room for the entries of one

	mu     sync.RWMutex
	older  []*raft.Log // of the other half, until the database has them
	recent []*raft.Log // of the half that is written
	last   uint64      // index of the last entry; 0: there is none
}

// openStore opens the log of a node. It changes nothing: the node may still find that it must not start. An error that
// nobody waits for is passed to note.
func openStore(dir string, note func(error) error) (Store, error) {
	return openJournal(dir, journalHalf, note)
}

func openJournal(dir string, half int, note func(error) error) (Store, error) {
	database, err := openDatabase(dir, false)
	if err != nil {
		return nil, err
	}
	j := &journal{Store: database, note: note}
	err = guarded("open the journal", func() (err error) {
		path := filepath.Join(dir, journalFile)
		if err := j.read(path, half); err != nil {
			return err
		}
		j.blocks, err = openBlocks(path, half)
		return err
	})
	if err != nil {
		_ = database.Close()
		return nil, err
	}
	keepUnmapped(database, note)
	return j, nil
}

// read finds the entries that continue the database.
func (j *journal) read(path string, half int) (err error) {
	if j.last, err = j.Store.LastIndex(); err != nil {
		return err
	}
	blocks, owner, err := readBlocks(path, half)
	if err != nil {
		return err
	}
	ours, err := j.owner()
	if err != nil {
		return err
	}
	switch {
	case len(blocks) == 0 || owner == ours:
	case ours == "":
		return damagef("the database that the journal continues is gone")
	default:
		return errOtherNode{owner}
	}
	var all []*raft.Log
	for _, b := range blocks {
		logs, err := decodeLogs(b)
		if err != nil {
			return err
		}
		all = append(all, logs...)
	}
	slices.SortFunc(all, func(a, b *raft.Log) int { return cmp.Compare(a.Index, b.Index) })
	both, _ := slices.BinarySearchFunc(all, j.last+1, func(l *raft.Log, i uint64) int { return cmp.Compare(l.Index, i) })
	if both > 0 { // the last that both have: logs that agree in the term of an entry agree in all before it
		l, has := all[both-1], raft.Log{}
		if j.Store.GetLog(l.Index, &has) == nil && has.Term != l.Term {
			return damagef("log entry %d is of term %d in the database, and of term %d in the journal",
				l.Index, has.Term, l.Term)
		}
	}
	all = all[both:]
	for i, l := range all {
		if next := j.last + 1 + uint64(i); l.Index != next {
			return damagef("log entry %d is missing: the journal goes on with %d", next, l.Index)
		}
	}
	j.recent, j.last = all, j.last+uint64(len(all))
	return nil
}

// owner is the node whose database it is.
func (j *journal) owner() (string, error) {
	node, err := j.Get(ownerKey)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		err = nil // it is new
	}
	return string(node), err
}

// StoreLogs implements raft.LogStore, as all below. What does not continue the log, as after a snapshot that the
// leader has sent, and what has no room in the file, goes to the database at once.
func (j *journal) StoreLogs(logs []*raft.Log) error {
	j.writing.Lock()
	defer j.writing.Unlock()
	if !j.begun {
		if err := j.directly(func() error { return nil }); err != nil {
			return err
		}
	}
	j.block = appendLogs(j.block[:0], logs)
	here, empty := j.blocks.fits(len(j.block))
	if logs[0].Index != j.last+1 || !empty {
		return j.directly(func() error { return j.Store.StoreLogs(logs) })
	}
	if !here {
		if err := j.turn(); err != nil {
			return err
		}
	}
	if err := j.blocks.append(j.block); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.recent, j.last = append(j.recent, logs...), logs[len(logs)-1].Index
	return nil
}

// turn goes on in the other half of the file, as soon as the database has what was there, and gives it the entries
// of this one.
func (j *journal) turn() error {
	if j.moving.Wait(); j.failed != nil {
		return j.failed
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.older, j.recent = j.recent, nil
	j.blocks.turn()
	if logs := j.older; len(logs) > 0 {
		j.moving.Go(func() {
			j.failed = guarded("move entries into the log", func() error { return j.move(logs) })
			_ = j.note(j.failed)
		})
	}
	return nil
}

func (j *journal) move(logs []*raft.Log) error {
	if err := j.Store.StoreLogs(logs); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.older = nil
	return nil
}

// directly changes the database when it has all entries, and the file none that could continue what it was before.
func (j *journal) directly(change func() error) error {
	if err := j.turn(); err != nil {
		return err
	}
	if j.moving.Wait(); j.failed != nil {
		return j.failed
	}
	owner, err := j.owner()
	if err != nil {
		return err
	}
	if err := j.blocks.forget(owner); err != nil {
		return err
	}
	j.begun = true
	if err := change(); err != nil {
		return err
	}
	last, err := j.Store.LastIndex()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last = last
	return err
}

// Sync gives the database all entries. A sync of the file would not be enough: one that failed before may have told that
// to a process that is gone. What the database had when it was opened is durable since then: that is a transaction.
func (j *journal) Sync() error {
	j.writing.Lock()
	defer j.writing.Unlock()
	return j.directly(func() error { return nil })
}

// DeleteRange goes past the file, and holds up no append, where the last entry of the database stays: what is in the file
// continues that.
func (j *journal) DeleteRange(from, to uint64) error {
	j.cutting.Lock()
	defer j.cutting.Unlock()
	if to+1 < j.firstHere() {
		return j.Store.DeleteRange(from, to)
	}
	j.writing.Lock()
	defer j.writing.Unlock()
	return j.directly(func() error { return j.Store.DeleteRange(from, to) })
}

// firstHere is the index of the first entry that the database may lack.
func (j *journal) firstHere() uint64 {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.last + 1 - uint64(len(j.older)+len(j.recent))
}

func (j *journal) StoreLog(l *raft.Log) error { return j.StoreLogs([]*raft.Log{l}) }

func (j *journal) FirstIndex() (uint64, error) {
	here := j.firstHere()
	first, err := j.Store.FirstIndex()
	if last, _ := j.LastIndex(); first == 0 && here <= last {
		first = here
	}
	return first, err
}

func (j *journal) LastIndex() (uint64, error) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.last, nil
}

func (j *journal) GetLog(index uint64, l *raft.Log) error {
	if found := j.find(index); found != nil {
		*l = *found
		return nil
	}
	return j.Store.GetLog(index, l)
}

func (j *journal) find(index uint64) *raft.Log {
	j.mu.RLock()
	defer j.mu.RUnlock()
	for _, logs := range [][]*raft.Log{j.older, j.recent} {
		if len(logs) > 0 && index >= logs[0].Index && index-logs[0].Index < uint64(len(logs)) {
			return logs[index-logs[0].Index]
		}
	}
	return nil
}

// Close leaves in the file what is there: the next start finds it, as after a crash.
func (j *journal) Close() error {
	j.moving.Wait()
	return errors.Join(j.blocks.file.Close(), j.Store.Close())
}

// logHead is what an entry in the journal begins with; its extensions and data follow.
type logHead struct {
	Index, Term      uint64
	Seconds          int64 // of AppendedAt
	Nanoseconds      uint32
	Extensions, Data uint32 // bytes
	Type             uint8
}

func appendLogs(to []byte, logs []*raft.Log) []byte {
	for _, l := range logs {
		to, _ = binary.Append(to, binary.BigEndian, logHead{ // it fails only for types without a fixed size
			Index: l.Index, Term: l.Term, Type: uint8(l.Type),
			Seconds: l.AppendedAt.Unix(), Nanoseconds: uint32(l.AppendedAt.Nanosecond()),
			Extensions: uint32(len(l.Extensions)), Data: uint32(len(l.Data)),
		})
		to = append(append(to, l.Extensions...), l.Data...)
	}
	return to
}

func decodeLogs(b []byte) (logs []*raft.Log, err error) {
	for len(b) > 0 {
		var h logHead
		n, err := binary.Decode(b, binary.BigEndian, &h)
		if err != nil || uint64(len(b)-n) < uint64(h.Extensions)+uint64(h.Data) {
			return nil, damagef("a block of the journal is no list of entries")
		}
		extensions, data := b[n:n+int(h.Extensions)], b[n+int(h.Extensions):]
		data, b = data[:h.Data], data[h.Data:]
		logs = append(logs, &raft.Log{
			Index: h.Index, Term: h.Term, Type: raft.LogType(h.Type), Data: data, Extensions: extensions,
			// The first entry of all has the year 1, when London was 75 s behind: raft-boltdb stores no such zone.
			AppendedAt: time.Unix(h.Seconds, int64(h.Nanoseconds)).UTC(),
		})
	}
	return logs, nil
}
