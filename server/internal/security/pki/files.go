package pki

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

// File names. A CA directory has the first two. A certificate directory has the last three, like a
// Kubernetes secret that cert-manager maintains.
const (
	CAKeyFile = "ca.key"
	CAFile    = "ca.crt"
	CertFile  = "tls.crt"
	KeyFile   = "tls.key"
)

const (
	dirMode  = 0o700
	keyMode  = 0o600
	certMode = 0o644
)

// LoadCA reads the CA in dir.
func LoadCA(dir string) (*CA, error) {
	pair, err := textfile.KeyPair(filepath.Join(dir, CAFile), filepath.Join(dir, CAKeyFile))
	if err != nil {
		return nil, fmt.Errorf("load the CA in %s: %w", dir, err)
	}
	if !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s is not a CA certificate", filepath.Join(dir, CAFile))
	}
	return &CA{Cert: pair.Leaf, key: pair.PrivateKey}, nil
}

// Save writes ca.crt and ca.key to dir. If either exists, it changes nothing and returns an error
// that matches fs.ErrExist.
func (ca *CA) Save(dir string) error {
	key, err := encodeKey(ca.key)
	if err != nil {
		return err
	}
	keyPath := filepath.Join(dir, CAKeyFile)
	if err := createFile(keyPath, key, keyMode); err != nil {
		return err
	}
	if err := createFile(filepath.Join(dir, CAFile), EncodeCertificates(ca.Cert), certMode); err != nil {
		return errors.Join(err, os.Remove(keyPath))
	}
	return nil
}

// Save replaces tls.crt and tls.key in dir, and adds the issuer to ca.crt. It keeps the other CAs in
// that file, because a node must trust both the old and the new CA during a rotation.
func (c *Certificate) Save(dir string) error {
	if _, err := os.Lstat(filepath.Join(dir, CAKeyFile)); err == nil {
		return fmt.Errorf("%s contains a CA key, which must not be distributed with a certificate", dir)
	}
	key, err := encodeKey(c.PrivateKey)
	if err != nil {
		return err
	}
	bundle, err := ReadCertificates(filepath.Join(dir, CAFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !slices.ContainsFunc(bundle, c.issuer.Equal) {
		if err := replaceFile(filepath.Join(dir, CAFile), EncodeCertificates(append(bundle, c.issuer)...), certMode); err != nil {
			return err
		}
	}
	if err := replaceFile(filepath.Join(dir, KeyFile), key, keyMode); err != nil {
		return err
	}
	return replaceFile(filepath.Join(dir, CertFile), EncodeCertificates(c.Leaf), certMode)
}

// ReadCertificates calls ParseCertificates on the contents of a file.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	certs, err := ParseCertificates(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return certs, nil
}

// ReadIssued returns the certificate in dir, if it matches the key there and a CA in caFile has signed
// it. Without these checks, a client could submit a copied or self-signed node certificate for renewal.
func ReadIssued(dir, caFile string) (*x509.Certificate, error) {
	path := filepath.Join(dir, CertFile)
	pair, err := textfile.KeyPair(path, filepath.Join(dir, KeyFile))
	if err != nil {
		return nil, fmt.Errorf("load the certificate in %s: %w", dir, err)
	}
	cas, err := ReadCertificates(caFile)
	if err != nil {
		return nil, err
	}
	signed := slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return pair.Leaf.CheckSignatureFrom(ca) == nil })
	if !signed || pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s is not a node or client certificate issued by %s", path, caFile)
	}
	return pair.Leaf, nil
}

// ParseCertificates returns the one or more certificates in PEM data. Unlike the standard library,
// it fails on a damaged block, so that a partly written bundle is not taken for a shorter one.
func ParseCertificates(data []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	undecoded := bytes.Count(data, []byte("-----BEGIN"))
	block, rest := pem.Decode(data)
	for ; block != nil; block, rest = pem.Decode(rest) {
		undecoded--
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
	}
	switch {
	case undecoded > 0 || bytes.HasPrefix(bytes.TrimSpace(rest), []byte("-")):
		return nil, errors.New("incomplete or damaged PEM block")
	case len(certs) == 0:
		return nil, errors.New("no PEM-encoded certificate found")
	}
	return certs, nil
}

// EncodeCertificates returns certs as PEM.
func EncodeCertificates(certs ...*x509.Certificate) []byte {
	var data []byte
	for _, cert := range certs {
		data = append(data, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return data
}

func encodeKey(key crypto.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// createFile writes a file that must not exist yet.
func createFile(path string, data []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), dirMode); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		_ = os.Remove(path)
	}
	return err
}

// replaceFile writes a file atomically. An existing one keeps its owner and mode, which let a node read it.
func replaceFile(path string, data []byte, mode fs.FileMode) error {
	temporary := path + ".tmp"
	_ = os.Remove(temporary) // left by an interrupted run
	if err := createFile(temporary, data, mode); err != nil {
		return err
	}
	if err := fsutil.CopyPermissions(path, temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("keep the owner of %s: %w", path, err), os.Remove(temporary))
	}
	return os.Rename(temporary, path)
}
