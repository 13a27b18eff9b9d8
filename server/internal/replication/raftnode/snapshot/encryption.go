package snapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// A Store encrypts the state file as it is written and decrypts it as it is read. Raft sees only
// plaintext, so a follower stores the leader's snapshot under its own key.

// associatedData binds a state file to the position and the members in its metadata (HF-18.2).
func associatedData(m *raft.SnapshotMeta) []byte {
	b := fmt.Appendf(nil, "snapshot %d %d %d", m.Index, m.Term, m.ConfigurationIndex)
	for _, s := range m.Configuration.Servers {
		b = fmt.Appendf(b, " %d %x %x", s.Suffrage, s.ID, s.Address)
	}
	return b
}

// OpenState returns the decrypted state file of the snapshot at path. It does not verify the
// file's checksums, which ReadTable does as it reads.
func OpenState(path string, cipher encryption.Cipher) (io.ReadCloser, error) {
	b, err := os.ReadFile(filepath.Join(path, MetaFile))
	if err != nil {
		return nil, err
	}
	var meta raft.SnapshotMeta
	if err := json.Unmarshal(b, &meta); err != nil {
		return nil, err
	}
	f, err := os.Open(filepath.Join(path, StateFile))
	if err != nil {
		return nil, err
	}
	return decrypt(cipher, &meta, f)
}

// decrypt takes ownership of file, and closes it on error.
func decrypt(cipher encryption.Cipher, meta *raft.SnapshotMeta, file io.ReadCloser) (io.ReadCloser, error) {
	r, err := cipher.NewReader(file, associatedData(meta))
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{r, file}, nil
}

// RemoveOlder removes every snapshot but the newest. No snapshot may be in progress.
func (s *Store) RemoveOlder() error {
	if err := s.prune(1); err != nil {
		return s.failStop.Report(datadir.Corruptionf("remove old snapshots: %w", err))
	}
	return nil
}

// UsesOnlyKey reports whether every snapshot is encrypted with key. No snapshot may be in progress.
func (s *Store) UsesOnlyKey(key encryption.KeyID) (bool, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) == fsutil.TempSuffix { // never read, and removed at startup
			continue
		}
		f, err := os.Open(filepath.Join(s.dir, e.Name(), StateFile))
		if err != nil {
			return false, err
		}
		prefix := make([]byte, encryption.PrefixSize)
		_, err = io.ReadFull(f, prefix)
		if err := errors.Join(err, f.Close()); err != nil || !key.Matches(prefix) {
			return false, err
		}
	}
	return true, nil
}
