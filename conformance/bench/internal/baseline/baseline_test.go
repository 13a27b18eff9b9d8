package baseline

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestRate(t *testing.T) {
	r := newRate([]time.Duration{3 * time.Millisecond, time.Millisecond, 2 * time.Millisecond})
	if r.PerSecond != 500 || r.P50MS != 2 {
		t.Errorf("%+v", r)
	}
	if r := newRate(nil); r.PerSecond != 0 {
		t.Errorf("newRate(nil) = %v, want zero", r)
	}
}

func TestWALWritesEntriesAndTrimsMemory(t *testing.T) {
	w, err := openWAL(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.file.file.Close() }()
	var logs []*raft.Log
	const entries, batchSize = 5 * retainedEntries, 256
	for i := range uint64(entries) {
		logs = append(logs, &raft.Log{Index: i + 1, Data: []byte("entry")})
		if len(logs) < batchSize {
			continue
		}
		if err := w.StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
		logs = nil
	}
	first, _ := w.FirstIndex()
	if kept := entries + 1 - first; kept < retainedEntries || kept > 2*retainedEntries+batchSize {
		t.Errorf("retained entry count %d is out of range", kept)
	}
	if err := w.GetLog(entries, &raft.Log{}); err != nil {
		t.Error(err)
	}
	last := make([]byte, batchSize*len("entry"))
	if _, err := w.file.file.ReadAt(last, w.file.offset-pageSize); err != nil || string(last) != strings.Repeat("entry", batchSize) {
		t.Errorf("the file ends with %q, %v", last, err)
	}
}

func TestFsync(t *testing.T) {
	r, err := Fsync(t.Context(), t.TempDir(), 20*time.Millisecond)
	if err != nil || r.PerSecond == 0 || r.P50MS == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// One lock circulates among the callers of two clients, with at most one hand-off per Raft entry.
func TestHandOffsCirculateLock(t *testing.T) {
	address, transport := raft.NewInmemTransport("")
	config, store, snapshots := raftConfig(string(address)), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	membership := raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: address}}}
	if err := raft.BootstrapCluster(config, store, store, snapshots, transport, membership); err != nil {
		t.Fatal(err)
	}
	node, err := raft.NewRaft(config, noopFSM{}, store, store, snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Shutdown()
	<-node.LeaderCh()
	server := httptest.NewUnstartedServer(newService(node).handler())
	server.Config.Protocols = protocols()
	server.Start()
	defer server.Close()

	const clients, callers, locks = 2, 3, 1
	before := node.LastIndex()
	r, err := newClientPool(server.URL, clients, callers).handOffs(t.Context(), locks, 0, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if r.Completed <= clients*callers {
		t.Errorf("got %d hand-offs, want more than one per caller", r.Completed)
	}
	if entries := int64(node.LastIndex() - before); r.Completed > entries {
		t.Errorf("%d hand-offs in %d entries: a caller did not wait for the previous release", r.Completed, entries)
	}
}
