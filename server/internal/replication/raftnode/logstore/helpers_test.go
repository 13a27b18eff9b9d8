package logstore

import (
	"fmt"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

func TestMain(m *testing.M) {
	// bbolt leaks this goroutine when it panics on a corrupt file.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("go.etcd.io/bbolt.(*DB).freepages.func2"))
}

type nopHooks struct{}

func (nopHooks) BeforeStore()                     {}
func (nopHooks) BeforeAppend(uint64, []*raft.Log) {}
func (nopHooks) FirstNeededIndex() uint64         { return math.MaxUint64 }

// testStores is a LogStore and a StableStore that share a FaultStore.
type testStores struct {
	*LogStore
	stable *StableStore
	faults *storetest.FaultStore
	path   string
}

func openStores(t *testing.T, path string) *testStores {
	t.Helper()
	bolt, err := openSmall(path)
	if err != nil {
		t.Fatal(err)
	}
	faults := &storetest.FaultStore{Store: bolt}
	stop := datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), func(err error) { t.Errorf("fatal: %v", err) })
	disk := &datadir.Watchdog{SlowAfter: time.Hour, StuckAfter: time.Hour}
	s := &testStores{
		LogStore: New(faults, encryption.None, stop, disk, nopHooks{}),
		stable:   NewStableStore(faults, stop, disk),
		faults:   faults, path: path,
	}
	if err := s.stable.Load("n-1"); err != nil {
		_ = bolt.Close()
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bolt.Close() })
	return s
}

// start verifies the log and drops it if stale, as a starting node does.
func (s *testStores) start(snapIndex, snapTerm uint64) error {
	stale, err := s.Verify(snapIndex, snapTerm)
	if stale {
		return s.DropStale(snapIndex)
	}
	return err
}

// reopen simulates a crash and a restart.
func (s *testStores) reopen(t *testing.T) *testStores {
	t.Helper()
	if err := s.faults.Close(); err != nil {
		t.Fatal(err)
	}
	return openStores(t, s.path)
}

func (s *testStores) append(t *testing.T, from, to, term uint64) {
	t.Helper()
	var logs []*raft.Log
	for i := from; i <= to; i++ {
		logs = append(logs, &raft.Log{Index: i, Term: term, Data: []byte(fmt.Sprintf("entry %d", i)),
			AppendedAt: time.Unix(1700000000, 123456789)})
	}
	if err := s.StoreLogs(logs); err != nil {
		t.Fatal(err)
	}
}

func (s *testStores) indexes(t *testing.T) (have []uint64) {
	t.Helper()
	last, err := s.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for i := range last + 1 {
		var l raft.Log
		if err := s.GetLog(i, &l); err == nil {
			have = append(have, i)
		}
	}
	return have
}
