package logstore

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// HF-18.2: an attacker who can write to the disk can also recompute checksums.
func TestForgedEntryIsRejected(t *testing.T) {
	t.Parallel()
	for name, forge := range map[string]func(*raft.Log){
		"plaintext":   func(l *raft.Log) { l.Data = []byte("entry 1") },
		"empty":       func(l *raft.Log) { l.Data = nil },
		"modified":    func(l *raft.Log) { l.Data[30] ^= 1 },
		"other index": func(l *raft.Log) { l.Index++ },
		"other term":  func(l *raft.Log) { l.Term++ },
		"other type":  func(l *raft.Log) { l.Type = raft.LogNoop },
	} {
		s := openStores(t, memdir.New(t))
		s.cipher = encryptiontest.NewKeyring(t)
		s.append(t, 1, 1, 1)
		var l raft.Log
		if err := errors.Join(s.start(0, 0), s.store.GetLog(1, &l)); err != nil {
			t.Fatal(err)
		}
		l.Extensions = nil
		forge(&l)
		l.Extensions = AddChecksum(&l)
		if err := s.store.StoreLog(&l); err != nil {
			t.Fatal(err)
		}
		if err := s.start(0, 0); !datadir.IsCorruption(err) || !errors.Is(err, encryption.ErrDecrypt) {
			t.Errorf("%s: got %v, want a decryption failure", name, err)
		}
	}
}

// delayedCipher calls before at the start of each decryption.
type delayedCipher struct {
	encryption.Cipher
	before func()
}

func (c delayedCipher) Decrypt(ciphertext, associatedData []byte) ([]byte, error) {
	c.before()
	return c.Cipher.Decrypt(ciphertext, associatedData)
}

func TestKeyRetiredDuringReadIsNotCorruption(t *testing.T) {
	t.Parallel()
	s, keys := openStores(t, memdir.New(t)), encryptiontest.NewKeyring(t)
	s.cipher = delayedCipher{keys, func() {
		if err := errors.Join(keys.Rotate(t.Context()), s.DeleteRange(0, 1), keys.Retire(t.Context(), keys.Status().Primary)); err != nil {
			t.Error(err)
		}
	}}
	s.append(t, 1, 1, 1)
	if err := s.GetLog(1, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("got %v, want ErrLogNotFound", err)
	}
}
