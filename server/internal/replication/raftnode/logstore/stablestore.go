package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// Keys that hashicorp/raft uses in its stable store.
const (
	raftCurrentTerm  = "CurrentTerm"
	raftLastVoteTerm = "LastVoteTerm"
	raftLastVoteCand = "LastVoteCand"
)

// HardStateKey is the database key of the current term and vote.
var HardStateKey = []byte("holdfast/hardstate")

// hardState is Raft's persistent state apart from the log.
type hardState struct {
	term      uint64
	voteTerm  uint64
	candidate []byte // nil if the node has never voted
}

// StableStore is a raft.StableStore that saves the term and vote atomically, as one checksummed
// record. It is safe for concurrent use.
//
// Raft writes a vote's term and then its candidate. Suppose that a node voted for A in term 4 and
// crashes between the two writes of its vote for B in term 5. It would restart with (5, A) and
// grant A that vote without checking A's log. StableStore therefore holds the term in memory until
// the candidate is written.
type StableStore struct {
	store    wal.Store
	failStop *datadir.FailStop
	watchdog *datadir.Watchdog

	mu              sync.Mutex
	saved           hardState
	pendingVoteTerm uint64 // saved by the next Set
}

// NewStableStore returns a StableStore backed by store. Call Load before using it.
func NewStableStore(store wal.Store, failStop *datadir.FailStop, watchdog *datadir.Watchdog) *StableStore {
	return &StableStore{store: store, failStop: failStop, watchdog: watchdog}
}

// Term returns the saved current term, or 0 for a new node.
func (s *StableStore) Term() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saved.term
}

const hardStateVersion = 1

func (h hardState) encode() []byte {
	b := []byte{hardStateVersion}
	b = binary.BigEndian.AppendUint64(b, h.term)
	b = binary.BigEndian.AppendUint64(b, h.voteTerm)
	b = append(b, h.candidate...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodeHardState(b []byte) (hardState, error) {
	const fixed = 1 + 8 + 8
	if len(b) < fixed+4 {
		return hardState{}, datadir.Corruptionf("term and vote record is too short (%d bytes)", len(b))
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return hardState{}, datadir.Corruptionf("term and vote record: checksum mismatch")
	}
	if body[0] > hardStateVersion {
		return hardState{}, datadir.UnsupportedVersionf("term and vote record has unsupported format %d", body[0])
	}
	h := hardState{term: binary.BigEndian.Uint64(body[1:]), voteTerm: binary.BigEndian.Uint64(body[9:])}
	if rest := body[fixed:]; len(rest) > 0 {
		h.candidate = append([]byte(nil), rest...)
	}
	return h, nil
}

// Load reads the hard state. It claims a new database for node, and returns a
// datadir.WrongNodeError for a database that belongs to another node.
func (s *StableStore) Load(node string) error {
	return datadir.Guard("read term and vote", func() error {
		owner, err := s.store.Get(wal.OwnerKey)
		switch {
		case errors.Is(err, raftboltdb.ErrKeyNotFound):
			if err := s.store.Set(wal.OwnerKey, []byte(node)); err != nil {
				return err
			}
		case err != nil:
			return err
		case string(owner) != node:
			return datadir.WrongNodeError{Owner: string(owner)}
		}
		b, err := s.store.Get(HardStateKey)
		if errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		s.saved, err = decodeHardState(b)
		return err
	})
}

func (s *StableStore) save(h hardState) error {
	failpoint.Reach("before-vote")
	const op = "save term and vote"
	err := s.failStop.Check(s.watchdog.Watch(op, func() error {
		return datadir.Guard(op, func() error { return s.store.Set(HardStateKey, h.encode()) })
	}))
	if err == nil {
		failpoint.Reach("after-vote")
		s.saved = h
	}
	return err
}

// errNotFound must keep this text, because Raft compares the message.
var errNotFound = errors.New("not found")

// Set implements raft.StableStore.
func (s *StableStore) Set(key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if string(key) != raftLastVoteCand {
		return s.failStop.Check(fmt.Errorf("unknown stable store key %q", key))
	}
	next := s.saved
	next.voteTerm, next.candidate = s.pendingVoteTerm, append([]byte(nil), value...)
	return s.save(next)
}

func (s *StableStore) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if string(key) == raftLastVoteCand && s.saved.candidate != nil {
		return s.saved.candidate, nil
	}
	return nil, errNotFound
}

func (s *StableStore) SetUint64(key []byte, value uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch string(key) {
	case raftLastVoteTerm:
		s.pendingVoteTerm = value
		return nil
	case raftCurrentTerm:
		if value == s.saved.term {
			return nil
		}
		next := s.saved
		next.term = value
		return s.save(next)
	}
	return s.failStop.Check(fmt.Errorf("unknown stable store key %q", key))
}

func (s *StableStore) GetUint64(key []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value := s.saved.term
	if string(key) == raftLastVoteTerm {
		value = s.saved.voteTerm
	}
	if value == 0 {
		return 0, errNotFound
	}
	return value, nil
}
