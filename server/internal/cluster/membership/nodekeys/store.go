package nodekeys

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

// Store enforces the latest committed Registry that this node has seen. It keeps a copy in the data directory,
// because a restarted node applies its log only after it has trusted a leader. It is safe for concurrent use.
type Store struct {
	dir string
	tls *certstore.Store

	mu      sync.Mutex
	current Registry
	unsaved bool
}

// Open reads and enforces the copy in a data directory, if there is one.
func Open(dir string, tls *certstore.Store) (*Store, error) {
	s := &Store{dir: dir, tls: tls}
	data, err := os.ReadFile(filepath.Join(dir, datadir.NodeKeysFile))
	if err == nil {
		s.current, err = Decode(data)
	}
	if _, newer := errors.AsType[datadir.UnsupportedVersionError](err); newer {
		return nil, &datadir.StartError{Failure: datadir.UnsupportedFormat, Dir: dir, Problem: "was written by a newer version", Err: err}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, &datadir.StartError{Failure: datadir.Corrupt, Dir: dir, Problem: "has an unreadable " + datadir.NodeKeysFile, Err: err}
	}
	tls.Revoke(s.current.Revoked())
	return s, nil
}

// Current returns the enforced Registry.
func (s *Store) Current() Registry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// OwnKey returns the key that this node presents.
func (s *Store) OwnKey() certstore.Key { return s.tls.OwnKey() }

// Adopt enforces and saves an encoded Registry, unless the current one is at least as new. If saving fails, the
// next call tries again.
func (s *Store) Adopt(data []byte) error {
	r, err := Decode(data)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Serial > s.current.Serial {
		s.current, s.unsaved = r, true
		s.tls.Revoke(r.Revoked())
	}
	if s.unsaved {
		err = fsutil.WriteFileAtomic(s.dir, datadir.NodeKeysFile, s.current.Encode())
		s.unsaved = err != nil
	}
	return err
}
