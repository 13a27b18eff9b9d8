// Package pki creates a certificate authority (CA) and issues node and client certificates. It backs
// `holdfast cert`, `holdfast dev --secure` and the tests. A running node never has the CA's key.
//
// Keys are ECDSA P-256 in PKCS #8, which the TLS libraries of all SDKs can read.
package pki

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"
	"time"
)

// NodeURIPrefix, followed by a name, is the URI SAN that marks a node certificate (HF-13.5).
const NodeURIPrefix = "holdfast://node/"

// Default validity periods.
const (
	DefaultValidity   = 365 * 24 * time.Hour
	DefaultCAValidity = 10 * DefaultValidity
)

// backdate makes a new certificate valid on machines whose clocks are behind.
const backdate = 5 * time.Minute

var (
	namePattern    = regexp.MustCompile(`^[A-Za-z0-9][\w.@-]{0,63}$`)
	dnsNamePattern = regexp.MustCompile(`^(\*\.)?[\w-]+(\.[\w-]+)*$`)
	spiffePattern  = regexp.MustCompile(`^spiffe://[a-z0-9._-]+(/\.*[\w-][\w.-]*)+$`)
)

// CA is a certificate authority. It is safe for concurrent use.
type CA struct {
	Cert *x509.Certificate
	key  crypto.PrivateKey
}

// Certificate is an issued certificate with its private key.
type Certificate struct {
	tls.Certificate
	issuer *x509.Certificate
}

// Request describes a certificate to issue.
type Request struct {
	// Name is the common name. It is required.
	Name string
	// Hosts lists the DNS names and IP addresses at which clients reach a node (default: localhost,
	// 127.0.0.1 and ::1). IssueClient ignores it.
	Hosts []string
	// SPIFFEID, if set, is the certificate's only URI SAN.
	SPIFFEID string
	// Validity is the time until expiry (default: DefaultValidity). A certificate expires no later
	// than its CA. Tests can use a negative value for a certificate that has already expired.
	Validity time.Duration
}

// NewCA creates a self-signed CA that expires after the given time.
func NewCA(validity time.Duration) (*CA, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		// A unique name tells the old and the new CA apart during a rotation.
		Subject:               pkix.Name{CommonName: "Holdfast CA " + rand.Text()[:8]},
		NotBefore:             time.Now().Add(-backdate),
		NotAfter:              time.Now().Add(validity),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	ca := &CA{Cert: template, key: key}
	if ca.Cert, err = ca.sign(template, key.Public()); err != nil {
		return nil, err
	}
	return ca, nil
}

// Pool returns a pool that contains only this CA.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.Cert)
	return pool
}

// IssueNode issues a certificate with which a node serves all its ports and dials other nodes.
func (ca *CA) IssueNode(r Request) (*Certificate, error) {
	identity, err := r.identity(NodeURIPrefix+r.Name, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	if err != nil {
		return nil, err
	}
	if len(r.Hosts) == 0 {
		r.Hosts = []string{"localhost", "127.0.0.1", "::1"}
	}
	for _, host := range r.Hosts {
		switch ip := net.ParseIP(strings.Trim(host, "[]")); {
		case ip.IsUnspecified():
			return nil, fmt.Errorf("host %q: must be an address that clients connect to, not a wildcard address", host)
		case ip != nil:
			identity.IPAddresses = append(identity.IPAddresses, ip)
		case dnsNamePattern.MatchString(host):
			identity.DNSNames = append(identity.DNSNames, host)
		default:
			return nil, fmt.Errorf("host %q: must be a DNS name or an IP address, without a port", host)
		}
	}
	return ca.Issue(identity, r.Validity)
}

// IssueClient issues a certificate that is valid only for client authentication.
func (ca *CA) IssueClient(r Request) (*Certificate, error) {
	identity, err := r.identity("", x509.ExtKeyUsageClientAuth)
	if err != nil {
		return nil, err
	}
	return ca.Issue(identity, r.Validity)
}

func (r Request) identity(defaultURI string, usages ...x509.ExtKeyUsage) (*x509.Certificate, error) {
	if !namePattern.MatchString(r.Name) {
		return nil, fmt.Errorf("name %q: must be at most 64 letters, digits, '.', '_', '@' or '-', and start with a letter or digit", r.Name)
	}
	if r.SPIFFEID != "" && !spiffePattern.MatchString(r.SPIFFEID) {
		return nil, fmt.Errorf("SPIFFE ID %q: must have the form spiffe://example.org/path", r.SPIFFEID)
	}
	identity := &x509.Certificate{Subject: pkix.Name{CommonName: r.Name}, ExtKeyUsage: usages}
	if text := cmp.Or(r.SPIFFEID, defaultURI); text != "" {
		uri, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		identity.URIs = []*url.URL{uri}
	}
	return identity, nil
}

// Issue issues a certificate with a new key and with the subject, SANs and extended key usages of
// identity. To renew a certificate, pass it as identity. For validity, see Request.Validity.
func (ca *CA) Issue(identity *x509.Certificate, validity time.Duration) (*Certificate, error) {
	now := time.Now()
	if now.After(ca.Cert.NotAfter) {
		return nil, fmt.Errorf("the CA expired at %s", ca.Cert.NotAfter.Format(time.RFC3339))
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	leaf, err := ca.sign(&x509.Certificate{
		Subject:               identity.Subject,
		DNSNames:              identity.DNSNames,
		IPAddresses:           identity.IPAddresses,
		URIs:                  identity.URIs,
		ExtKeyUsage:           identity.ExtKeyUsage,
		NotBefore:             now.Add(min(validity, 0) - backdate),
		NotAfter:              now.Add(min(cmp.Or(validity, DefaultValidity), ca.Cert.NotAfter.Sub(now))),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
	}, key.Public())
	if err != nil {
		return nil, err
	}
	return &Certificate{tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, ca.Cert}, nil
}

// Lifetime returns the validity with which Issue gives a certificate the same lifetime as cert.
func Lifetime(cert *x509.Certificate) time.Duration {
	return max(cert.NotAfter.Sub(cert.NotBefore)-backdate, time.Second)
}

func (ca *CA) sign(template *x509.Certificate, key crypto.PublicKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Cert, key, ca.key) // picks a random serial number
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}
