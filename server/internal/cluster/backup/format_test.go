package backup

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// encodeRandom returns incompressible content and its object.
func encodeRandom(t *testing.T, key encryption.KeySource, size int) (content, object []byte) {
	content = make([]byte, size)
	_, _ = rand.Read(content)
	e, err := newEncoder(t.Context(), key)
	check(t, err)
	var out bytes.Buffer
	check(t, e.encode(&out, Header{Kind: Base, Incarnation: Incarnation{ClusterID: "c1"}}, bytes.NewReader(content)))
	return content, out.Bytes()
}

func decodeAll(t *testing.T, d *decoder, object []byte) (content []byte, err error) {
	r, err := newObjectReader(bytes.NewReader(object))
	if err != nil {
		return nil, err
	}
	err = d.decode(t.Context(), r, func(src io.Reader) (err error) {
		content, err = io.ReadAll(src)
		return err
	})
	return content, err
}

// HF-24.2
func TestObjectsRoundTripAndAreEncrypted(t *testing.T) {
	for _, key := range []encryption.KeySource{{}, encryptiontest.NewSource(t)} {
		content, object := encodeRandom(t, key, 3*windowBytes+1)
		if got, err := decodeAll(t, &decoder{key: key}, object); err != nil || !bytes.Equal(got, content) {
			t.Errorf("got %d bytes and %v, want the content", len(got), err)
		}
		if readable := bytes.Contains(object, content[:32]); readable == key.Enabled() {
			t.Errorf("encrypted: %v, readable: %v", key.Enabled(), readable)
		}
	}
}

// HF-24.3
func TestEveryTruncationAndChangedByteIsDetected(t *testing.T) {
	for _, key := range []encryption.KeySource{{}, encryptiontest.NewSource(t)} {
		_, object := encodeRandom(t, key, 100)
		d := &decoder{key: key}
		for i := range object {
			_, err := decodeAll(t, d, object[:i])
			wantError(t, err, "the backup is truncated")
			changed := slices.Clone(object)
			changed[i] ^= 1
			if _, err := decodeAll(t, d, changed); i < len(magic) {
				wantError(t, err, "not a Holdfast backup")
			} else if !isDamaged(err) {
				t.Fatalf("byte %d: got %v, want a damaged backup", i, err)
			}
		}
		_, err := decodeAll(t, d, append(object, 0))
		wantError(t, err, "data after its end")
	}
}

// HF-24.2: correct checksums are not enough to pass for an encrypted cluster's backup.
func TestForgeriesAreRejected(t *testing.T) {
	d := &decoder{key: encryptiontest.NewSource(t)}
	_, object := encodeRandom(t, d.key, 100)
	r, err := newObjectReader(bytes.NewReader(object))
	check(t, err)
	forged := appendFrame(append([]byte(magic), r.format), bytes.Replace(r.rawHeader, []byte("c1"), []byte("c2"), 1))
	forged = append(forged, object[r.Bytes:len(object)-sha256.Size]...)
	sum := sha256.Sum256(forged)
	_, err = decodeAll(t, d, append(forged, sum[:]...))
	wantError(t, err, "decryption failed")

	_, plain := encodeRandom(t, encryption.KeySource{}, 100)
	_, err = decodeAll(t, d, plain)
	wantError(t, err, "not encrypted")
	d.allowUnencrypted = true
	_, err = decodeAll(t, d, plain)
	check(t, err)
}

// HF-24.3
func TestReceiveKeepsNothingOfAnIncompleteBackup(t *testing.T) {
	_, object := encodeRandom(t, encryption.KeySource{}, 100)
	dir := t.TempDir()
	_, err := open(t, filepath.Join(dir, "a.hfb")).Receive(t.Context(), bytes.NewReader(object[:len(object)-1]))
	wantError(t, err, "truncated")
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("got %v and %v, want no files", files, err)
	}
}
