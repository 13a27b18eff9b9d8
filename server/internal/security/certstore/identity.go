package certstore

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Identities lists patterns for the SANs of node certificates. A pattern that contains "://" matches
// URIs, and any other matches DNS names. A * matches within one path segment or one DNS label.
type Identities []string

// identityPattern allows no wildcard in a URI's host or in the last label of a DNS name.
var identityPattern = regexp.MustCompile(`^([a-z][a-z0-9+.-]*://[\w.-]+(/[\w.@*-]+)*|([\w*-]+\.)*[\w-]+)$`)

// Validate checks the syntax of the patterns.
func (ids Identities) Validate() error {
	for _, pattern := range ids {
		if !identityPattern.MatchString(pattern) {
			return fmt.Errorf("%q must be a URI or DNS name, with * only in the path or before the last dot", pattern)
		}
	}
	return nil
}

// Match reports whether a SAN of cert matches a pattern. It does not verify the certificate.
func (ids Identities) Match(cert *x509.Certificate) bool {
	return slices.ContainsFunc(ids, func(pattern string) bool {
		if !strings.Contains(pattern, "://") {
			return slices.ContainsFunc(cert.DNSNames, func(name string) bool { return matchDNSName(pattern, name) })
		}
		return slices.ContainsFunc(cert.URIs, func(uri *url.URL) bool { return matchGlob(pattern, uri.String()) })
	})
}

func matchDNSName(pattern, name string) bool {
	return slices.EqualFunc(strings.Split(strings.ToLower(pattern), "."), strings.Split(strings.ToLower(name), "."), matchGlob)
}

func matchGlob(pattern, name string) bool {
	matched, _ := path.Match(pattern, name) // false if the pattern is malformed
	return matched
}

// verify checks that a non-empty chain is that of a node certificate (HF-13.5). It requires both key
// usages, so a client-only certificate is rejected even if a broad pattern matches it.
func (ids Identities) verify(chain []*x509.Certificate, roots *x509.CertPool, now time.Time) (verified [][]*x509.Certificate, err error) {
	leaf := chain[0]
	if !ids.Match(leaf) {
		return nil, fmt.Errorf("%.64q is not a node certificate: it has no SAN that matches tls.peer.allowed_identities (%s)",
			leaf.Subject.CommonName, strings.Join(ids, ", "))
	}
	options := x509.VerifyOptions{Roots: roots, Intermediates: newPool(chain[1:]), CurrentTime: now}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		if verified, err = leaf.Verify(options); err != nil {
			return nil, fmt.Errorf("verify node certificate %.64q for %v: %w", leaf.Subject.CommonName, usage, err)
		}
	}
	return verified, nil
}
