package raftnode

import (
	"errors"
	"io"
	"sync"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A superseded snapshot must not be written out as a truncated file with a valid trailer.
func TestWritingSupersededSnapshotFails(t *testing.T) {
	table := locktable.New()
	first := &fsmSnapshot{table: table.Snapshot(), lock: new(sync.RWMutex), pause: new(maxDuration)}
	table.Snapshot()
	if err := first.write(io.Discard); !errors.Is(err, lockcmd.ErrSnapshotClosed) {
		t.Errorf("write returned %v, want ErrSnapshotClosed", err)
	}
}
