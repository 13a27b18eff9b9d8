package sim

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode/logstore/wal"
)

// disk is the database of a host, in memory. A write takes time, like an fsync; if the process or the
// power ends meanwhile it is there or it is not, by chance. A transaction is never there in part.
type disk struct {
	chance *chance

	mu      sync.Mutex
	logs    map[uint64]raft.Log
	first   uint64
	last    uint64
	values  map[string][]byte
	owner   *diskUser     // the process that has it open
	latency time.Duration // of a write
	stall   chan struct{} // closed when a stall ends; nil if there is none
	fail    func(what string) error
	failed  int // writes that have failed so
}

func newDisk(chance *chance) *disk {
	return &disk{chance: chance, logs: map[uint64]raft.Log{}, values: map[string][]byte{}, latency: time.Millisecond}
}

// diskUser is one process's open database.
type diskUser struct {
	*disk
	off chan struct{} // closed when the process has ended
}

// errOff is what a process that has ended would see, if it still could.
var errOff = fmt.Errorf("the process has ended: %w", syscall.ENOSPC)

// open gives the database to a process, until that ends. The empty files are for raftnode, which takes
// a directory that has lost its log for damaged.
func (d *disk) open(dir string, off chan struct{}) (wal.Store, error) {
	for _, file := range []string{"raft.db", "journal"} {
		if err := os.WriteFile(filepath.Join(dir, file), nil, 0o600); err != nil {
			return nil, err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.owner = &diskUser{d, off}
	return d.owner, nil
}

// stalls makes every write wait until the function that it returns is called.
func (d *disk) stalls() (resume func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	gate := make(chan struct{})
	d.stall = gate
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.stall == gate {
			d.stall = nil
		}
		close(gate)
	}
}

// fails makes every write fail by what the function says, if it is not nil.
func (d *disk) fails(fail func(what string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = fail
}

// failures that there were since it was asked last.
func (d *disk) failures() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.failed
	d.failed = 0
	return n
}

// flip changes one bit of an entry that a restart has to read, and tells which; false if there is none.
func (d *disk) flip() (what string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	l, ok := d.logs[d.last]
	if !ok || len(l.Data) == 0 {
		return "", false
	}
	bit := d.chance.of(8)
	switch d.chance.of(3) {
	case 0:
		l.Term ^= 1 << bit
		what = "term"
	case 1:
		l.Data = slices.Clone(l.Data)
		l.Data[d.chance.of(len(l.Data))] ^= 1 << bit
		what = "data"
	case 2:
		l.Extensions = slices.Clone(l.Extensions)
		l.Extensions[1+d.chance.of(4)] ^= 1 << bit
		what = "checksum"
	}
	d.logs[d.last] = l
	return fmt.Sprintf("%s of entry %d", what, d.last), true
}

func (d *disk) slow(latency time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latency = latency
}

// write is one transaction.
func (u *diskUser) write(what string, change func()) error {
	u.mu.Lock()
	stall, latency := u.stall, u.latency
	u.mu.Unlock()
	if stall != nil {
		select {
		case <-stall:
		case <-u.off:
		}
	}
	ended := false
	select {
	case <-time.After(u.chance.about(latency)):
	case <-u.off:
		ended = true
	}
	u.mu.Lock()
	fail := u.fail // as the disk is now, not as it was when the write began
	u.mu.Unlock()
	if fail != nil && !ended {
		if err := fail(what); err != nil {
			u.mu.Lock()
			defer u.mu.Unlock()
			u.failed++
			return err
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.owner != u || ended && u.chance.of(2) == 0 {
		return errOff
	}
	change()
	if ended {
		return errOff
	}
	return nil
}

// StoreLogs implements raft.LogStore, as all below.
func (u *diskUser) StoreLogs(logs []*raft.Log) error {
	return u.write("append", func() {
		for _, l := range logs {
			c := *l
			c.Data, c.Extensions = slices.Clone(l.Data), slices.Clone(l.Extensions)
			u.logs[l.Index] = c
			if u.first == 0 {
				u.first = l.Index
			}
			u.first, u.last = min(u.first, l.Index), max(u.last, l.Index)
		}
	})
}

func (u *diskUser) StoreLog(l *raft.Log) error { return u.StoreLogs([]*raft.Log{l}) }

func (u *diskUser) FirstIndex() (uint64, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.first, nil
}

func (u *diskUser) LastIndex() (uint64, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.last, nil
}

func (u *diskUser) GetLog(index uint64, to *raft.Log) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	l, ok := u.logs[index]
	if !ok {
		return raft.ErrLogNotFound
	}
	*to = l
	to.Data, to.Extensions = slices.Clone(l.Data), slices.Clone(l.Extensions)
	return nil
}

func (u *diskUser) DeleteRange(from, to uint64) error {
	return u.write("delete", func() {
		for i := from; i <= to; i++ {
			delete(u.logs, i)
		}
		u.first, u.last = 0, 0
		for i := range u.logs {
			if u.first == 0 || i < u.first {
				u.first = i
			}
			u.last = max(u.last, i)
		}
	})
}

// Set and Get implement the stable part.
func (u *diskUser) Set(key, value []byte) error {
	return u.write("set", func() { u.values[string(key)] = slices.Clone(value) })
}

func (u *diskUser) Get(key []byte) ([]byte, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	value, ok := u.values[string(key)]
	if !ok {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return slices.Clone(value), nil
}

// Sync has nothing to do: what a process was writing when it ended is on the disk, or it is not there.
func (u *diskUser) Sync() error { return nil }

func (u *diskUser) Close() error { return nil }

// errFull is a disk without room; errBroken one that cannot be trusted any more.
var (
	errFull   = &os.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
	errBroken = errors.New("input/output error")
)

// entries are those of the log, by index.
func (d *disk) entries() map[uint64]raft.Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.logs)
}
