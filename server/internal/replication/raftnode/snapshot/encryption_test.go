package snapshot

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

var secretState = bytes.Repeat([]byte("payroll/2027 "), 20_000)

// startSnapshot returns a new store and an unfinished snapshot of secretState.
func startSnapshot(t *testing.T, cipher encryption.Cipher) (*Store, raft.SnapshotSink) {
	t.Helper()
	s := openTestSnapshots(t, memdir.New(t), datadir.NewFailStop(nil, slog.New(slog.DiscardHandler), nil))
	s.cipher = cipher
	sink, err := s.Create(1, 7, 3, raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Nonvoter, ID: "n1", Address: "a:1"}}}, 1, nil)
	if err == nil {
		_, err = sink.Write(secretState)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, sink
}

// HF-18.1: plaintext never reaches the disk, and Raft sees only plaintext and its size.
func TestSnapshotIsEncryptedWhileBeingWritten(t *testing.T) {
	for cipher, wantReadable := range map[encryption.Cipher]int{encryption.None: 1, encryptiontest.NewKeyring(t): 0} {
		s, sink := startSnapshot(t, cipher)
		if files := encryptiontest.FilesContaining(t, s.dir, "payroll"); len(files) != wantReadable {
			t.Errorf("%T: readable temporary files: %q", cipher, files)
		}
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
		meta, r, err := s.Open(sink.ID())
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil || !bytes.Equal(got, secretState) || meta.Size != int64(len(got)) {
			t.Errorf("%T: read %d of %d bytes: %v", cipher, len(got), meta.Size, err)
		}
	}
}

// HF-18.2: valid checksums do not make plaintext or changed metadata acceptable.
func TestForgedSnapshotIsRejected(t *testing.T) {
	keys := encryptiontest.NewKeyring(t)
	for name, c := range map[string]struct {
		cipher   encryption.Cipher
		from, to string
	}{
		"plaintext":    {encryption.None, "", ""},
		"other index":  {keys, `"Index":7`, `"Index":8`},
		"other term":   {keys, `"Term":3`, `"Term":4`},
		"other member": {keys, `"a:1"`, `"b:1"`},
	} {
		s, sink := startSnapshot(t, c.cipher)
		closeErr := sink.Close()
		path := filepath.Join(s.dir, sink.ID(), MetaFile)
		meta, err := os.ReadFile(path)
		meta = bytes.Replace(meta, []byte(c.from), []byte(c.to), 1)
		if err := errors.Join(closeErr, err, os.WriteFile(path, meta, 0o600), s.writeMetaChecksum(sink.ID())); err != nil {
			t.Fatal(err)
		}
		s.cipher = keys
		_, _, sendErr := s.Open(sink.ID())
		_, startErr := s.OpenState(sink.ID())
		if !errors.Is(sendErr, encryption.ErrDecrypt) || !errors.Is(startErr, encryption.ErrDecrypt) {
			t.Errorf("%s: got %v and %v, want decryption failures", name, sendErr, startErr)
		}
	}
}
