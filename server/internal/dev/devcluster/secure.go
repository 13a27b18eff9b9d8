package devcluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

// Credentials give access to a secured cluster. They are stored in its directory and reused.
type Credentials struct {
	CA             *pki.CA // issues client certificates
	CADir          string  // for `holdfast cert --ca-dir`
	CAFile         string  // ca.pem, which clients use to verify the nodes
	AdminToken     string
	AdminTokenFile string
}

// openCredentials loads or creates the credentials in dir. It returns nil for an open cluster.
func openCredentials(dir string, secure bool) (*Credentials, error) {
	c := &Credentials{
		CADir: filepath.Join(dir, "ca"), CAFile: filepath.Join(dir, "ca.pem"), AdminTokenFile: filepath.Join(dir, "admin.token"),
	}
	if !secure {
		if _, err := os.Stat(c.CAFile); err == nil && hasData(c.CADir) {
			return nil, fmt.Errorf("%s contains a secured cluster, which requires --secure", dir)
		}
		return nil, nil
	}
	var err error
	if c.CA, err = openCA(c.CADir); err != nil {
		return nil, err
	}
	if c.AdminToken, err = readToken(c.AdminTokenFile); errors.Is(err, fs.ErrNotExist) {
		c.AdminToken = authn.GenerateAdminToken()
		err = os.WriteFile(c.AdminTokenFile, []byte(c.AdminToken+"\n"), 0o600)
	}
	if err != nil {
		return nil, err
	}
	return c, os.WriteFile(c.CAFile, pki.EncodeCertificates(c.CA.Cert), 0o644)
}

func openCA(dir string) (*pki.CA, error) {
	if hasData(dir) {
		return pki.LoadCA(dir)
	}
	ca, err := pki.NewCA(pki.DefaultCAValidity)
	if err != nil {
		return nil, err
	}
	return ca, ca.Save(dir)
}

func readToken(path string) (string, error) {
	data, err := textfile.Read(path)
	return strings.TrimSpace(string(data)), err
}

// issue gives a node a new certificate, so that an old directory never fails to start.
func (c *Credentials) issue(n *Node, host string) error {
	hosts := slices.Compact([]string{host, "127.0.0.1", "::1", "localhost"})
	cert, err := c.CA.IssueNode(pki.Request{Name: n.Name, Hosts: hosts})
	if err != nil {
		return err
	}
	return cert.Save(n.TLSDir)
}

// TLSConfig returns a new client configuration that trusts the cluster's CA.
func (c *Credentials) TLSConfig() *tls.Config { return &tls.Config{RootCAs: c.CA.Pool()} }

// AdminClient returns an HTTP/1.1 client for the client and admin ports. If the cluster is secured,
// it trusts the CA and sends the admin token. It uses no proxy and keeps no idle connections.
func (c *Cluster) AdminClient() *http.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	if c.Credentials == nil {
		return &http.Client{Transport: transport}
	}
	transport.TLSClientConfig = c.Credentials.TLSConfig()
	return &http.Client{Transport: bearerTransport{transport, c.Credentials.AdminTokenFile}}
}

// bearerTransport reads the token for each request, because the user may replace it. If the file is
// unreadable, it sends no token, which is enough for health checks.
type bearerTransport struct {
	next      http.RoundTripper
	tokenFile string
}

func (t bearerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if token, err := readToken(t.tokenFile); err == nil {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return t.next.RoundTrip(r)
}
