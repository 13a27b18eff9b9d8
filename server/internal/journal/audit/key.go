package audit

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

// Names of the files that EnsureKey writes.
const (
	PrivateKeyFile = "audit.key"
	PublicKeyFile  = "audit.pub"
)

// EnsureKey returns the signing key in dir. If there is none, it generates a key pair there.
func EnsureKey(dir string) (ed25519.PrivateKey, error) {
	key, err := ReadPrivateKey(filepath.Join(dir, PrivateKeyFile))
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	publicDER, publicErr := x509.MarshalPKIXPublicKey(public)
	privateDER, privateErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(publicErr, privateErr); err != nil {
		return nil, err
	}
	// The private key is written last, so that a crash cannot leave it without its public key.
	if err := fsutil.WriteFileAtomic(dir, PublicKeyFile, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: publicDER})); err != nil {
		return nil, err
	}
	return key, fsutil.WriteFileAtomic(dir, PrivateKeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: privateDER}))
}

// ReadPrivateKey reads an Ed25519 key from a PEM file in PKCS #8 form.
func ReadPrivateKey(path string) (ed25519.PrivateKey, error) {
	keys, err := readKeys[ed25519.PrivateKey](path, "private", x509.ParsePKCS8PrivateKey)
	if err != nil {
		return nil, err
	}
	return keys[0], nil
}

// ReadPublicKeys reads one or more Ed25519 public keys from a PEM file.
func ReadPublicKeys(path string) ([]ed25519.PublicKey, error) {
	return readKeys[ed25519.PublicKey](path, "public", x509.ParsePKIXPublicKey)
}

func readKeys[K any](path, kind string, parse func([]byte) (any, error)) ([]K, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	invalid := fmt.Errorf("%s is not an Ed25519 %s key in PEM format", path, kind)
	var keys []K
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		parsed, err := parse(block.Bytes)
		key, ok := parsed.(K)
		if err != nil || !ok {
			return nil, invalid
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, invalid
	}
	return keys, nil
}
