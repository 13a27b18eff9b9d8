package authn

import (
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

// verifyCertificate returns the identity in a certificate that the handshake has verified (HF-14.2).
func (a *Authenticator) verifyCertificate(state *tls.ConnectionState) (*auth.Identity, error) {
	if len(state.VerifiedChains) == 0 {
		return nil, invalid("the client certificate is not signed by a trusted CA")
	}
	leaf := state.VerifiedChains[0][0]
	if a.config.IsNodeCertificate != nil && a.config.IsNodeCertificate(leaf) {
		return nil, invalid("a node certificate cannot be used as a client certificate")
	}
	principal, err := certificatePrincipal(leaf)
	if err != nil {
		return nil, err
	}
	if !validSubject(principal) {
		return nil, invalid("the certificate's principal must be at most %d bytes of printable text", maxSubjectBytes)
	}
	return &auth.Identity{
		Principal:    principal,
		Method:       auth.MethodCertificate,
		CredentialID: leaf.SerialNumber.Text(16),
		Expiry:       chainsExpiry(state.VerifiedChains),
	}, nil
}

func certificatePrincipal(leaf *x509.Certificate) (string, error) {
	for _, uri := range leaf.URIs {
		if uri.Scheme != "spiffe" {
			continue
		}
		if len(leaf.URIs) > 1 || !validSPIFFEID(uri) {
			return "", invalid("a certificate with a SPIFFE ID must have exactly one URI, of the form spiffe://DOMAIN/PATH")
		}
		return uri.String(), nil
	}
	if leaf.Subject.CommonName == "" {
		return "", invalid("the client certificate has neither a SPIFFE ID nor a common name")
	}
	return "cert:" + leaf.Subject.CommonName, nil
}

// validSPIFFEID reports whether uri is a canonical workload ID. Roles match IDs by prefix, so an ID
// such as spiffe://example.org/billing/../web must not be accepted.
func validSPIFFEID(uri *url.URL) bool {
	for segment := range strings.SplitSeq(strings.TrimPrefix(uri.String(), "spiffe://"), "/") {
		if !isSimpleName(segment) || segment == "." || segment == ".." {
			return false
		}
	}
	return uri.Path != ""
}

// isSimpleName reports whether s consists of one or more letters, digits, '.', '_' or '-'.
func isSimpleName(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '.' || r == '_' || r == '-')
	})
}

// chainsExpiry returns the time after which every chain contains an expired certificate.
func chainsExpiry(chains [][]*x509.Certificate) time.Time {
	var latest time.Time
	for _, chain := range chains {
		expiry := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
		if expiry.After(latest) {
			latest = expiry
		}
	}
	return latest
}
