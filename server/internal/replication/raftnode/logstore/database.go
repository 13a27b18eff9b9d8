package logstore

import (
	"io"
	"os"
	"path/filepath"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// boltLockTimeout is how long to wait for another process to release the database.
const boltLockTimeout = time.Second

// Open opens the database and the WAL in a data directory. See wal.Open for report.
func Open(dir string, report func(error) error) (wal.Store, error) {
	return openWithSegmentSize(dir, wal.SegmentSize, report)
}

func openWithSegmentSize(dir string, segmentSize int, report func(error) error) (wal.Store, error) {
	database, err := OpenDatabase(dir, false)
	if err != nil {
		return nil, err
	}
	return wal.Open(database, dir, segmentSize, report)
}

// OpenDatabase opens only the bbolt database, which lacks the entries that are still in the WAL.
func OpenDatabase(dir string, readOnly bool) (s *raftboltdb.BoltStore, err error) {
	path := filepath.Join(dir, datadir.DatabaseFile)
	warmPageCache(path)
	err = datadir.Guard("open the log", func() error {
		// Offline tools read as much of a corrupt database as they can.
		if err := checkPages(path, readOnly); err != nil {
			return err
		}
		s, err = raftboltdb.New(raftboltdb.Options{
			Path: path,
			BoltOptions: &bbolt.Options{
				Timeout: boltLockTimeout,
				// A stored freelist has no checksum, and one flipped bit in it could make bbolt
				// overwrite live pages. Rebuild it from the checked tree instead.
				NoFreelistSync: true,
				ReadOnly:       readOnly,
			},
		})
		return err
	})
	return s, err
}

// warmPageCache reads a file sequentially. Startup reads the whole database, and bbolt disables
// readahead, so after a reboot every page would be a separate disk request. Errors are left for
// bbolt to report.
func warmPageCache(path string) {
	if f, err := os.Open(path); err == nil {
		_, _ = io.Copy(io.Discard, f)
		_ = f.Close()
	}
}
