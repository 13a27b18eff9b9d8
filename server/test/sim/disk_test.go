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

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// disk is a host's in-memory Raft store. Writes are atomic and take virtual time. A write in flight
// during a crash is randomly either persisted or lost.
type disk struct {
	rng *lockedRand

	mu        sync.Mutex
	logs      map[uint64]raft.Log
	first     uint64
	last      uint64
	values    map[string][]byte
	owner     *diskHandle   // handle of the process that opened the disk last
	latency   time.Duration // mean write latency
	stall     chan struct{} // closed when the current stall ends; nil if not stalled
	writeHook func(detail string) error
	failed    int // number of writes failed by writeHook
}

func newDisk(rng *lockedRand) *disk {
	return &disk{rng: rng, logs: map[uint64]raft.Log{}, values: map[string][]byte{}, latency: time.Millisecond}
}

// diskHandle implements wal.Store for one process.
type diskHandle struct {
	*disk
	exited chan struct{} // closed when the process exits
}

// errKilled is returned to the goroutines of a killed process. It wraps ENOSPC so that they stop
// without marking the data directory as corrupt.
var errKilled = fmt.Errorf("process was killed: %w", syscall.ENOSPC)

// open returns a store for a new process. It creates placeholder files, because raftnode
// treats a data directory without log files as corrupt.
func (d *disk) open(dir string, exited chan struct{}) (wal.Store, error) {
	for _, file := range []string{datadir.DatabaseFile, datadir.WALFile} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte("in memory"), 0o600); err != nil {
			return nil, err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.owner = &diskHandle{d, exited}
	return d.owner, nil
}

// stallWrites blocks all writes until resume is called.
func (d *disk) stallWrites() (resume func()) {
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

// setWriteHook installs a function that can fail or block each write. Its argument is "append",
// "delete" or "set". A nil function removes the hook.
func (d *disk) setWriteHook(hook func(op string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writeHook = hook
}

// takeFailures returns and resets the number of failed writes.
func (d *disk) takeFailures() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.failed
	d.failed = 0
	return n
}

// flipBit corrupts one bit of the last log entry and describes the affected field. It returns false
// if that entry is missing or has no data.
func (d *disk) flipBit() (field string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	l, ok := d.logs[d.last]
	if !ok || len(l.Data) == 0 {
		return "", false
	}
	bit := d.rng.intN(8)
	switch d.rng.intN(3) {
	case 0:
		l.Term ^= 1 << bit
		field = "term"
	case 1:
		l.Data = slices.Clone(l.Data)
		l.Data[d.rng.intN(len(l.Data))] ^= 1 << bit
		field = "data"
	case 2:
		l.Extensions = slices.Clone(l.Extensions)
		l.Extensions[1+d.rng.intN(4)] ^= 1 << bit
		field = "checksum"
	}
	d.logs[d.last] = l
	return fmt.Sprintf("%s of entry %d", field, d.last), true
}

func (d *disk) setLatency(latency time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latency = latency
}

// write applies change as one transaction, subject to the injected faults.
func (h *diskHandle) write(op string, change func()) error {
	h.mu.Lock()
	stall, latency := h.stall, h.latency
	h.mu.Unlock()
	if stall != nil {
		select {
		case <-stall:
		case <-h.exited:
		}
	}
	killed := false
	select {
	case <-time.After(h.rng.jitter(latency)):
	case <-h.exited:
		killed = true
	}
	h.mu.Lock()
	// Read the hook after the delay, because the fault may have ended in the meantime.
	hook := h.writeHook
	h.mu.Unlock()
	if hook != nil && !killed {
		if err := hook(op); err != nil {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.failed++
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.owner != h || killed && h.rng.intN(2) == 0 {
		return errKilled
	}
	change()
	if killed {
		return errKilled
	}
	return nil
}

func (h *diskHandle) StoreLogs(logs []*raft.Log) error {
	return h.write("append", func() {
		for _, l := range logs {
			c := *l
			c.Data, c.Extensions = slices.Clone(l.Data), slices.Clone(l.Extensions)
			h.logs[l.Index] = c
			if h.first == 0 {
				h.first = l.Index
			}
			h.first, h.last = min(h.first, l.Index), max(h.last, l.Index)
		}
	})
}

func (h *diskHandle) StoreLog(l *raft.Log) error { return h.StoreLogs([]*raft.Log{l}) }

func (h *diskHandle) FirstIndex() (uint64, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.first, nil
}

func (h *diskHandle) LastIndex() (uint64, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last, nil
}

func (h *diskHandle) GetLog(index uint64, to *raft.Log) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	l, ok := h.logs[index]
	if !ok {
		return raft.ErrLogNotFound
	}
	*to = l
	to.Data, to.Extensions = slices.Clone(l.Data), slices.Clone(l.Extensions)
	return nil
}

func (h *diskHandle) DeleteRange(from, to uint64) error {
	return h.write("delete", func() {
		for i := from; i <= to; i++ {
			delete(h.logs, i)
		}
		h.first, h.last = 0, 0
		for i := range h.logs {
			if h.first == 0 || i < h.first {
				h.first = i
			}
			h.last = max(h.last, i)
		}
	})
}

func (h *diskHandle) Set(key, value []byte) error {
	return h.write("set", func() { h.values[string(key)] = slices.Clone(value) })
}

func (h *diskHandle) Get(key []byte) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	value, ok := h.values[string(key)]
	if !ok {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return slices.Clone(value), nil
}

// Sync is a no-op because the simulated disk has no write cache.
func (h *diskHandle) Sync() error { return nil }

func (h *diskHandle) Close() error { return nil }

// A node can restart after errDiskFull. After errIO it must treat its data as corrupt.
var (
	errDiskFull = &os.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
	errIO       = errors.New("input/output error")
)

// entries returns a copy of the log, keyed by index.
func (d *disk) entries() map[uint64]raft.Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.logs)
}
