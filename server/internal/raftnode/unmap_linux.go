package raftnode

import (
	"errors"
	"reflect"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
)

const unmapEvery = 10 * time.Second

// keepUnmapped takes the pages of the database out of the process from time to time, until it is closed. The database
// is a mapped file, and what is read there once would count as memory of the node for good: a start reads all of it,
// and so does whoever deletes entries. The pages stay in the cache of the system, so to read them again needs no disk.
func keepUnmapped(s *raftboltdb.BoltStore, note func(error) error) {
	time.AfterFunc(unmapEvery, func() {
		err := guarded("unmap the log", func() error { return boltOf(s).View(unmap) })
		if err == nil {
			keepUnmapped(s, note)
		} else if !errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
			_ = note(err)
		}
	})
}

// unmap needs its transaction: while there is one the mapping neither moves nor ends, and nothing else can come to lie
// at its address.
func unmap(tx *bbolt.Tx) error {
	dropPages(tx.DB().Info().Data, tx.Size())
	return nil
}

// dropPages goes no further than every database is mapped, whatever size a damaged one says it has: other memory would
// be zeros afterwards. A system that refuses leaves the pages where they are.
func dropPages(address uintptr, size int64) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, address, uintptr(min(size, boltInitialMmap)), unix.MADV_DONTNEED)
}

// boltOf gives the database of a store, which raft-boltdb keeps to itself. It panics for a version that has it elsewhere.
func boltOf(s *raftboltdb.BoltStore) *bbolt.DB {
	conn := reflect.ValueOf(s).Elem().FieldByName("conn")
	return reflect.NewAt(conn.Type().Elem(), conn.UnsafePointer()).Interface().(*bbolt.DB)
}
