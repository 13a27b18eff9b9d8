package raftnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// StoredState is the result of replaying everything in a stopped node's data directory. A node does not
// store its commit index, so the last entries may not have been committed.
type StoredState struct {
	NodeID      string
	Incarnation datadir.Incarnation
	Table       locktable.Table
	// Index and Term identify the last entry. Of two nodes, the one with the higher term, and then the
	// higher index, is more advanced.
	Index, Term uint64
	// Appended is the leader's wall-clock time of the last entry, or zero if there is only a snapshot.
	Appended time.Time
	// Members is the last configuration, in the form of LogRecord.Members.
	Members []string
	// Discarded holds the entries from the index at which the replay was asked to stop. Of the other
	// fields, only Members reflects them.
	Discarded []LogRecord
}

// errStaleLog ends the replay of a log that an installed snapshot has replaced; see LogStore.Verify.
var errStaleLog = errors.New("the log conflicts with the snapshot")

// ReadState replays the snapshot and the log of a stopped node without modifying its directory. It returns
// a *datadir.StartError if the node is running, or if anything after the snapshot is missing or corrupt,
// and an *EntryError if an entry cannot be applied.
//
// If before is not 0, the replay stops before that index. Discarded is then empty if the log ends earlier.
// If the snapshot already covers the index, Index is at least before.
func ReadState(ctx context.Context, dir string, key encryption.KeySource, before uint64) (*StoredState, error) {
	s := &StoredState{Table: locktable.New()}
	var err error
	if s.NodeID, s.Incarnation, err = datadir.Identify(dir); err != nil {
		return nil, err
	}
	if err = s.readSnapshot(ctx, dir, key); err == nil {
		err = ReadLog(ctx, dir, key, func(r LogRecord) error { return errors.Join(ctx.Err(), s.replay(r, before)) })
	}
	var failed *EntryError
	var start *datadir.StartError
	var unsupported datadir.UnsupportedVersionError
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err == nil, errors.Is(err, errStaleLog):
		return s, nil
	case errors.As(err, &failed):
		failed.dir, failed.key = dir, key.Location
		return nil, failed
	case errors.As(err, &start):
		return nil, start
	case errors.As(err, &unsupported):
		return nil, &datadir.StartError{Failure: datadir.UnsupportedFormat, Dir: dir, Problem: "was written by a newer version", Err: err}
	}
	return nil, &datadir.StartError{Failure: datadir.Unrecoverable, Dir: dir, Problem: "cannot be replayed", Err: err}
}

func (s *StoredState) readSnapshot(ctx context.Context, dir string, key encryption.KeySource) error {
	path, _ := snapshot.Newest(dir)
	if path == "" {
		return nil
	}
	cipher, err := datadir.ReadCipher(ctx, dir, key)
	if err != nil {
		return err
	}
	meta, err := snapshot.ReadMeta(path)
	if err != nil {
		return err
	}
	state, err := snapshot.OpenState(path, cipher)
	if err != nil {
		return err
	}
	defer func() { _ = state.Close() }()
	s.Index, s.Term, s.Members = meta.Index, meta.Term, describeMembers(raft.EncodeConfiguration(meta.Configuration))
	_, s.Table, err = snapshot.ReadTable(state)
	return err
}

func (s *StoredState) replay(r LogRecord, before uint64) error {
	switch {
	case r.Index < s.Index:
		return nil
	case before != 0 && r.Index >= before && r.Index > s.Index:
		return s.discard(r, before)
	case r.Err != nil:
		return fmt.Errorf("log entry %d: %w", r.Index, r.Err)
	case r.Index > s.Index+1:
		return fmt.Errorf("log entries %d to %d are missing", s.Index+1, r.Index-1)
	case r.Index == s.Index && r.Term != s.Term:
		return errStaleLog
	case r.Index == s.Index: // the snapshot's last entry supplies only the time
	case r.Entry != nil:
		if _, err := ApplyEntry(s.Table, r.Index, *r.Entry, true); err != nil {
			return err
		}
	case r.Members != nil:
		s.Members = r.Members
	}
	s.Index, s.Term, s.Appended = r.Index, r.Term, r.Appended
	return nil
}

func (s *StoredState) discard(r LogRecord, before uint64) error {
	if s.Index+1 < before {
		return fmt.Errorf("log entries %d to %d are missing", s.Index+1, r.Index-1)
	}
	if r.Members != nil {
		s.Members = r.Members
	}
	s.Discarded = append(s.Discarded, r)
	return nil
}

const (
	// recoveredTerm is the term of a recovered cluster's snapshot and first entries.
	recoveredTerm = 1
	// unknownAddress stands for the address of a recovered node until its first start.
	unknownAddress = "0.0.0.0:0"
)

// WriteState makes a new, empty directory the only voter of an incarnation. It gets a snapshot of table,
// followed by a log entry with the command first.
func WriteState(dir *datadir.Dir, in datadir.Incarnation, table locktable.Table, first lockcmd.Command) error {
	log := slog.New(slog.DiscardHandler)
	failStop := datadir.NewFailStop(dir, log, nil) // never armed
	snapshots, err := snapshot.OpenStore(dir.Path(), dir.Cipher(), failStop, newHCLog(log), log)
	if err != nil {
		return err
	}
	snapshots.OnCreate = func(uint64, raft.Configuration) {}
	index := table.Index()
	_, addressEncoder := raft.NewInmemTransport(unknownAddress)
	sink, err := snapshots.Create(raft.SnapshotVersionMax, index, recoveredTerm, soleVoter(dir.NodeID(), unknownAddress), index, addressEncoder)
	if err != nil {
		return err
	}
	image := fsmSnapshot{
		header: snapshot.Header{Index: index}, table: table.Snapshot(), lock: new(sync.RWMutex), pause: new(maxDuration),
		sync: func() error { return nil }, // there are no consumers
	}
	if err := image.Persist(sink); err != nil {
		return err
	}
	data, err := logcodec.Encode(logcodec.Entry{Version: table.SemanticsVersion(), Stamp: table.Time(), Commands: []lockcmd.Command{first}})
	if err != nil {
		return err
	}
	entry := &raft.Log{Index: index + 1, Term: recoveredTerm, Type: raft.LogCommand, Data: data, AppendedAt: time.Now()}
	if err := logstore.Create(dir, entry); err != nil {
		return err
	}
	return dir.BootstrapIncarnation(in)
}

func soleVoter(id string, address raft.ServerAddress) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: address}}}
}

// bootstrapRecovered appends a configuration with the node's address, which WriteState could not know.
// Raft has not run on this directory yet, and repeating the entry after a crash is harmless.
func (n *Node) bootstrapRecovered(logs raft.LogStore) error {
	last, err := logs.LastIndex()
	if err != nil {
		return err
	}
	if n.fsm.table.Epoch() != n.Incarnation().Epoch || last == 0 {
		return datadir.Corruptionf("the recovered snapshot or log is missing")
	}
	return logs.StoreLog(&raft.Log{
		Index: last + 1, Term: recoveredTerm, Type: raft.LogConfiguration, AppendedAt: time.Now(),
		Data: raft.EncodeConfiguration(soleVoter(n.ID(), n.transport.LocalAddr())),
	})
}

// Incarnation returns the cluster ID and epoch of the node.
func (n *Node) Incarnation() datadir.Incarnation { return n.dir.Incarnation() }
