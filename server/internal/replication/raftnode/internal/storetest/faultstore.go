// Package storetest injects errors and corruption into log stores for tests.
package storetest

import (
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// Stall blocks every append until release is called or the test ends.
func (f *FaultStore) Stall(t *testing.T) (release func()) {
	gate := make(chan struct{})
	release = sync.OnceFunc(func() { close(gate) })
	t.Cleanup(release)
	f.Configure(func(f *FaultStore) { f.OnStoreLogs = func([]*raft.Log) error { <-gate; return nil } })
	return release
}

// IgnoreReport is a report function for tests that check returned errors instead.
func IgnoreReport(err error) error { return err }

// FaultStore wraps a store with optional hooks. A hook that returns an error fails the operation
// before it reaches the store. Set the hooks through Configure.
type FaultStore struct {
	wal.Store
	mu            sync.Mutex
	OnStoreLogs   func(logs []*raft.Log) error
	OnSet         func(key []byte) error
	OnDeleteRange func(from, to uint64) error
	OnGetLog      func(l *raft.Log) // may modify the entry that was read
	SyncErr       error
}

// Configure calls set under the lock that guards the hooks.
func (f *FaultStore) Configure(set func(f *FaultStore)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	set(f)
}

func (f *FaultStore) StoreLogs(logs []*raft.Log) error {
	f.mu.Lock()
	hook := f.OnStoreLogs
	f.mu.Unlock()
	if hook != nil {
		if err := hook(logs); err != nil {
			return err
		}
	}
	return f.Store.StoreLogs(logs)
}

func (f *FaultStore) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

func (f *FaultStore) GetLog(index uint64, l *raft.Log) error {
	f.mu.Lock()
	hook := f.OnGetLog
	f.mu.Unlock()
	err := f.Store.GetLog(index, l)
	if hook != nil && err == nil {
		hook(l)
	}
	return err
}

func (f *FaultStore) Set(key, value []byte) error {
	f.mu.Lock()
	hook := f.OnSet
	f.mu.Unlock()
	if hook != nil {
		if err := hook(key); err != nil {
			return err
		}
	}
	return f.Store.Set(key, value)
}

func (f *FaultStore) DeleteRange(from, to uint64) error {
	f.mu.Lock()
	hook := f.OnDeleteRange
	f.mu.Unlock()
	if hook != nil {
		if err := hook(from, to); err != nil {
			return err
		}
	}
	return f.Store.DeleteRange(from, to)
}

func (f *FaultStore) Sync() error {
	f.mu.Lock()
	err := f.SyncErr
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return f.Store.Sync()
}
