package audit

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// encrypt gives a node a key file, whose first key it follows.
func (n *node) encrypt(source encryption.KeySource) *node {
	n.Encryption = &Encryption{Source: source, WrappingKey: func() string {
		ids, err := source.IDs()
		check(n.t, err)
		return ids[0]
	}}
	return n
}

func cipherOf(t *testing.T, source encryption.KeySource) func(string) (encryption.Cipher, error) {
	return func(dir string) (encryption.Cipher, error) { return ReadCipher(t.Context(), dir, source) }
}

func wantReadable(t *testing.T, n *node, text string, want bool) {
	t.Helper()
	if files := encryptiontest.FilesContaining(t, n.Dir, text); len(files) > 0 != want {
		t.Errorf("%q is in the files %v, want readable = %v", text, files, want)
	}
}

// HF-18.8
func TestEncryptedLogIsListedVerifiedAndExported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := encryptiontest.NewSource(t)
		n := newNode(t, "n1").encrypt(source)
		n.run(func(l *Log) { appendEntries(l, 1, 2) })
		var exported []Checkpoint
		n.run(func(l *Log) {
			appendEntries(l, 1, 100)
			wantEntries(t, l, 100)
			if got := list(t, l, Query{Category: activity.Locks, Prefix: "jobs/7", Principal: "token:billing"}); len(got) != 2 {
				t.Errorf("the filter found %v", got)
			}
			var err error
			exported, err = l.Checkpoints()
			check(t, err)
		})
		wantReadable(t, n, "jobs/", false)
		wantReadable(t, n, "token:billing", false)
		wantIntact(t, verify(t, exported, n))

		check(t, SetAside(n.Dir, "old"))
		old := filepath.Join(n.Dir, "old")
		var text bytes.Buffer
		check(t, Export(&text, old, cipherOf(t, source)))
		if got := strings.Count(text.String(), `"name":"jobs/`); got != 200 {
			t.Errorf("exported %d lock records, want 200", got)
		}
		if err := Export(&text, old, cipherOf(t, encryptiontest.NewSource(t))); err == nil {
			t.Error("exported with another key")
		}
	})
}

// HF-17.5, HF-18.8
func TestRetentionOfEncryptedLogKeepsShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1").encrypt(encryptiontest.NewSource(t))
		n.MaxBytes = 256 << 10
		n.run(func(l *Log) {
			quiet := entry(1)
			quiet[0].Principal, quiet[0].Time = "cert:quiet", now()
			l.Append(1, quiet)
			appendEntries(l, 2, 1000)
			if got := list(t, l, Query{Category: activity.Locks, Principal: "cert:quiet"}); len(got) != 1 || got[0].CopyOf == 0 {
				t.Errorf("got %+v, want a copy of the quiet principal's record", got)
			}
		})
		for _, text := range []string{"cert:", "token:", "jobs/"} {
			wantReadable(t, n, text, false)
		}
		wantIntact(t, verify(t, nil, n))
	})
}

// HF-18.8
func TestPlainLogIsEncryptedFromActivation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.run(func(l *Log) { appendEntries(l, 1, 1) })
		n.encrypt(encryptiontest.NewSource(t)).run(func(l *Log) {
			appendEntries(l, 2, 2)
			check(t, l.RotateKeys(t.Context()))
			check(t, l.Sync())
			if _, err := os.Stat(filepath.Join(n.Dir, keysetFile)); err == nil {
				t.Error("an earlier build would report the keyset as a foreign file")
			}
			NewConsumer(l).Applied(&journal.Entry{Effects: lockcmd.Effects{Index: 2, Version: sealedSemantics}})
			appendEntries(l, 3, 3)
		})
		n.run(func(l *Log) { appendEntries(l, 4, 4) })
		n.Encryption.Plaintext = true
		n.run(func(l *Log) {
			appendEntries(l, 5, 5)
			wantEntries(t, l, 5)
		})
		for name, want := range map[string]bool{"jobs/1": true, "jobs/2": true, "jobs/3": false, "jobs/4": false, "jobs/5": true} {
			wantReadable(t, n, name, want)
		}
		wantIntact(t, verify(t, nil, n))
	})
}

// HF-18.8
func TestRotationFreesTheOldWrappingKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := encryptiontest.NewSource(t)
		n := newNode(t, "n1").encrypt(source)
		addKey := func() (dropOld func()) {
			old, err := os.ReadFile(source.Location)
			check(t, err)
			line, _ := encryption.GenerateKey()
			encryptiontest.WriteKeys(t, source.Location, line, string(old))
			return func() { encryptiontest.WriteKeys(t, source.Location, line) }
		}
		const rotations = 40 // more than the node's own keyring can hold
		var closed *Log
		n.run(func(l *Log) {
			for i := range uint64(rotations) {
				appendEntries(l, i+1, i+1)
				check(t, l.Sync())
				dropOld := addKey()
				check(t, l.RotateKeys(t.Context()))
				dropOld()
			}
			closed = l
		})
		if err := closed.RotateKeys(t.Context()); !errors.Is(err, errClosed) {
			t.Errorf("rotation after Close: got %v, want %v", err, errClosed)
		}
		dropOld := addKey() // The log catches up with a rotation that it has missed.
		n.run(func(*Log) {})
		dropOld()
		n.run(func(l *Log) { wantEntries(t, l, rotations) })
	})
}

// HF-18.8
func TestEncryptedLogNeedsItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := encryptiontest.NewSource(t)
		n := newNode(t, "n1").encrypt(source)
		n.run(func(l *Log) { appendEntries(l, 1, 2) })
		refused := func(want string) {
			t.Helper()
			before := encryptiontest.HashFiles(t, n.Dir)
			if _, err := Open(n.Config); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
			for path, hash := range encryptiontest.HashFiles(t, n.Dir) {
				if before[path] != hash {
					t.Errorf("%s has changed", path)
				}
			}
		}
		n.Encryption = nil
		refused("no encryption key is configured")
		n.encrypt(encryptiontest.NewSource(t))
		refused("wrong encryption key")
		check(t, os.Remove(filepath.Join(n.Dir, keysetFile)))
		n.encrypt(source)
		refused("keyset.json is missing")
		if r := verify(t, nil, n); len(r.Problems) == 0 || !strings.Contains(r.Problems[0].Message, "keyset.json is missing") {
			t.Errorf("got problems %v", r.Problems)
		}
	})
}

// HF-17.4, HF-18.8
func TestEncryptedLogsAreCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := encryptiontest.NewSource(t)
		plain, honest, forged := newNode(t, "n1"), newNode(t, "n2").encrypt(source), newNode(t, "n3").encrypt(source)
		plain.run(func(l *Log) { appendEntries(l, 1, 2) })
		honest.run(func(l *Log) {
			l.Skip(1)
			appendEntries(l, 2, 2)
		})
		forged.run(func(l *Log) {
			records := entry(1)
			records[0].Principal = "token:other"
			l.Append(1, records)
		})
		withKey := func(nodes ...*node) *Report {
			r, err := Verify([]string{nodes[0].Dir, nodes[1].Dir}, Trust{CipherOf: cipherOf(t, source)})
			check(t, err)
			return r
		}
		wantIntact(t, verify(t, nil, plain, honest))
		wantIntact(t, withKey(plain, honest))
		wantProblem(t, withKey(plain, forged), "disagree about entry 1")
		if r := verify(t, nil, plain, forged); !strings.Contains(strings.Join(r.Unproven, ""), "without the encryption key") {
			t.Errorf("got the caveats %v", r.Unproven)
		}

		path := honest.files()[0]
		writeLines(t, path, strings.Replace(strings.Join(readLines(t, path), ""), sealedKey, sealedKey+"AAAA", 1))
		wantProblem(t, verify(t, nil, honest), "hash mismatch")
	})
}
