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

// frontName is what a client calls a front with TLS.
const frontName = "localhost"

// slowHandshake is longer than a first attempt may take, and shorter than a second (HF-11.7).
const slowHandshake = 3500 * time.Millisecond

// TLS is how the fronts of a link end TLS, as an operator's proxy would, and what their client is given for it.
type TLS struct {
	Authority string // the certificate that the client trusts, as PEM
	Identity  string // the client's certificate and then its key (PKCS #8), as PEM; may be empty

	config *tls.Config
}

// tlsKinds are the ways in which fronts and client fit together, or do not.
var tlsKinds = map[string]struct {
	stranger bool   // has signed the fronts' certificate
	name     string // in that
	asks     bool   // for the client's certificate
	shows    bool   // the client has one
	slow     bool   // each handshake is
}{
	"trusted":   {name: frontName},
	"mutual":    {name: frontName, asks: true, shows: true},
	"slow":      {name: frontName, slow: true},
	"anonymous": {name: frontName, asks: true},
	"stranger":  {name: frontName, stranger: true},
	"misnamed":  {name: "elsewhere.invalid"},
}

// NewTLS makes keys and certificates of a kind that CASES.md names.
func NewTLS(kind string) (*TLS, error) {
	k, known := tlsKinds[kind]
	if !known {
		return nil, fmt.Errorf("tls=%s: trusted, mutual, slow, anonymous, stranger or misnamed", kind)
	}
	authority := certify("authority", nil)
	signer := authority
	if k.stranger {
		signer = certify("stranger", nil)
	}
	t := &TLS{Authority: pemOf("CERTIFICATE", authority.Leaf.Raw), config: &tls.Config{
		NextProtos: []string{"h2", "http/1.1"}, Certificates: []tls.Certificate{*certify(k.name, signer)},
	}}
	if k.slow {
		t.config.GetConfigForClient = t.configLate
	}
	if k.asks {
		t.config.ClientAuth, t.config.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
		t.config.ClientCAs.AddCert(authority.Leaf)
	}
	if k.shows {
		client := certify("client", authority)
		key := must(x509.MarshalPKCS8PrivateKey(client.PrivateKey))
		t.Identity = pemOf("CERTIFICATE", client.Leaf.Raw) + pemOf("PRIVATE KEY", key)
	}
	return t, nil
}

// configLate holds a handshake up, as a proxy does that thousands dial at once.
func (t *TLS) configLate(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	select {
	case <-time.After(slowHandshake):
		return t.config, nil
	case <-hello.Context().Done():
		return nil, hello.Context().Err()
	}
}

// certify gives a new key with its certificate; without a signer that of an authority.
func certify(name string, signer *tls.Certificate) *tls.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	made := &tls.Certificate{PrivateKey: key, Leaf: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		DNSNames: []string{name}, KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}}
	if signer == nil {
		signer, made.Leaf.IsCA, made.Leaf.KeyUsage = made, true, x509.KeyUsageCertSign
	}
	der := must(x509.CreateCertificate(rand.Reader, made.Leaf, signer.Leaf, key.Public(), signer.PrivateKey))
	made.Certificate, made.Leaf = [][]byte{der}, must(x509.ParseCertificate(der))
	return made
}

// must is for what only a mistake in this file could make fail.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func pemOf(what string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: what, Bytes: der}))
}
