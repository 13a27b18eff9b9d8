// Package certs generates the certificates of test proxies, nodes and clients.
package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"time"
)

// New generates a key and a certificate that is valid for a day, unless edits change it. If signer is
// nil, it creates a self-signed CA.
func New(name string, signer *tls.Certificate, edits ...func(*x509.Certificate)) *tls.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	cert := &tls.Certificate{PrivateKey: key, Leaf: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		DNSNames: []string{name}, KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}}
	if signer == nil {
		signer, cert.Leaf.IsCA, cert.Leaf.KeyUsage = cert, true, x509.KeyUsageCertSign
	}
	for _, edit := range edits {
		edit(cert.Leaf)
	}
	der := must(x509.CreateCertificate(rand.Reader, cert.Leaf, signer.Leaf, key.Public(), signer.PrivateKey))
	cert.Certificate, cert.Leaf = [][]byte{der}, must(x509.ParseCertificate(der))
	return cert
}

// CertPEM encodes the certificate.
func CertPEM(cert *tls.Certificate) string { return pemOf("CERTIFICATE", cert.Leaf.Raw) }

// KeyPEM encodes the private key in PKCS #8.
func KeyPEM(cert *tls.Certificate) string {
	return pemOf("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(cert.PrivateKey)))
}

// must panics on errors that can only result from a bug in this file.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func pemOf(blockType string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der}))
}
