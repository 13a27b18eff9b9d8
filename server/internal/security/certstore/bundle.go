package certstore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

// contents is the comparable result of reading a Store's files.
type contents struct{ cert, key, ca, readError string }

func (c Config) read() contents {
	var files contents
	read := func(path string) string {
		data, err := textfile.Read(path)
		if err != nil && files.readError == "" {
			files.readError = err.Error()
		}
		return string(data)
	}
	files.cert, files.key = read(c.CertFile), read(c.KeyFile)
	if c.CAFile != "" {
		files.ca = read(c.CAFile)
	}
	return files
}

// bundle is a validated set of files. It is immutable.
type bundle struct {
	source contents
	cert   tls.Certificate
	expiry time.Time
	cas    []*x509.Certificate
	pool   *x509.CertPool // never nil, which would select the system roots
}

func (c Config) parse(files contents) (*bundle, error) {
	if files.readError != "" {
		return nil, errors.New(files.readError)
	}
	chain, err := pki.ParseCertificates([]byte(files.cert))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.CertFile, err)
	}
	b := &bundle{source: files, expiry: earliestExpiry(chain)}
	if b.cert, err = tls.X509KeyPair([]byte(files.cert), []byte(files.key)); err != nil {
		return nil, fmt.Errorf("%s: %w", c.KeyFile, err)
	}
	if c.CAFile != "" {
		if b.cas, err = pki.ParseCertificates([]byte(files.ca)); err != nil {
			return nil, fmt.Errorf("%s: %w", c.CAFile, err)
		}
	}
	b.pool = newPool(b.cas)
	if len(c.Nodes) > 0 {
		_, err = c.Nodes.verify(chain, b.pool, time.Now())
	} else { // The issuer may be a public CA, so check only the validity period and key usage.
		_, err = chain[0].Verify(x509.VerifyOptions{Roots: newPool(chain[:1])})
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.CertFile, err)
	}
	return b, nil
}

// trusts reports whether one of a connection's verified chains is still valid.
func (b *bundle) trusts(chains [][]*x509.Certificate, now time.Time) bool {
	return slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool {
		return !now.After(earliestExpiry(chain)) && slices.ContainsFunc(b.cas, chain[len(chain)-1].Equal)
	})
}

func earliestExpiry(certs []*x509.Certificate) time.Time {
	if len(certs) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}

func newPool(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}
