package certstore

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"time"
)

// closeDelay lets a node that has forwarded its own removal receive the response.
const closeDelay = 2 * time.Second

// Key identifies a public key by the SHA-256 hash of its SubjectPublicKeyInfo, in hexadecimal.
type Key string

// KeyOf returns the key of a certificate.
func KeyOf(cert *x509.Certificate) Key {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return Key(hex.EncodeToString(sum[:]))
}

// OwnKey returns the key of the current certificate.
func (s *Store) OwnKey() Key { return KeyOf(s.current.Load().cert.Leaf) }

// Revoke replaces the revoked keys, which map to the nodes that had them, and soon closes their connections (HF-13.9).
// It does not affect TLS handshakes: the caller must check Revocation after each, and can then tell the other side why.
func (s *Store) Revoke(keys map[Key]string) {
	s.revoked.Store(&keys)
	if len(keys) > 0 {
		time.AfterFunc(closeDelay, s.closeRevoked)
	}
}

func (s *Store) closeRevoked() {
	for conn, chains := range s.conns.Range {
		if _, revoked := s.Revocation(KeyOf(chains.([][]*x509.Certificate)[0][0])); revoked {
			_ = conn.(*trackedConn).Close()
		}
	}
}

// Revocation returns the node with whose removal a key was revoked. The Store's own key never is, so that nodes
// with one certificate cannot lock each other out.
func (s *Store) Revocation(key Key) (node string, revoked bool) {
	if keys := s.revoked.Load(); keys != nil {
		node, revoked = (*keys)[key]
	}
	return node, revoked && key != s.OwnKey()
}
