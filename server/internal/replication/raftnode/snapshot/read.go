package snapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// ReadTable restores a lock table from a state file, verifying all checksums and the state hash. It
// returns a datadir.CorruptionError or a datadir.UnsupportedVersionError on failure.
func ReadTable(src io.Reader) (header Header, table locktable.Table, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = datadir.Corruptionf("snapshot cannot be restored: %v", p)
		}
	}()
	frames, err := newFrameReader(src)
	if err != nil {
		return header, nil, err
	}
	table, err = locktable.RestoreStored(lockcmd.DefaultTuning, frames)
	if err == nil {
		_, err = io.Copy(io.Discard, frames) // verifies the trailer
	}
	if err != nil {
		if errors.Is(err, lockcmd.ErrUnsupportedVersion) {
			return header, nil, datadir.UnsupportedVersionf("%w", err)
		}
		if datadir.IsClassified(err) {
			return header, nil, err
		}
		return header, nil, datadir.Corruptionf("restore snapshot: %w", err)
	}
	if table.Hash() != frames.header.Hash {
		return header, nil, datadir.Corruptionf("snapshot at index %d: state hash mismatch after restore", frames.header.Index)
	}
	return frames.header, table, nil
}

// Newest returns the path and last index of the newest finished snapshot in a data directory, or
// zero values if there is none. It does not modify the directory.
func Newest(dir string) (path string, index uint64) {
	checksums, _ := filepath.Glob(filepath.Join(dir, datadir.SnapshotDir, "*", ChecksumFile))
	var newest [3]uint64
	for _, checksum := range checksums {
		snapshotPath := filepath.Dir(checksum)
		var id [3]uint64 // term, index, creation time
		_, err := fmt.Sscanf(filepath.Base(snapshotPath)+"\n", "%d-%d-%d\n", &id[0], &id[1], &id[2])
		if err == nil && slices.Compare(id[:], newest[:]) > 0 {
			path, newest = snapshotPath, id
		}
	}
	return path, newest[1]
}

// ReadMeta returns the verified metadata of the snapshot at path.
func ReadMeta(path string) (*raft.SnapshotMeta, error) {
	if err := (&Store{dir: filepath.Dir(path)}).verifyMeta(filepath.Base(path)); err != nil {
		return nil, err
	}
	b, err := os.ReadFile(filepath.Join(path, MetaFile))
	if err != nil {
		return nil, err
	}
	meta := new(raft.SnapshotMeta)
	return meta, json.Unmarshal(b, meta)
}
