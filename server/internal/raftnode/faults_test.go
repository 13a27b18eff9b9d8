package raftnode

import (
	"sync"

	"github.com/hashicorp/raft"
)

// storeIn opens the log of a directory for a test that meets its errors itself.
func storeIn(dir string) (Store, error) { return openStore(dir, passOn) }

func passOn(err error) error { return err }

// faultStore lets a test come between Raft and the database.
type faultStore struct {
	Store
	mu     sync.Mutex
	store  func(logs []*raft.Log) error
	set    func(key []byte) error
	delete func(from, to uint64) error
	got    func(l *raft.Log) // changes what was read
	sync   error
}

// faulty makes a member use a store with faults, which are none at first.
func faulty(m *member) *faultStore {
	f := &faultStore{}
	m.cfg = func(c *Config) {
		c.Seams.Store = func(dir string) (Store, error) {
			s, err := storeIn(dir)
			f.Store = s
			return f, err
		}
	}
	return f
}

func (f *faultStore) on(set func(f *faultStore)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	set(f)
}

func (f *faultStore) StoreLogs(logs []*raft.Log) error {
	f.mu.Lock()
	hook := f.store
	f.mu.Unlock()
	if hook != nil {
		if err := hook(logs); err != nil {
			return err
		}
	}
	return f.Store.StoreLogs(logs)
}

func (f *faultStore) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

func (f *faultStore) GetLog(index uint64, l *raft.Log) error {
	f.mu.Lock()
	hook := f.got
	f.mu.Unlock()
	err := f.Store.GetLog(index, l)
	if hook != nil && err == nil {
		hook(l)
	}
	return err
}

func (f *faultStore) Set(key, value []byte) error {
	f.mu.Lock()
	hook := f.set
	f.mu.Unlock()
	if hook != nil {
		if err := hook(key); err != nil {
			return err
		}
	}
	return f.Store.Set(key, value)
}

func (f *faultStore) DeleteRange(from, to uint64) error {
	f.mu.Lock()
	hook := f.delete
	f.mu.Unlock()
	if hook != nil {
		if err := hook(from, to); err != nil {
			return err
		}
	}
	return f.Store.DeleteRange(from, to)
}

func (f *faultStore) Sync() error {
	f.mu.Lock()
	err := f.sync
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return f.Store.Sync()
}
