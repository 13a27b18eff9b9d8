package storetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// Checkpoint flushes the WAL of a stopped node to its database.
func Checkpoint(t *testing.T, dir string) {
	t.Helper()
	info, err := os.Stat(filepath.Join(dir, datadir.WALFile))
	if err != nil {
		t.Fatal(err)
	}
	segmentSize := (int(info.Size()) - wal.PageSize) / 2
	database, err := raftboltdb.New(raftboltdb.Options{
		Path:        filepath.Join(dir, datadir.DatabaseFile),
		BoltOptions: &bbolt.Options{Timeout: time.Second, NoFreelistSync: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	s, err := wal.Open(database, dir, segmentSize, IgnoreReport)
	if err == nil {
		err = errors.Join(s.Sync(), s.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// UpdateBucket checkpoints a stopped node and then lets f modify a bucket of its database.
func UpdateBucket(t *testing.T, dir, bucket string, f func(b *bbolt.Bucket) error) {
	t.Helper()
	Checkpoint(t, dir)
	db, err := bbolt.Open(filepath.Join(dir, datadir.DatabaseFile), 0o600, &bbolt.Options{Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error { return f(tx.Bucket([]byte(bucket))) })
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

// FlipBit flips one bit of a value in a stopped node's database.
func FlipBit(t *testing.T, dir, bucket string, key []byte, bit int) {
	t.Helper()
	UpdateBucket(t, dir, bucket, func(b *bbolt.Bucket) error {
		v := bytes.Clone(b.Get(key))
		v[(bit/8)%len(v)] ^= 1 << (bit % 8)
		return b.Put(key, v)
	})
}

// LogKey returns the key of an entry in raft-boltdb's "logs" bucket.
func LogKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }
