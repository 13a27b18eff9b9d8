package raftnode

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// LogRecord describes one log entry for ReadLog.
type LogRecord struct {
	Index    uint64
	Term     uint64
	Kind     string          // "commands", "configuration", "no-op", "barrier" or "missing"
	Appended time.Time       // the leader's wall clock, for display only
	Size     int             // payload size in bytes
	Entry    *logcodec.Entry // set for commands
	Members  []string        // set for a configuration: "n-1234 voter 10.0.0.1:7481"
	Err      error           // set if the entry is missing or unreadable
}

// ReadLog calls visit for each log entry of a stopped node, in order, without modifying the
// directory. A corrupt entry is reported in LogRecord.Err and does not end the scan. Gaps covered
// by a snapshot are skipped. key is required if the directory is encrypted.
func ReadLog(ctx context.Context, dir string, key encryption.KeySource, visit func(LogRecord) error) error {
	path := filepath.Join(dir, datadir.DatabaseFile)
	if datadir.IsMissingOrEmpty(path) {
		return &datadir.StartError{Failure: datadir.Inaccessible, Dir: dir, Problem: "has no log (" + datadir.DatabaseFile + ")"}
	}
	cipher, err := datadir.ReadCipher(ctx, dir, key)
	if err != nil {
		return err
	}
	database, err := logstore.OpenDatabase(dir, true)
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return &datadir.StartError{Failure: datadir.InUse, Dir: dir, Problem: "is in use by another process"}
	}
	if datadir.IsCorruption(err) {
		return fmt.Errorf("%s is corrupt: %w", path, err)
	}
	if err != nil {
		return &datadir.StartError{Failure: datadir.Inaccessible, Dir: dir, Problem: "has a log that cannot be opened", Err: err}
	}
	defer func() { _ = database.Close() }()
	_, snapshotIndex := snapshot.Newest(dir)
	return datadir.Guard("read the log", func() error {
		log, err := wal.Read(database, dir)
		return errors.Join(err, readLog(log, cipher, snapshotIndex, visit))
	})
}

// maxMissingEntries ends a scan whose last index is corrupt, and may therefore be near 2^64.
const maxMissingEntries = 100_000

func readLog(store raft.LogStore, cipher encryption.Cipher, snapshotIndex uint64, visit func(LogRecord) error) error {
	first, err := store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := store.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	missing := 0
	for i := first; i <= last; i++ {
		record := readRecord(store, cipher, i)
		if errors.Is(record.Err, raft.ErrLogNotFound) {
			if i <= snapshotIndex {
				continue
			}
			missing++
			if missing > maxMissingEntries {
				return datadir.Corruptionf("more than %d entries are missing before the last index, %d", maxMissingEntries, last)
			}
		}
		if err := visit(record); err != nil {
			return err
		}
	}
	return nil
}

func readRecord(store raft.LogStore, cipher encryption.Cipher, index uint64) LogRecord {
	var l raft.Log
	if err := store.GetLog(index, &l); err != nil {
		return LogRecord{Index: index, Kind: "missing", Err: err}
	}
	err := logstore.Unseal(cipher, index, &l)
	r := LogRecord{Index: index, Term: l.Term, Appended: l.AppendedAt, Size: len(l.Data), Err: err}
	switch l.Type {
	case raft.LogCommand:
		r.Kind = "commands"
		r.Err = errors.Join(r.Err, datadir.Guard("decode", func() error {
			e, err := logcodec.Decode(l.Data)
			if err == nil {
				r.Entry = &e
			}
			return err
		}))
	case raft.LogConfiguration:
		r.Kind = "configuration"
		if r.Err == nil {
			r.Members = describeMembers(l.Data)
		}
	case raft.LogNoop:
		r.Kind = "no-op"
	case raft.LogBarrier:
		r.Kind = "barrier"
	default:
		r.Kind = fmt.Sprintf("type %d", l.Type)
	}
	return r
}

func describeMembers(data []byte) []string {
	var members []string
	for _, s := range raft.DecodeConfiguration(data).Servers {
		role := "voter"
		if s.Suffrage != raft.Voter {
			role = "learner"
		}
		members = append(members, fmt.Sprintf("%s %s %s", s.ID, role, s.Address))
	}
	return members
}
