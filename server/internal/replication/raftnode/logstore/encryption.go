package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// associatedData binds an entry's data to its position and type (HF-18.2).
func associatedData(l *raft.Log) []byte {
	b := append(make([]byte, 0, 24), "log "...)
	b = binary.BigEndian.AppendUint64(b, l.Index)
	b = binary.BigEndian.AppendUint64(b, l.Term)
	b = append(b, byte(l.Type))
	return append(b, l.Extensions...)
}

// seal returns the stored form of logs, which the WAL and the database share. The checksum covers
// the ciphertext. seal makes copies, because other goroutines may be sending the originals.
func seal(cipher encryption.Cipher, logs []*raft.Log) ([]*raft.Log, error) {
	copies := make([]raft.Log, len(logs))
	sealed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		data, err := cipher.Encrypt(l.Data, associatedData(l))
		if err != nil {
			return nil, fmt.Errorf("encrypt log entry %d: %w", l.Index, err)
		}
		copies[i] = *l
		copies[i].Data = data
		copies[i].Extensions = AddChecksum(&copies[i])
		sealed[i] = &copies[i]
	}
	return sealed, nil
}

// Unseal verifies and decrypts an entry that was read at index. Entries have no flag that marks
// them as unencrypted, so an encrypted log rejects plaintext like any other forgery.
func Unseal(cipher encryption.Cipher, index uint64, l *raft.Log) error {
	if err := VerifyChecksum(index, l); err != nil {
		return err
	}
	data, err := cipher.Decrypt(l.Data, associatedData(l))
	if err != nil {
		return datadir.Corruptionf("log entry %d: %w", index, err)
	}
	l.Data = data
	return nil
}

// LastIndexWithOtherKey returns the last entry that is not encrypted with key, or 0 if there is
// none.
func (s *LogStore) LastIndexWithOtherKey(key encryption.KeyID) (uint64, error) {
	first, last, err := s.bounds()
	if err != nil {
		return 0, err
	}
	for i := last; i >= max(first, 1); i-- {
		var l raft.Log
		err := s.read("scan the log", func() error { return s.store.GetLog(i, &l) })
		if errors.Is(err, raft.ErrLogNotFound) {
			continue
		}
		if err != nil || !key.Matches(l.Data) {
			return i, err
		}
	}
	return 0, nil
}
