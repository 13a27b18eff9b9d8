package locktable

import (
	"io"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/restore"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Restore builds a table from the output of a Snapshot. Its errors wrap lockcmd.ErrCorrupt or
// lockcmd.ErrUnsupportedVersion. It checks only the structure, so the caller should also compare the
// table's Hash with that of the snapshot.
func Restore(from io.Reader) (Table, error) { return RestoreWithTuning(lockcmd.DefaultTuning, from) }

// RestoreWithTuning is like Restore with custom tuning. It is intended for tests.
func RestoreWithTuning(tuning lockcmd.Tuning, from io.Reader) (Table, error) {
	return restoreTable(tuning, from, false)
}

// RestoreStored is like RestoreWithTuning, and also recognizes a snapshot of semantics version 0.
func RestoreStored(tuning lockcmd.Tuning, from io.Reader) (Table, error) {
	return restoreTable(tuning, from, true)
}

func restoreTable(tuning lockcmd.Tuning, from io.Reader, mayBeV0 bool) (Table, error) {
	restored, err := restore.Read(tuning, from, mayBeV0)
	if err != nil {
		return nil, err
	}
	return newEngine(restored), nil
}

// A Snapshot is a copy-on-write image of a table that is read in small chunks, so Apply can continue between
// them (HF-10.1). Its methods may run concurrently with views, but not with each other, Apply or Table.Hash.
// Once it is closed or superseded, they return lockcmd.ErrSnapshotClosed.
type Snapshot interface {
	// Hash computes the state hash incrementally. Call it until more is false, and before the first call to Next.
	Hash() (hash uint64, more bool, err error)
	// Next appends the next chunk to dst. After the last one, more is false and the snapshot is closed.
	Next(dst []byte) (out []byte, more bool, err error)
	// ReadAll returns the rest in one piece.
	ReadAll() ([]byte, error)
	// Close stops copy-on-write. It is idempotent.
	Close()
}

func (t *engine) Snapshot() Snapshot { return t.state.StartSnapshot() }
