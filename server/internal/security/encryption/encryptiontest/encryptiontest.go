// Package encryptiontest provides keys and directory checks for tests of encrypted storage.
package encryptiontest

import (
	"bytes"
	"crypto/sha256"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// NewSource returns a temporary key file with one new key.
func NewSource(t testing.TB) encryption.KeySource {
	t.Helper()
	line, _ := encryption.GenerateKey()
	path := filepath.Join(t.TempDir(), "encryption.key")
	WriteKeys(t, path, line)
	return encryption.KeySource{Location: path}
}

// WriteKeys replaces the content of a key file.
func WriteKeys(t testing.TB, path string, lines ...string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// NewKeyring returns a keyring that exists only in memory.
func NewKeyring(t testing.TB) *encryption.Keyring {
	t.Helper()
	keys, err := encryption.Create(t.Context(), encryption.Config{Source: NewSource(t), Save: func([]byte) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// HashFiles returns the hash of every file under dir, by path.
func HashFiles(t testing.TB, dir string) map[string][sha256.Size]byte {
	t.Helper()
	hashes := map[string][sha256.Size]byte{}
	readFiles(t, dir, func(path string, content []byte) { hashes[path] = sha256.Sum256(content) })
	return hashes
}

// FilesContaining returns the base names of the files under dir that contain text.
func FilesContaining(t testing.TB, dir, text string) (names []string) {
	t.Helper()
	readFiles(t, dir, func(path string, content []byte) {
		if bytes.Contains(content, []byte(text)) {
			names = append(names, filepath.Base(path))
		}
	})
	return names
}

func readFiles(t testing.TB, dir string, visit func(path string, content []byte)) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		visit(path, content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
