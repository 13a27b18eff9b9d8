package baseline

import "github.com/hashicorp/raft"

// LogStore selects the Raft log implementation of a baseline cluster.
type LogStore string

const (
	// BoltDB is raft-boltdb, which syncs twice per append.
	BoltDB LogStore = "boltdb"
	// WAL writes and syncs once per append, like Holdfast's write-ahead log.
	WAL LogStore = "wal"
)

// walStore models the I/O cost of a WAL. It keeps entries and votes in memory and never reads its
// file back.
type walStore struct {
	*raft.InmemStore
	file  *syncedFile
	block []byte
}

// retainedEntries is the minimum number of entries kept in memory for lagging followers.
const retainedEntries = 1024

func openWAL(dir string) (*walStore, error) {
	file, err := newSyncedFile(dir)
	return &walStore{InmemStore: raft.NewInmemStore(), file: file}, err
}

func (w *walStore) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

func (w *walStore) StoreLogs(logs []*raft.Log) error {
	w.block = w.block[:0]
	for _, l := range logs {
		w.block = append(w.block, l.Data...)
	}
	if err := w.file.write(w.block); err != nil {
		return err
	}
	if err := w.InmemStore.StoreLogs(logs); err != nil {
		return err
	}
	first, _ := w.FirstIndex() // InmemStore never returns an error.
	last, _ := w.LastIndex()
	if last < first+2*retainedEntries {
		return nil
	}
	return w.DeleteRange(first, last-retainedEntries)
}
