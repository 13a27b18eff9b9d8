package raftnode

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// startWithData starts a node that has a session in its snapshot and another in its log.
func startWithData(t *testing.T, key encryption.KeySource, trailing uint64) *testNode {
	t.Helper()
	m := newTestNode(t)
	m.key, m.configure = key, func(c *Config) { c.Trailing = trailing }
	m.mustStart(true)
	m.waitLeading()
	noError(t, m.propose(1), m.Snapshot(t.Context()), m.propose(2))
	return m
}

func (m *testNode) commitEmpty(context.Context) error {
	return m.Propose(logcodec.Entry{Version: lockcmd.MaxSemanticsVersion, Stamp: 2}).Err()
}

// restartWithSessions crashes and restarts the node, and checks how many sessions it recovers.
func (m *testNode) restartWithSessions(want int) {
	m.t.Helper()
	m.kill()
	m.mustStart(false)
	m.waitLeading()
	m.View(func(table locktable.Table) {
		if got := table.Status().Sessions; got != want {
			m.t.Errorf("recovered %d sessions, want %d", got, want)
		}
	})
}

// HF-18.1: the unencrypted node shows that the scan would find the data in each kind of file.
func TestNoCommandIsReadableOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, key := range []encryption.KeySource{{}, encryptiontest.NewSource(t)} {
			m := startWithData(t, key, 0)
			m.restartWithSessions(2)
			noError(t, m.propose(3))
			m.kill()
			var want []string
			if !key.Enabled() {
				want = []string{datadir.DatabaseFile, datadir.WALFile, snapshot.StateFile}
			}
			if got := encryptiontest.FilesContaining(t, m.path, "nonce-"); !slices.Equal(got, want) {
				t.Errorf("readable files: got %q, want %q", got, want)
			}
		}
	})
}

// HF-18.3, HF-18.4
func TestKeyErrorChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, other := encryptiontest.NewSource(t), encryptiontest.NewSource(t)
		m, plain, neighbor := startWithData(t, key, 0), startWithData(t, encryption.KeySource{}, 0), startWithData(t, key, 0)
		refuses := func(m *testNode, key encryption.KeySource, want string) {
			t.Helper()
			m.kill()
			noError(t, os.WriteFile(filepath.Join(m.path, datadir.LockFile), []byte("1\n"), 0o600)) // as if from another process
			before := encryptiontest.HashFiles(t, m.path)
			m.key = key
			var start *datadir.StartError
			if err := m.start(false); !errors.As(err, &start) || start.Failure == datadir.Corrupt || !strings.Contains(err.Error(), want) {
				t.Fatalf("got %v, want %q", err, want)
			}
			if !maps.Equal(before, encryptiontest.HashFiles(t, m.path)) {
				t.Errorf("%s: the directory changed", want)
			}
		}
		refuses(plain, key, "is not encrypted")
		refuses(m, other, "wrong encryption key")
		refuses(m, encryption.KeySource{}, "no encryption key is configured")
		refuses(m, encryption.KeySource{Location: key.Location + ".absent"}, "no such file")

		keyset, saved := filepath.Join(m.path, datadir.KeysetFile), filepath.Join(memdir.New(t), "saved")
		noError(t, os.Rename(keyset, saved))
		refuses(m, key, "keyset.json is missing")
		refuses(m, encryption.KeySource{}, "keyset.json is missing")
		noError(t, os.Rename(filepath.Join(neighbor.path, datadir.KeysetFile), keyset))
		refuses(m, key, "belongs to another node")
		noError(t, os.Truncate(keyset, 50))
		refuses(m, key, "keyset is corrupt")
		noError(t, os.Rename(saved, keyset))
		m.restartWithSessions(2)
	})
}

func TestInterruptedFirstStartIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.key = encryptiontest.NewSource(t)
		dir, err := m.openDir()
		noError(t, err)
		noError(t, dir.Close(), os.Remove(filepath.Join(m.path, datadir.NodeFile)))
		m.mustStart(true)
		if err := dir.Keyring().Rotate(t.Context()); err == nil {
			t.Error("a closed directory replaced the keyset")
		}
		m.restartWithSessions(0)
	})
}

// HF-18.2: a torn append is still a lost write, not a forgery.
func TestTornEncryptedAppendIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startWithData(t, encryptiontest.NewSource(t), 0)
		m.kill()
		path := filepath.Join(m.path, datadir.WALFile)
		blocks, _, err := wal.ReadBlocks(path, wal.SegmentSize)
		noError(t, err)
		image, last := readImage(t, m.path).wal, blocks[len(blocks)-1]
		clear(image[bytes.Index(image, last):][len(last)/2 : len(last)])
		noError(t, os.WriteFile(path, image, 0o600))
		m.restartWithSessions(1)
	})
}

// HF-18.5, HF-18.6: the node crashes after each step of a rotation.
func TestRotationSurvivesCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startWithData(t, encryptiontest.NewSource(t), 4)
		noError(t, m.Keyring().Rotate(t.Context()), m.propose(3))
		m.restartWithSessions(3)

		obstacle := filepath.Join(m.path, datadir.KeysetFile+fsutil.TempSuffix)
		noError(t, os.Mkdir(obstacle, 0o700))
		if err := m.RetireKeys(t.Context(), m.commitEmpty); err == nil || !strings.Contains(err.Error(), "save the keyset") {
			t.Fatalf("got %v, want a failure after the old data was discarded", err)
		}
		noError(t, os.Remove(obstacle), os.WriteFile(obstacle, []byte(`{"form`), 0o600))
		m.restartWithSessions(3)

		noError(t, m.RetireKeys(t.Context(), m.commitEmpty))
		m.restartWithSessions(3)
		if old := m.Keyring().Status().Old; len(old) > 0 {
			t.Errorf("keys %v were not retired", old)
		}
	})
}

// HF-18.6
func TestKeyInUseIsNotRetired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startWithData(t, encryptiontest.NewSource(t), 1<<20)
		noError(t, m.Keyring().Rotate(t.Context()))
		if err := m.RetireKeys(t.Context(), m.commitEmpty); !errors.Is(err, ErrKeysInUse) {
			t.Errorf("RetireKeys: got %v, want ErrKeysInUse", err)
		}
		// Compaction can also keep more than was asked for.
		err := m.runWithSnapshotLock(t.Context(), func() error { return m.discardOldData(m.Keyring().Status().Primary, m.AppliedIndex()) })
		if !errors.Is(err, ErrKeysInUse) {
			t.Errorf("discardOldData: got %v, want ErrKeysInUse", err)
		}
		m.restartWithSessions(2)
	})
}
