// Package encryption implements envelope encryption of stored data with Tink.
//
// Data is encrypted with the data keys of a Keyring. The keyring is stored as a Tink keyset, which
// is encrypted with a wrapping key from a KeySource. The wrapping key is needed only to load or
// change the keyset.
//
// Code that stores data depends only on Cipher. Data that must outlive a rotation of the node's
// keys, such as a backup, needs a Keyring of its own.
package encryption

import (
	"errors"
	"io"
)

// Cipher encrypts and authenticates records and streams. The associated data is not stored, and
// must be the same for encryption and decryption. It should name the kind of data and its position.
// Implementations are safe for concurrent use.
type Cipher interface {
	// Encrypt encrypts one record. The result may alias plaintext.
	Encrypt(plaintext, associatedData []byte) ([]byte, error)
	// Decrypt decrypts one record, or returns ErrDecrypt. The result may alias ciphertext.
	Decrypt(ciphertext, associatedData []byte) ([]byte, error)
	// NewWriter starts an encrypted stream. Close completes it and does not close dst.
	NewWriter(dst io.Writer, associatedData []byte) (io.WriteCloser, error)
	// NewReader decrypts a stream. The reader returns only authenticated data, and returns io.EOF
	// only at the end of a complete stream.
	NewReader(src io.Reader, associatedData []byte) (io.Reader, error)
	// PlaintextSize returns the number of bytes that a stream of streamSize bytes decrypts to.
	PlaintextSize(streamSize int64) int64
}

// ErrDecrypt reports data that failed authentication.
var ErrDecrypt = errors.New("decryption failed: the data was modified or was not encrypted with this keyset")

// None is the Cipher of unencrypted storage. It passes data through unchanged.
var None Cipher = none{}

type none struct{}

func (none) Encrypt(plaintext, _ []byte) ([]byte, error)               { return plaintext, nil }
func (none) Decrypt(ciphertext, _ []byte) ([]byte, error)              { return ciphertext, nil }
func (none) NewWriter(dst io.Writer, _ []byte) (io.WriteCloser, error) { return nopCloser{dst}, nil }
func (none) NewReader(src io.Reader, _ []byte) (io.Reader, error)      { return src, nil }
func (none) PlaintextSize(streamSize int64) int64                      { return streamSize }

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }
