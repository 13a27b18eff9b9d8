package raftnode

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

func TestReadLogEndsIfLastIndexIsCorrupt(t *testing.T) {
	store := raft.NewInmemStore()
	if err := store.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2 | 1<<20}}); err != nil {
		t.Fatal(err)
	}
	if err := readLog(store, encryption.None, 0, func(LogRecord) error { return nil }); !datadir.IsCorruption(err) {
		t.Errorf("got %v, want a corruption error", err)
	}
}
