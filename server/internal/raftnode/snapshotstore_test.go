package raftnode

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func TestSnapshotThatCannotBeFinishedIsRemoved(t *testing.T) {
	dir := t.TempDir()
	var fatal error
	stop := newFailStop(&Dir{path: dir}, quiet(), func(err error) { fatal = err })
	s := openTestSnapshots(t, dir, stop)
	sink, err := s.Create(1, 10, 2, raft.Configuration{}, 1, &transport{})
	if err != nil {
		t.Fatal(err)
	}
	failing := sink.(*snapshotSink)
	failing.SnapshotSink = brokenSink{failing.SnapshotSink}
	stop.running.Store(true)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = failing.Write([]byte("half"))
		t.Error("the goroutine goes on")
	}()
	<-ended
	if !isDamage(fatal) || !strings.Contains(fatal.Error(), "the disk is gone") {
		t.Errorf("stopped because of %v", fatal)
	}
	left, err := os.ReadDir(filepath.Join(dir, snapshotDir))
	if err != nil || len(left) != 0 {
		t.Errorf("left %v, %v", left, err)
	}
}

// A snapshot goes to the disk while it is written, or the log would wait behind all of it. Here that is seen by its
// failure: the file is not where it was.
func TestSnapshotIsSyncedWhileItIsWritten(t *testing.T) {
	dir := t.TempDir()
	s := openTestSnapshots(t, dir, newFailStop(nil, quiet(), func(error) {}))
	sink, err := s.Create(1, 1, 1, raft.Configuration{}, 1, &transport{})
	if err != nil {
		t.Fatal(err)
	}
	half := make([]byte, snapshotSyncEvery/2)
	for i := range 3 {
		if _, err := sink.Write(half); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	if err := os.Rename(filepath.Join(s.dir, sink.ID()+tmpSuffix), filepath.Join(dir, "elsewhere")); err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write(half); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the second megabyte was written with %v", err)
	}
}

// An old snapshot is freed step by step, or the log would wait behind all of it; but it stays whole for whoever may
// still read it. What became of the file is seen through a descriptor that was opened before.
func TestOldSnapshotShrinksUnlessItIsOfUse(t *testing.T) {
	const size = 2*shrinkStep + 100
	for name, c := range map[string]struct {
		use  func(t *testing.T, s *snapshotStore, id, path string) error
		left int64
	}{
		"has been sent": {left: 100, use: func(_ *testing.T, s *snapshotStore, id, _ string) error {
			_, r, err := s.Open(id)
			if err != nil {
				return err
			}
			return r.Close()
		}},
		"is being sent": {left: size, use: func(t *testing.T, s *snapshotStore, id, _ string) error {
			_, r, err := s.Open(id)
			if err == nil {
				t.Cleanup(func() { _ = r.Close() })
			}
			return err
		}},
		"has a hard link": {left: size, use: func(t *testing.T, _ *snapshotStore, _, path string) error {
			return os.Link(path, filepath.Join(t.TempDir(), "backup"))
		}},
		"is a symbolic link": {left: size, use: func(t *testing.T, _ *snapshotStore, _, path string) error {
			backup := filepath.Join(t.TempDir(), "backup")
			return errors.Join(os.Rename(path, backup), os.Symlink(backup, path))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := openTestSnapshots(t, t.TempDir(), newFailStop(nil, quiet(), func(err error) { t.Errorf("fatal: %v", err) }))
			id := writeSnapshot(t, s, 1, make([]byte, size))
			path := filepath.Join(s.dir, id, snapshotState)
			f, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			if err := c.use(t, s, id, path); err != nil {
				t.Fatal(err)
			}
			for i := range uint64(snapshotsRetain) {
				writeSnapshot(t, s, i+2, []byte("state"))
			}
			if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("it was not removed: %v", err)
			}
			if left, err := f.Seek(0, io.SeekEnd); err != nil || left != c.left {
				t.Errorf("%d bytes were left of it, want %d; %v", left, c.left, err)
			}
		})
	}
}

func writeSnapshot(t *testing.T, s *snapshotStore, index uint64, state []byte) (id string) {
	t.Helper()
	sink, err := s.Create(1, index, 1, raft.Configuration{}, 1, &transport{})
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

func (brokenSink) Write([]byte) (int, error) { return 0, errors.New("the disk is gone") }

func openTestSnapshots(t *testing.T, dir string, stop *failStop) *snapshotStore {
	t.Helper()
	s, err := openSnapshots(dir, stop, newHCLog(quiet()), quiet())
	if err != nil {
		t.Fatal(err)
	}
	s.created = func(uint64, raft.Configuration) {}
	return s
}

// A follower may be sent the newest snapshot at the very moment when a newer one gets its seal and
// the oldest is removed.
func TestSnapshotsMayBeListedWhileOneIsFinished(t *testing.T) {
	stop := newFailStop(nil, quiet(), func(err error) { t.Errorf("fatal: %v", err) })
	s := openTestSnapshots(t, t.TempDir(), stop)
	const snapshots = 30
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range uint64(snapshots) {
			sink, err := s.Create(1, i+1, 1, raft.Configuration{}, 1, &transport{})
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
				t.Errorf("the newest is %d after %d", m.Index, last)
			}
			last = m.Index
		}
	}
	<-done
}

// Raft only logs that it cannot read a description, as when no more files may be opened, and lists the others.
func TestNoOlderSnapshotIsListedForOneThatRaftPassesOver(t *testing.T) {
	s := openTestSnapshots(t, t.TempDir(), newFailStop(nil, quiet(), func(err error) { t.Errorf("fatal: %v", err) }))
	var newest string
	for i := range uint64(2) {
		sink, err := s.Create(1, i+1, 1, raft.Configuration{}, 1, &transport{})
		if err != nil {
			t.Fatal(err)
		}
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
		newest = sink.ID()
	}
	if err := errors.Join(os.WriteFile(filepath.Join(s.dir, newest, snapshotMeta), nil, 0o600), s.sealMeta(newest)); err != nil {
		t.Fatal(err)
	}
	if metas, err := s.List(); err == nil || isDamage(err) {
		t.Errorf("got %v, %v", metas, err)
	}
}

// Raft names a snapshot by its place and the millisecond. Two of one place in one millisecond, our own and
// the leader's, were put into one directory, and the second stopped the node for good.
func TestTwoSnapshotsOfOnePlaceStandApart(t *testing.T) {
	s := openTestSnapshots(t, t.TempDir(), newFailStop(nil, quiet(), func(err error) { t.Errorf("fatal: %v", err) }))
	ids := map[string]bool{}
	for range 20 {
		sink, err := s.Create(1, 7, 1, raft.Configuration{}, 1, &transport{})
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
