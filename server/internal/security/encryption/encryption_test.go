package encryption_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/tink-crypto/tink-go/v2/tink"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

const kmsURI = "awskms://arn:aws:kms:us-east-1:111122223333:key/1234"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func encryptStream(t *testing.T, c encryption.Cipher, plaintext []byte) []byte {
	t.Helper()
	var stream bytes.Buffer
	w := must(c.NewWriter(&stream, []byte("a")))
	must(w.Write(plaintext))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return stream.Bytes()
}

func TestStreamRoundTripAtSegmentBoundaries(t *testing.T) {
	keys := encryptiontest.NewKeyring(t)
	const first, second = 65536 - 56, 2*65536 - 72
	for _, size := range []int{0, 1, first - 1, first, first + 1, second - 1, second, second + 1, 1 << 20} {
		want := bytes.Repeat([]byte("x"), size)
		stream := encryptStream(t, keys, want)
		if got := keys.PlaintextSize(int64(len(stream))); got != int64(size) {
			t.Errorf("PlaintextSize = %d, want %d", got, size)
		}
		if got := must(io.ReadAll(must(keys.NewReader(bytes.NewReader(stream), []byte("a"))))); !bytes.Equal(got, want) {
			t.Errorf("size %d: content differs", size)
		}
	}
}

// HF-18.2: a modified stream never looks complete, even to a reader that ignores the first error.
func TestModifiedStreamIsRejected(t *testing.T) {
	keys := encryptiontest.NewKeyring(t)
	good := encryptStream(t, keys, make([]byte, 100_000))
	streams := map[string][]byte{"extended": append(slices.Clone(good), 0)}
	for _, at := range []int{0, 3, 76, 77, 78, 117, 77 + 65536, len(good) - 1} {
		flipped := slices.Clone(good)
		flipped[at] ^= 1
		streams[fmt.Sprint("flipped at ", at)], streams[fmt.Sprint("truncated at ", at)] = flipped, good[:at]
	}
	for name, stream := range streams {
		r, err := keys.NewReader(bytes.NewReader(stream), []byte("a"))
		if err == nil {
			_, _ = io.ReadAll(r)
			_, err = io.ReadAll(r)
		}
		if err == nil || errors.Is(err, io.EOF) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// storedKeyring is a keyring with its saved form.
type storedKeyring struct {
	*encryption.Keyring
	config  encryption.Config
	stored  []byte
	saveErr error
}

func newStoredKeyring(t *testing.T) *storedKeyring {
	k := &storedKeyring{}
	k.config = encryption.Config{Source: encryptiontest.NewSource(t), Owner: "n1", Save: func(b []byte) error {
		if k.saveErr == nil {
			k.stored = b
		}
		return k.saveErr
	}}
	k.config.Source.OpenKMS = func(_, _ string) tink.AEADWithContext { return encryptOnlyKMS{} }
	k.Keyring = must(encryption.Create(t.Context(), k.config))
	return k
}

type encryptOnlyKMS struct{}

func (encryptOnlyKMS) EncryptWithContext(context.Context, []byte, []byte) ([]byte, error) {
	return []byte("ciphertext"), nil
}

func (encryptOnlyKMS) DecryptWithContext(context.Context, []byte, []byte) ([]byte, error) {
	return nil, errors.New("access denied")
}

// HF-18.5, HF-18.6: after a rotation, only the new wrapping key is needed, and old data is readable
// until its data key is retired.
func TestRotateAndRetire(t *testing.T) {
	k := newStoredKeyring(t)
	first, record := k.Status().Primary, must(k.Encrypt([]byte("old"), nil))
	line, id := encryption.GenerateKey()
	encryptiontest.WriteKeys(t, k.config.Source.Location, line)
	if err := k.Rotate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := k.Retire(t.Context(), first); err == nil {
		t.Error("Retire accepted a key that is no longer the primary")
	}
	loaded := must(encryption.Load(t.Context(), k.config, k.stored))
	status := loaded.Status()
	if status.WrappingKey != id || status.Primary.Matches(record) || !status.Primary.Matches(must(k.Encrypt(nil, nil))) {
		t.Errorf("status after rotation: %+v", status)
	}
	if got, err := loaded.Decrypt(record, nil); string(got) != "old" {
		t.Errorf("before retirement: got %q, %v", got, err)
	}
	if err := k.Retire(t.Context(), status.Primary); err != nil {
		t.Fatal(err)
	}
	if _, err := must(encryption.Load(t.Context(), k.config, k.stored)).Decrypt(record, nil); !errors.Is(err, encryption.ErrDecrypt) {
		t.Errorf("after retirement: got %v", err)
	}
}

// HF-18.5: a key is used only once it is stored and is known to be recoverable.
func TestFailedRotationChangesNothing(t *testing.T) {
	for want, breakRotation := range map[string]func(*storedKeyring){
		"disk full":       func(k *storedKeyring) { k.saveErr = errors.New("disk full") },
		"contains no key": func(k *storedKeyring) { encryptiontest.WriteKeys(t, k.config.Source.Location) },
		"access denied":   func(k *storedKeyring) { encryptiontest.WriteKeys(t, k.config.Source.Location, kmsURI) },
	} {
		k := newStoredKeyring(t)
		primary, stored := k.Status().Primary, k.stored
		breakRotation(k)
		if err := k.Rotate(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if !primary.Matches(must(k.Encrypt(nil, nil))) || !bytes.Equal(stored, k.stored) {
			t.Errorf("%s: the keys changed", want)
		}
	}
}

func TestLargestKeysetFitsKMS(t *testing.T) {
	k := newStoredKeyring(t)
	var err error
	for range 32 {
		err = k.Rotate(t.Context())
	}
	if err == nil || len(k.Status().Old) != 31 {
		t.Errorf("got %d old keys and error %v, want the limit of 32 keys", len(k.Status().Old), err)
	}
	var stored struct {
		Keyset []byte `json:"encrypted_keyset"`
	}
	if err := json.Unmarshal(k.stored, &stored); err != nil || len(stored.Keyset) == 0 || len(stored.Keyset) > 4096 {
		t.Errorf("keyset has %d bytes: %v", len(stored.Keyset), err)
	}
}

func TestKeyFileSyntax(t *testing.T) {
	source := encryptiontest.NewSource(t)
	line, id := encryption.GenerateKey()
	resemblesURI := "holdfast-key-v1:" + strings.Repeat("/", 42) + "8="
	encryptiontest.WriteKeys(t, source.Location, "# comment", line+"\r", "", kmsURI, resemblesURI)
	if ids := must(source.IDs()); len(ids) != 3 || ids[0] != id || ids[1] != kmsURI {
		t.Errorf("IDs = %q", ids)
	}
	secret := line[20:40]
	for _, bad := range []string{line[1:], line[:len(line)-4], line + " x", kmsURI + line, strings.Replace(kmsURI, "key/", "alias/", 1)} {
		encryptiontest.WriteKeys(t, source.Location, line, bad)
		if _, err := source.IDs(); err == nil || !strings.Contains(err.Error(), "line 2") || strings.Contains(err.Error(), secret) {
			t.Errorf("%q: got %v", bad, err)
		}
	}
	if _, err := (encryption.KeySource{Location: line}).IDs(); err == nil || strings.Contains(err.Error(), secret) {
		t.Errorf("key in place of a path: got %v", err)
	}
}

func BenchmarkRecordRoundTrip(b *testing.B) {
	keys := encryptiontest.NewKeyring(b)
	for _, size := range []int{128, 32 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			record := make([]byte, size)
			for b.Loop() {
				must(keys.Decrypt(must(keys.Encrypt(record, nil)), nil))
			}
		})
	}
}
