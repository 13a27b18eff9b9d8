package bare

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
		t.Errorf("nothing has a rate of %v", r)
	}
}

// What Raft has appended is on the disk, and the latest of it in memory.
func TestJournal(t *testing.T) {
	j, err := openJournal(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = j.file.file.Close() }()
	var logs []*raft.Log
	const entries, together = 5 * journalKept, 256
	for i := range uint64(entries) {
		logs = append(logs, &raft.Log{Index: i + 1, Data: []byte("entry")})
		if len(logs) < together {
			continue
		}
		if err := j.StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
		logs = nil
	}
	first, _ := j.FirstIndex()
	if kept := entries + 1 - first; kept < journalKept || kept > 2*journalKept+together {
		t.Errorf("%d entries are kept", kept)
	}
	if err := j.GetLog(entries, &raft.Log{}); err != nil {
		t.Error(err)
	}
	last := make([]byte, together*len("entry"))
	if _, err := j.file.file.ReadAt(last, j.file.at-page); err != nil || string(last) != strings.Repeat("entry", together) {
		t.Errorf("the file ends with %q, %v", last, err)
	}
}

func TestFsync(t *testing.T) {
	r, err := Fsync(t.Context(), t.TempDir(), 20*time.Millisecond)
	if err != nil || r.PerSecond == 0 || r.P50MS == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// A lock goes round among its callers, one of them at a time: a single node, and callers of two clients.
func TestHandOffsGoRound(t *testing.T) {
	address, transport := raft.NewInmemTransport("")
	config, store, snapshots := raftConfig(string(address)), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	alone := raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: address}}}
	if err := raft.BootstrapCluster(config, store, store, snapshots, transport, alone); err != nil {
		t.Fatal(err)
	}
	node, err := raft.NewRaft(config, nothing{}, store, store, snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Shutdown()
	<-node.LeaderCh()
	server := httptest.NewServer(newPath(node).handler())
	defer server.Close()

	const clients, callers, locks = 2, 3, 1
	before := node.LastIndex()
	r, err := newCrowds(server.URL, clients, callers).handOffs(t.Context(), locks, 0, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if r.Rounds <= clients*callers {
		t.Errorf("%d hand-offs: the lock has not come round", r.Rounds)
	}
	if entries := int64(node.LastIndex() - before); r.Rounds > entries {
		t.Errorf("%d hand-offs in %d entries: somebody did not wait for the release before", r.Rounds, entries)
	}
}
