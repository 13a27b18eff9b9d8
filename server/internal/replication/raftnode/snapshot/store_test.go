package snapshot

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestWriteErrorRemovesSnapshotAndStopsNode(t *testing.T) {
	dir := memdir.New(t)
	var fatal error
	locked, err := datadir.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = locked.Close() }()
	stop := datadir.NewFailStop(locked, slog.New(slog.DiscardHandler), func(err error) { fatal = err })
	s := openTestSnapshots(t, dir, stop)
	sink, err := s.Create(1, 10, 2, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	failing := sink.(*fileSink)
	failing.encrypter = brokenSink{failing.SnapshotSink}
	stop.Arm()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = failing.Write([]byte("half"))
		t.Error("Write returned instead of exiting the goroutine")
	}()
	<-ended
	if !datadir.IsCorruption(fatal) || !strings.Contains(fatal.Error(), "injected write error") {
		t.Errorf("unexpected fatal error: %v", fatal)
	}
	left, err := os.ReadDir(filepath.Join(dir, datadir.SnapshotDir))
	if err != nil || len(left) != 0 {
		t.Errorf("snapshot directory has %v, want it empty: %v", left, err)
	}
}

// The test observes the periodic sync by moving the file away, which makes the sync fail.
func TestWriteSyncsPeriodically(t *testing.T) {
	dir := memdir.New(t)
	s := openTestSnapshots(t, dir, datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), func(error) {}))
	sink, err := s.Create(1, 1, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	half := make([]byte, syncBytes/2)
	for i := range 3 {
		if _, err := sink.Write(half); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	if err := os.Rename(filepath.Join(s.dir, sink.ID()+fsutil.TempSuffix), filepath.Join(dir, "elsewhere")); err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write(half); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("write that completes the second MiB: got %v, want ErrNotExist", err)
	}
}

// The test measures the removed file through a descriptor opened beforehand.
func TestPruneShrinksOnlyUnusedSnapshots(t *testing.T) {
	const size = 2*shrinkStep + 100
	for name, c := range map[string]struct {
		use  func(t *testing.T, s *Store, id, path string) error
		left int64
	}{
		"has been sent": {left: 100, use: func(_ *testing.T, s *Store, id, _ string) error {
			_, r, err := s.Open(id)
			if err != nil {
				return err
			}
			return r.Close()
		}},
		"is being sent": {left: size, use: func(t *testing.T, s *Store, id, _ string) error {
			_, r, err := s.Open(id)
			if err == nil {
				t.Cleanup(func() { _ = r.Close() })
			}
			return err
		}},
		"has a hard link": {left: size, use: func(t *testing.T, _ *Store, _, path string) error {
			return os.Link(path, filepath.Join(memdir.New(t), "backup"))
		}},
		"is a symbolic link": {left: size, use: func(t *testing.T, _ *Store, _, path string) error {
			backup := filepath.Join(memdir.New(t), "backup")
			return errors.Join(os.Rename(path, backup), os.Symlink(backup, path))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := openTestSnapshots(t, memdir.New(t), datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), func(err error) { t.Errorf("fatal: %v", err) }))
			id := writeSnapshot(t, s, 1, make([]byte, size))
			path := filepath.Join(s.dir, id, StateFile)
			f, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			if err := c.use(t, s, id, path); err != nil {
				t.Fatal(err)
			}
			for i := range uint64(Retained) {
				writeSnapshot(t, s, i+2, []byte("state"))
			}
			if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("snapshot was not removed: %v", err)
			}
			if left, err := f.Seek(0, io.SeekEnd); err != nil || left != c.left {
				t.Errorf("size at removal = %d, want %d; %v", left, c.left, err)
			}
		})
	}
}

func writeSnapshot(t *testing.T, s *Store, index uint64, state []byte) (id string) {
	t.Helper()
	sink, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err == nil {
		_, err = sink.Write(state)
	}
	if err == nil {
		err = sink.Close()
	}
	if err != nil {
		t.Fatalf("snapshot %d: %v", index, err)
	}
	return sink.ID()
}

type brokenSink struct{ raft.SnapshotSink }

func (brokenSink) Write([]byte) (int, error) { return 0, errors.New("injected write error") }

func openTestSnapshots(t *testing.T, dir string, stop *datadir.FailStop) *Store {
	t.Helper()
	s, err := OpenStore(dir, encryption.None, stop, hclog.NewNullLogger(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.OnCreate = func(uint64, raft.Configuration) {}
	return s
}

// Raft can list snapshots for a follower while another is being published or pruned.
func TestListIsSafeDuringClose(t *testing.T) {
	stop := datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), func(err error) { t.Errorf("fatal: %v", err) })
	s := openTestSnapshots(t, memdir.New(t), stop)
	const snapshots = 30
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range uint64(snapshots) {
			sink, err := s.Create(1, i+1, 1, raft.Configuration{}, 1, nil)
			if err == nil {
				_, err = sink.Write([]byte("state"))
			}
			if err == nil {
				err = sink.Close()
			}
			if err != nil {
				t.Errorf("snapshot %d: %v", i, err)
				return
			}
		}
	}()
	last := uint64(0)
	for last < snapshots {
		metas, err := s.List()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range metas {
			if m.Index < last {
				t.Errorf("newest index went back to %d from %d", m.Index, last)
			}
			last = m.Index
		}
	}
	<-done
}

// Raft skips a snapshot whose metadata it cannot read, for example when out of file descriptors.
func TestListDoesNotFallBackToOlderSnapshot(t *testing.T) {
	s := openTestSnapshots(t, memdir.New(t), datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), func(err error) { t.Errorf("fatal: %v", err) }))
	var newest string
	for i := range uint64(2) {
		sink, err := s.Create(1, i+1, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
		newest = sink.ID()
	}
	if err := errors.Join(os.WriteFile(filepath.Join(s.dir, newest, MetaFile), nil, 0o600), s.writeMetaChecksum(newest)); err != nil {
		t.Fatal(err)
	}
	if metas, err := s.List(); err == nil || datadir.IsCorruption(err) {
		t.Errorf("got %v, %v", metas, err)
	}
}

// Raft names snapshots by term, index and millisecond, and a collision would stop the node.
func TestSnapshotsAtSameIndexGetDistinctIDs(t *testing.T) {
	s := openTestSnapshots(t, memdir.New(t), datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), func(err error) { t.Errorf("fatal: %v", err) }))
	ids := map[string]bool{}
	for range 20 {
		sink, err := s.Create(1, 7, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		ids[sink.ID()] = true
		if err := sink.Cancel(); err != nil {
			t.Error(err)
		}
	}
	if len(ids) != 20 {
		t.Errorf("20 snapshots have %d names", len(ids))
	}
}
