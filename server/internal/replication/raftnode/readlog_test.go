package raftnode

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// writeTestLog writes a log of a configuration, a batch of commands and a no-op.
func writeTestLog(t *testing.T, dir string) {
	t.Helper()
	store, err := openStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	frame, err := logcodec.Encode(logcodec.Entry{Proposal: 9, Version: 1, Stamp: 1234, Commands: []lockcmd.Command{
		&lockcmd.OpenSession{Namespace: "default", TTL: 30_000},
		&lockcmd.Release{Caller: lockcmd.Caller{Session: 1, Request: 2}, Grant: 17},
	}})
	if err != nil {
		t.Fatal(err)
	}
	members := raft.Configuration{Servers: []raft.Server{
		{Suffrage: raft.Voter, ID: "n-1", Address: "127.0.0.1:7481"},
		{Suffrage: raft.Nonvoter, ID: "n-2", Address: "127.0.0.1:7581"},
	}}
	for i, l := range []*raft.Log{
		{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)},
		{Type: raft.LogCommand, Data: frame},
		{Type: raft.LogNoop},
	} {
		l.Index, l.Term, l.AppendedAt = uint64(i+1), 3, time.Unix(1, 0)
		l.Extensions = logstore.AddChecksum(l)
		if err := store.StoreLogs([]*raft.Log{l}); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
}

func readTestLog(t *testing.T, dir string) []LogRecord {
	t.Helper()
	var records []LogRecord
	if err := ReadLog(t.Context(), dir, encryption.KeySource{}, func(r LogRecord) error { records = append(records, r); return nil }); err != nil {
		t.Fatal(err)
	}
	return records
}

func TestReadLogShowsEveryKindOfEntry(t *testing.T) {
	dir := memdir.New(t)
	writeTestLog(t, dir)
	records := readTestLog(t, dir)
	if len(records) != 3 {
		t.Fatalf("got %d records, want 3", len(records))
	}
	for _, r := range records {
		if r.Err != nil || r.Term != 3 {
			t.Errorf("record %+v, want term 3 and no error", r)
		}
	}
	if m := records[0].Members; len(m) != 2 || m[1] != "n-2 learner 127.0.0.1:7581" {
		t.Errorf("members %q", m)
	}
	if e := records[1].Entry; e == nil || e.Stamp != 1234 || len(e.Commands) != 2 {
		t.Errorf("entry %+v", e)
	}
	if records[2].Kind != "no-op" {
		t.Errorf("kind %q, want no-op", records[2].Kind)
	}
}

func TestReadLogContinuesAfterCorruptEntry(t *testing.T) {
	dir := memdir.New(t)
	writeTestLog(t, dir)
	store, err := openStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	var l raft.Log
	if err := store.GetLog(2, &l); err != nil {
		t.Fatal(err)
	}
	l.Data[len(l.Data)-1] ^= 1
	if err := store.StoreLogs([]*raft.Log{&l}); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	records := readTestLog(t, dir)
	if len(records) != 3 || records[1].Err == nil || records[2].Err != nil {
		t.Errorf("got records %+v, want only the second corrupt", records)
	}
}

// A follower that installed a snapshot can have a gap between its old entries and the snapshot.
func TestReadLogSkipsGapCoveredBySnapshot(t *testing.T) {
	dir := memdir.New(t)
	writeTestLog(t, dir)
	store, err := openStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, index := range []uint64{10, 12} {
		l := &raft.Log{Index: index, Term: 3, Type: raft.LogNoop}
		l.Extensions = logstore.AddChecksum(l)
		if err := store.StoreLogs([]*raft.Log{l}); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"3-7-1700000000001", "3-9-1700000000002", "3-11-1700000000003.tmp"} {
		path := filepath.Join(dir, datadir.SnapshotDir, name)
		if err := errors.Join(os.MkdirAll(path, 0o700), os.WriteFile(filepath.Join(path, snapshot.ChecksumFile), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	var intact, missing []uint64
	for _, r := range readTestLog(t, dir) {
		if r.Err == nil {
			intact = append(intact, r.Index)
		} else {
			missing = append(missing, r.Index)
		}
	}
	if !slices.Equal(intact, []uint64{1, 2, 3, 10, 12}) || !slices.Equal(missing, []uint64{11}) {
		t.Errorf("got intact %v and missing %v, want only 11 missing", intact, missing)
	}
}

func TestReadLogShowsDatabaseDespiteCorruptWAL(t *testing.T) {
	dir := memdir.New(t)
	writeTestLog(t, dir)
	store, err := openStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(2) {
		if err := store.StoreLog(&raft.Log{Index: 4 + i, Term: 3, Type: raft.LogNoop}); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, datadir.WALFile)
	walBytes, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	walBytes[wal.PageSize] ^= 1 // entry 4
	if err := os.WriteFile(path, walBytes, 0o600); err != nil {
		t.Fatal(err)
	}
	var shown []uint64
	err = ReadLog(t.Context(), dir, encryption.KeySource{}, func(r LogRecord) error { shown = append(shown, r.Index); return r.Err })
	if !datadir.IsCorruption(err) || !slices.Equal(shown, []uint64{1, 2, 3}) {
		t.Errorf("got indexes %v and error %v, want 1 to 3 and corruption", shown, err)
	}
}

func TestReadLogRejectsLockedOrEmptyDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := memdir.New(t)
		writeTestLog(t, dir)
		db, err := bbolt.Open(filepath.Join(dir, datadir.DatabaseFile), 0o600, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = db.Close() }()
		for d, want := range map[string]datadir.StartFailure{dir: datadir.InUse, memdir.New(t): datadir.Inaccessible} {
			err := ReadLog(t.Context(), d, encryption.KeySource{}, func(LogRecord) error { return nil })
			var se *datadir.StartError
			if !errors.As(err, &se) || se.Failure != want {
				t.Errorf("got %v, want failure %d", err, want)
			}
		}
	})
}
