package encryption

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"github.com/tink-crypto/tink-go/v2/streamingaead/subtle"
)

// Each stream has a random key, which is stored in front of it as an encrypted record:
//
//	| stream key (77 bytes) | Tink AES-GCM-HKDF stream |
//
// Records and streams therefore share one keyset, and both start with the ID of their data key.
const (
	keySize        = 32
	tagSize        = 16
	recordOverhead = PrefixSize + 24 + tagSize // XAES-256-GCM has a 24-byte nonce
	streamKeySize  = keySize + recordOverhead

	segmentSize    = 64 << 10 // includes the tag and, in the first segment, Tink's header
	tinkHeaderSize = 1 + keySize + subtle.AESGCMHKDFNoncePrefixSizeInBytes
)

func randomKey() []byte {
	key := make([]byte, keySize)
	_, _ = rand.Read(key) // never fails
	return key
}

func newStreamCipher(key []byte) (*subtle.AESGCMHKDF, error) {
	return subtle.NewAESGCMHKDF(key, "SHA256", keySize, segmentSize, 0)
}

// NewWriter implements Cipher.
func (k *Keyring) NewWriter(dst io.Writer, associatedData []byte) (io.WriteCloser, error) {
	key := randomKey()
	stream, err := newStreamCipher(key)
	if err != nil {
		return nil, err
	}
	header, err := k.Encrypt(key, associatedData)
	if err != nil {
		return nil, err
	}
	if _, err := dst.Write(header); err != nil {
		return nil, err
	}
	return stream.NewEncryptingWriter(dst, associatedData)
}

// NewReader implements Cipher. The reader keeps working after its data key is retired.
func (k *Keyring) NewReader(src io.Reader, associatedData []byte) (io.Reader, error) {
	header := make([]byte, streamKeySize)
	if _, err := io.ReadFull(src, header); err != nil {
		return nil, headerError(err)
	}
	key, err := k.Decrypt(header, associatedData)
	if err != nil {
		return nil, err
	}
	stream, err := newStreamCipher(key)
	if err != nil {
		return nil, err
	}
	r, err := stream.NewDecryptingReader(src, associatedData)
	if err != nil {
		return nil, headerError(err)
	}
	return &stickyReader{src: r}, nil
}

func headerError(err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("read the encryption header: %w", err)
}

// stickyReader repeats its first error. Tink returns io.EOF after it has rejected the last segment.
type stickyReader struct {
	src io.Reader
	err error
}

func (r *stickyReader) Read(p []byte) (n int, err error) {
	if r.err == nil {
		n, r.err = r.src.Read(p)
	}
	return n, r.err
}

// PlaintextSize implements Cipher.
func (*Keyring) PlaintextSize(streamSize int64) int64 {
	size := streamSize - streamKeySize
	segments := (size + segmentSize - 1) / segmentSize
	return size - tinkHeaderSize - segments*tagSize
}
