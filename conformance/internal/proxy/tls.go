package proxy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"
)

// serverName is the host name in the URLs of TLS endpoints.
const serverName = "localhost"

// slowHandshake is between the timeouts of an SDK's first (3 s) and second (6 s) attempts
// (HF-11.7).
const slowHandshake = 3500 * time.Millisecond

// TLS holds the configuration with which a link terminates TLS, and the client's credentials.
type TLS struct {
	CA       string // PEM certificate that the client trusts
	Identity string // PEM client certificate followed by its PKCS #8 key, or empty

	config *tls.Config
}

// tlsKinds defines the values of the tls option.
var tlsKinds = map[string]struct {
	untrustedCA       bool   // an unknown CA signs the server certificate
	name              string // host name in the server certificate
	requireClientCert bool
	hasClientCert     bool
	slow              bool // delay each handshake by slowHandshake
}{
	"trusted":        {name: serverName},
	"mutual":         {name: serverName, requireClientCert: true, hasClientCert: true},
	"slow":           {name: serverName, slow: true},
	"no-client-cert": {name: serverName, requireClientCert: true},
	"untrusted-ca":   {name: serverName, untrustedCA: true},
	"wrong-name":     {name: "elsewhere.invalid"},
}

// NewTLS generates keys and certificates for a value of the tls option (see CASES.md).
func NewTLS(kind string) (*TLS, error) {
	k, known := tlsKinds[kind]
	if !known {
		return nil, fmt.Errorf("tls=%s: must be one of trusted, mutual, slow, no-client-cert, untrusted-ca, wrong-name", kind)
	}
	ca := newCertificate("ca", nil)
	signer := ca
	if k.untrustedCA {
		signer = newCertificate("untrusted-ca", nil)
	}
	t := &TLS{CA: pemOf("CERTIFICATE", ca.Leaf.Raw), config: &tls.Config{
		NextProtos: []string{"h2", "http/1.1"}, Certificates: []tls.Certificate{*newCertificate(k.name, signer)},
	}}
	if k.slow {
		t.config.GetConfigForClient = t.delayHandshake
	}
	if k.requireClientCert {
		t.config.ClientAuth, t.config.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
		t.config.ClientCAs.AddCert(ca.Leaf)
	}
	if k.hasClientCert {
		client := newCertificate("client", ca)
		key := must(x509.MarshalPKCS8PrivateKey(client.PrivateKey))
		t.Identity = pemOf("CERTIFICATE", client.Leaf.Raw) + pemOf("PRIVATE KEY", key)
	}
	return t, nil
}

// delayHandshake simulates an overloaded TLS terminator.
func (t *TLS) delayHandshake(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	select {
	case <-time.After(slowHandshake):
		return t.config, nil
	case <-hello.Context().Done():
		return nil, hello.Context().Err()
	}
}

// newCertificate generates a key and certificate. If signer is nil, it creates a self-signed CA.
func newCertificate(name string, signer *tls.Certificate) *tls.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	cert := &tls.Certificate{PrivateKey: key, Leaf: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		DNSNames: []string{name}, KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}}
	if signer == nil {
		signer, cert.Leaf.IsCA, cert.Leaf.KeyUsage = cert, true, x509.KeyUsageCertSign
	}
	der := must(x509.CreateCertificate(rand.Reader, cert.Leaf, signer.Leaf, key.Public(), signer.PrivateKey))
	cert.Certificate, cert.Leaf = [][]byte{der}, must(x509.ParseCertificate(der))
	return cert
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
