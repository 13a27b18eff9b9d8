package raftnode

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// HF-10.1 A damaged last block of the journal looks like a write that a crash has cut off, and is dropped. A single node that
// had been stopped in good order lost its last entry so, and would have given the same tokens once more.
func TestStoppedNodeDoesNotNeedTheLastBlockOfItsJournal(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	if err := m.propose(1); err != nil {
		t.Fatal(err)
	}
	last := m.AppliedIndex()
	m.halt()
	journal := imageOf(t, m.path).journal
	journal[len(bytes.TrimRight(journal, "\x00"))-1] ^= 1
	m.write(journalFile, string(journal))
	if records, err := recordsOf(m.path, last); err != nil || uint64(len(records)) != last {
		t.Fatalf("%d of %d entries are there: %v", len(records), last, err)
	}
	m.mustStart(false)
	m.waitLeading()
	if _, ok := m.seen.find(1); !ok {
		t.Error("the last entry is gone")
	}
}

// HF-10.4 holds for the last write too: after a sync that failed, the memory may have what the disk lacks.
func TestErrorOfTheLastWriteIsTold(t *testing.T) {
	for _, c := range []struct {
		err    error
		marked bool
	}{
		{syscall.EIO, true},
		{&os.PathError{Op: "write", Path: logFile, Err: syscall.ENOSPC}, false},
	} {
		m := newMember(t)
		faults := faulty(m)
		m.mustStart(true)
		m.waitLeading()
		faults.on(func(f *faultStore) { f.sync = c.err })
		if err := m.close(); err == nil {
			t.Errorf("%v: nobody is told", c.err)
		}
		if _, err := os.Stat(filepath.Join(m.path, damageFile)); errors.Is(err, os.ErrNotExist) == c.marked {
			t.Errorf("%v: the mark of damage: %v", c.err, err)
		}
	}
}

// A node that has met an error of its disk writes no more to its log.
func TestFailedNodeLeavesItsLogAsItIs(t *testing.T) {
	m := newMember(t)
	faults := faulty(m)
	m.mustStart(true)
	m.waitLeading()
	before := imageOf(t, m.path)
	faults.on(func(f *faultStore) { f.store = func([]*raft.Log) error { return errDisk } })
	m.Propose(Entry{Proposal: 1, Version: 1, Commands: open(1)})
	_ = m.fatal()
	_ = m.close()
	if after := imageOf(t, m.path); !bytes.Equal(before.database, after.database) || !bytes.Equal(before.journal, after.journal) {
		t.Error("it has written")
	}
}
