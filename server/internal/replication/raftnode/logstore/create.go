package logstore

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// Create durably writes the log of a new directory. It has one entry, whose term is the current term.
func Create(dir *datadir.Dir, first *raft.Log) (err error) {
	sealed, err := seal(dir.Cipher(), []*raft.Log{first})
	if err != nil {
		return err
	}
	store, err := Open(dir.Path(), func(err error) error { return err })
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := store.Set(wal.OwnerKey, []byte(dir.NodeID())); err != nil {
		return err
	}
	if err := store.Set(HardStateKey, hardState{term: first.Term}.encode()); err != nil {
		return err
	}
	return store.StoreLogs(sealed)
}
