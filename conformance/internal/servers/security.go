package servers

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/conformance/internal/certs"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// SharedHost is a host name in the certificate of every node, which proxies can verify.
const SharedHost = "locks.example.com"

// Security holds the CA, admin token and policy of a secured cluster. It is safe for concurrent use.
type Security struct {
	CA *tls.Certificate

	adminToken string
	transport  *http.Transport

	mu       sync.Mutex
	policies map[string]*v1.Policy // the parts of the cluster's policy, by owner
}

func newSecurity() *Security {
	s := &Security{CA: certs.New("conformance-ca", nil), adminToken: rand.Text() + rand.Text(), policies: map[string]*v1.Policy{}}
	s.transport = &http.Transport{TLSClientConfig: s.ClientTLS(), ForceAttemptHTTP2: true}
	return s
}

// ClientTLS returns a configuration that trusts the nodes, or nil if s is nil.
func (s *Security) ClientTLS() *tls.Config {
	if s == nil {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(s.CA.Leaf)
	return config
}

// RoundTrip sends a request as the administrator.
func (s *Security) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+s.adminToken)
	return s.transport.RoundTrip(r)
}

// configure writes the secrets of a node to a new directory and makes the node use them.
func (s *Security) configure(n *Node, dir string) error {
	cert := certs.New(n.Name, s.CA, func(c *x509.Certificate) {
		c.DNSNames = append(c.DNSNames, SharedHost)
		c.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
		c.URIs = []*url.URL{{Scheme: "holdfast", Host: "node", Path: "/" + n.Name}}
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	})
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	for name, text := range map[string]string{"ca.crt": certs.CertPEM(s.CA), "tls.crt": certs.CertPEM(cert),
		"tls.key": certs.KeyPEM(cert), "admin.token": s.adminToken} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	n.argv = append(n.argv, "--tls-dir", dir, "--admin-token-file", filepath.Join(dir, "admin.token"))
	n.URL, n.Client = strings.Replace(n.URL, "http:", "https:", 1), &http.Client{Transport: s}
	return nil
}

// Auth returns the administrator's AuthService client.
func (c *Cluster) Auth() holdfastv1connect.AuthServiceClient {
	return holdfastv1connect.NewAuthServiceClient(c.Nodes[0].RPC())
}

// SetPolicy replaces one owner's part of the policy, so that concurrent cases can share a cluster.
func (c *Cluster) SetPolicy(ctx context.Context, owner string, part *v1.Policy) error {
	s := c.Security
	s.mu.Lock()
	defer s.mu.Unlock()
	s.policies[owner] = proto.CloneOf(part)
	policy := &v1.Policy{}
	for _, part := range s.policies {
		proto.Merge(policy, part)
	}
	_, err := c.Auth().SetPolicy(ctx, &v1.SetPolicyRequest{Policy: policy})
	return err
}

// DropPolicy omits an owner's part from the policies that are set later.
func (s *Security) DropPolicy(owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.policies, owner)
}
