package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/certs"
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

// NewTLS generates keys and certificates for a value of the tls option (see CASES.md). dnsName is
// that of the link, or empty.
func NewTLS(kind, dnsName string) (*TLS, error) {
	k, known := tlsKinds[kind]
	if !known {
		return nil, fmt.Errorf("tls=%s: must be one of trusted, mutual, slow, no-client-cert, untrusted-ca, wrong-name", kind)
	}
	ca := certs.New("ca", nil)
	signer := ca
	if k.untrustedCA {
		signer = certs.New("untrusted-ca", nil)
	}
	server := certs.New(k.name, signer, func(c *x509.Certificate) {
		if dnsName != "" && k.name == serverName {
			c.DNSNames = []string{dnsName, "*." + dnsName}
		}
	})
	t := &TLS{CA: certs.CertPEM(ca), config: &tls.Config{
		NextProtos: []string{"h2", "http/1.1"}, Certificates: []tls.Certificate{*server},
	}}
	if k.slow {
		t.config.GetConfigForClient = t.delayHandshake
	}
	if k.requireClientCert {
		t.config.ClientAuth, t.config.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
		t.config.ClientCAs.AddCert(ca.Leaf)
	}
	if k.hasClientCert {
		client := certs.New("client", ca)
		t.Identity = certs.CertPEM(client) + certs.KeyPEM(client)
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
