// Package pkitest issues certificates for tests.
package pkitest

import (
	"crypto/tls"
	"net/http"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

// CA is a certificate authority whose methods fail the test on error.
type CA struct {
	*pki.CA
	t testing.TB
}

// NewCA creates a CA.
func NewCA(t testing.TB) *CA {
	t.Helper()
	ca, err := pki.NewCA(pki.DefaultCAValidity)
	if err != nil {
		t.Fatal(err)
	}
	return &CA{ca, t}
}

// Must unwraps the result of one of the Issue methods.
func (ca *CA) Must(cert *pki.Certificate, err error) *pki.Certificate {
	ca.t.Helper()
	if err != nil {
		ca.t.Fatal(err)
	}
	return cert
}

// Node issues a node certificate for the loopback addresses.
func (ca *CA) Node(name string) *pki.Certificate {
	return ca.Must(ca.IssueNode(pki.Request{Name: name}))
}

// Client issues a certificate for the principal cert:NAME.
func (ca *CA) Client(name string) *pki.Certificate {
	return ca.Must(ca.IssueClient(pki.Request{Name: name}))
}

// Dir saves cert in a new directory, as --tls-dir expects, and returns its path.
func (ca *CA) Dir(cert *pki.Certificate) string {
	ca.t.Helper()
	dir := ca.t.TempDir()
	if err := cert.Save(dir); err != nil {
		ca.t.Fatal(err)
	}
	return dir
}

// ClientConfig trusts the CA. Unless cert is nil, it presents cert even if the server does not list
// its issuer.
func (ca *CA) ClientConfig(cert *pki.Certificate) *tls.Config {
	config := &tls.Config{RootCAs: ca.Pool()}
	if cert != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert.Certificate, nil }
	}
	return config
}

// HTTPClient returns an HTTP/2 client that uses ClientConfig.
func (ca *CA) HTTPClient(cert *pki.Certificate) *http.Client {
	transport := &http.Transport{TLSClientConfig: ca.ClientConfig(cert), ForceAttemptHTTP2: true}
	ca.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}
