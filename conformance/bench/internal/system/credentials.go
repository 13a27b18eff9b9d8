package system

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// user is the name of the clients' token, certificate and role.
const user = "bench"

// credentials secure a cluster. Holdfast and etcd use the same kind of certificates.
type credentials struct {
	dir        string
	roots      *x509.CertPool
	adminToken string
}

func newCredentials(ctx context.Context, dir string) (*credentials, error) {
	c := &credentials{dir: dir, roots: x509.NewCertPool()}
	for _, args := range [][]string{
		{"cert", "ca", "--ca-dir", c.path("ca")},
		{"cert", "node", "node", "--host", "127.0.0.1", "--ca-dir", c.path("ca"), "--out", c.path("node")},
		{"cert", "client", user, "--ca-dir", c.path("ca"), "--out", c.path("client")},
		{"auth", "generate-admin-token", c.path("admin.token")},
	} {
		if _, err := Output(ctx, nil, HoldfastBinary, args...); err != nil {
			return nil, err
		}
	}
	ca, err := os.ReadFile(c.caFile())
	if err != nil {
		return nil, err
	}
	c.roots.AppendCertsFromPEM(ca)
	token, err := os.ReadFile(c.path("admin.token"))
	c.adminToken = strings.TrimSpace(string(token))
	return c, err
}

func (c *credentials) path(name string) string { return filepath.Join(c.dir, name) }

func (c *credentials) caFile() string { return c.path("ca/ca.crt") }

func (c *credentials) tlsConfig() *tls.Config { return &tls.Config{RootCAs: c.roots} }

// adminTransport sends requests as Holdfast's administrator, or anonymously if credentials is nil.
type adminTransport struct{ credentials *credentials }

func (a adminTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	transport := &http.Transport{DisableKeepAlives: true}
	if a.credentials != nil {
		transport.TLSClientConfig = a.credentials.tlsConfig()
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+a.credentials.adminToken)
	}
	return transport.RoundTrip(r)
}

func scheme(secured bool) string {
	if secured {
		return "https://"
	}
	return "http://"
}
