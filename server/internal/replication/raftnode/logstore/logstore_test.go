package logstore

import (
	"bytes"
	"errors"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

func TestStoreLogRoundTrip(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	want := raft.Log{Index: 3, Term: 2, Type: raft.LogConfiguration, Data: []byte("d"), Extensions: []byte("ext")}
	stored := want
	if err := s.StoreLog(&stored); err != nil {
		t.Fatal(err)
	}
	if string(stored.Extensions) != "ext" {
		t.Error("the caller's entry was changed")
	}
	var got raft.Log
	if err := s.GetLog(3, &got); err != nil {
		t.Fatal(err)
	}
	if got.Index != 3 || got.Term != 2 || got.Type != want.Type || string(got.Data) != "d" || string(got.Extensions) != "ext" {
		t.Errorf("got %+v", got)
	}
	if err := s.GetLog(4, &got); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("unexpected error value: %v", err)
	}
}

func TestGetLogDetectsBitFlips(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 1, 1, 6)
	var before raft.Log
	if err := s.GetLog(1, &before); err != nil {
		t.Fatal(err)
	}
	for bit := 0; bit < 8*110; bit += 5 {
		_ = s.faults.Close()
		storetest.FlipBit(t, s.path, "logs", storetest.LogKey(1), bit)
		s = openStores(t, s.path)
		var l raft.Log
		err := s.GetLog(1, &l)
		same := err == nil && l.Index == before.Index && l.Term == before.Term && l.Type == before.Type &&
			bytes.Equal(l.Data, before.Data) && l.AppendedAt.Equal(before.AppendedAt)
		if !same && !datadir.IsClassified(err) {
			t.Fatalf("bit %d: read %+v, %v", bit, l, err)
		}
		_ = s.faults.Close()
		storetest.FlipBit(t, s.path, "logs", storetest.LogKey(1), bit)
		s = openStores(t, s.path)
	}
}

func TestGetLogDetectsEntryAtWrongIndex(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 1, 2, 1)
	_ = s.faults.Close()
	storetest.UpdateBucket(t, s.path, "logs", func(b *bbolt.Bucket) error {
		return b.Put(storetest.LogKey(2), bytes.Clone(b.Get(storetest.LogKey(1))))
	})
	s = openStores(t, s.path)
	var l raft.Log
	if err := s.GetLog(2, &l); !datadir.IsCorruption(err) {
		t.Errorf("unexpected error value: %v", err)
	}
}

// The decoder skips a field with a corrupt name. The value left over from the previous entry must
// not make the checksum match.
func TestVerifyDetectsCorruptFieldName(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 1, 3, 1)
	_ = s.faults.Close()
	storetest.UpdateBucket(t, s.path, "logs", func(b *bbolt.Bucket) error {
		return b.Put(storetest.LogKey(2), bytes.Replace(b.Get(storetest.LogKey(2)), []byte("Term"), []byte("Tesm"), 1))
	})
	if err := openStores(t, s.path).start(0, 0); !datadir.IsClassified(err) {
		t.Errorf("unexpected error value: %v", err)
	}
}

func TestInterruptedDeleteLeavesNoGap(t *testing.T) {
	t.Parallel()
	const n = 3*deleteChunkSize + 100
	for name, c := range map[string]struct{ from, to, first, last uint64 }{
		"prefix": {1, n - 50, deleteChunkSize + 1, n},
		"suffix": {50, n, 1, n - deleteChunkSize},
	} {
		s := openStores(t, memdir.New(t))
		s.append(t, 1, n, 1)
		chunks := 0
		s.faults.Configure(func(f *storetest.FaultStore) {
			f.OnDeleteRange = func(uint64, uint64) error {
				chunks++
				if chunks == 2 {
					return errors.New("crash")
				}
				return nil
			}
		})
		if err := s.DeleteRange(c.from, c.to); err == nil {
			t.Fatalf("%s: DeleteRange succeeded despite the injected error", name)
		}
		have := s.reopen(t).indexes(t)
		if have[0] != c.first || have[len(have)-1] != c.last || uint64(len(have)) != c.last-c.first+1 {
			t.Errorf("%s: left %d to %d, %d entries", name, have[0], have[len(have)-1], len(have))
		}
	}
}

func TestDeleteRangeBounds(t *testing.T) {
	t.Parallel()
	const n = 2*deleteChunkSize + 10
	for _, c := range [][4]uint64{ // from, to, and the first and last remaining index
		{1, n - 1, n, n}, {0, 10, 11, n}, {n, n, 1, n - 1}, {2, n, 1, 1}, {deleteChunkSize, n, 1, deleteChunkSize - 1},
	} {
		s := openStores(t, memdir.New(t))
		s.append(t, 1, n, 1)
		if err := s.DeleteRange(c[0], c[1]); err != nil {
			t.Fatal(err)
		}
		have := s.indexes(t)
		if have[0] != c[2] || have[len(have)-1] != c[3] || uint64(len(have)) != c[3]-c[2]+1 {
			t.Errorf("delete %d to %d left %d to %d, %d entries", c[0], c[1], have[0], have[len(have)-1], len(have))
		}
	}
}

// With a conflicting log, Raft would request the same snapshot forever.
func TestLogThatContradictsTheSnapshotIsDropped(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 1, 20, 1)
	if err := s.start(10, 1); err != nil {
		t.Fatal(err)
	}
	if have := s.indexes(t); len(have) != 20 {
		t.Errorf("matching log has %d entries left, want 20", len(have))
	}
	if err := s.start(10, 2); err != nil {
		t.Fatal(err)
	}
	if have := s.indexes(t); len(have) != 0 {
		t.Errorf("%d conflicting entries are left", len(have))
	}
}

// This state follows a crash between installing a snapshot and truncating the log.
func TestLogThatEndsBeforeTheSnapshotIsDropped(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 1, 9, 1)
	if err := s.start(10, 2); err != nil {
		t.Fatal(err)
	}
	if have := s.indexes(t); len(have) != 0 {
		t.Errorf("%d possibly uncommitted entries are left", len(have))
	}
}

// Otherwise a leader would fail just when a replacement member needs the entry, taking down a
// second node of three.
func TestVerifyDetectsCorruptionBelowSnapshot(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 1, 20, 1)
	_ = s.faults.Close()
	storetest.FlipBit(t, s.path, "logs", storetest.LogKey(3), 200)
	if err := openStores(t, s.path).start(10, 1); !datadir.IsClassified(err) {
		t.Errorf("unexpected error value: %v", err)
	}
}

// Raft would panic on such a log at every start.
func TestVerifyDetectsGapBetweenSnapshotAndLog(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 12, 20, 1)
	if err := s.start(11, 1); err != nil {
		t.Errorf("log that continues the snapshot was rejected: %v", err)
	}
	for _, snapshot := range []uint64{0, 10} {
		if err := s.start(snapshot, 1); !datadir.IsCorruption(err) {
			t.Errorf("log from 12, snapshot at %d: got %v, want corruption", snapshot, err)
		}
	}
}

func TestDropStaleResumesAfterCrash(t *testing.T) {
	t.Parallel()
	const snapshot, last = deleteChunkSize - 24, 2*deleteChunkSize + 7 // the first chunk would include the snapshot's index
	for deletes := range 3 {
		s := openStores(t, memdir.New(t))
		s.append(t, 1, last, 1)
		left := deletes
		s.faults.Configure(func(f *storetest.FaultStore) {
			f.OnDeleteRange = func(uint64, uint64) error {
				left--
				if left < 0 {
					runtime.Goexit()
				}
				return nil
			}
		})
		killed := make(chan struct{})
		go func() {
			defer close(killed)
			t.Errorf("DropStale finished within %d deletes, before the crash: %v", deletes, s.start(snapshot, 2))
		}()
		<-killed
		s = s.reopen(t)
		if err := s.start(snapshot, 2); err != nil {
			t.Errorf("crash after %d deletes: %v", deletes, err)
		}
		if left, err := s.LastIndex(); left != 0 || err != nil {
			t.Errorf("crash after %d deletes: last index = %d, want 0: %v", deletes, left, err)
		}
	}
}

func TestVerifyAllowsGapOnlyBelowSnapshot(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 1, 5, 1)
	s.append(t, 11, 20, 1)
	if err := s.start(10, 1); err != nil {
		t.Errorf("gap below the snapshot: %v", err)
	}
	if err := s.start(8, 1); !datadir.IsCorruption(err) {
		t.Errorf("gap above the snapshot: got %v, want corruption", err)
	}
}

// deleteRecorder records the first index of every deleted range.
type deleteRecorder struct {
	wal.Store
	from []uint64
}

func (c *deleteRecorder) DeleteRange(from, to uint64) error {
	c.from = append(c.from, from)
	return c.Store.DeleteRange(from, to)
}

// A conflicting suffix after a snapshot can be the whole log. If it were deleted from the front, a
// crash would leave a gap after the snapshot.
func TestDeleteRangeDeletesWholeLogFromEnd(t *testing.T) {
	t.Parallel()
	s := openStores(t, memdir.New(t))
	s.append(t, 101, 101+deleteChunkSize, 1)
	deletes := &deleteRecorder{Store: s.LogStore.store}
	s.LogStore.store = deletes
	if err := s.DeleteRange(101, 101+deleteChunkSize); err != nil || len(deletes.from) != 2 || deletes.from[1] != 101 {
		t.Errorf("deleted ranges start at %v, want two with 101 last: %v", deletes.from, err)
	}
}
