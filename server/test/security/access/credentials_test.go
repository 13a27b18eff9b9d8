package access

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2/connecthttp"
	"github.com/go-jose/go-jose/v4"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// credential is an HTTP client that presents a bearer token, a certificate or neither.
type credential struct {
	name   string
	bearer string
	cert   *pki.Certificate
	http   connecthttp.HTTPClient
}

// handshakes bounds the connections that wait for a node. The tests call all methods at once, and a slow node would
// refuse their sessions as those of a crowd (HF-10.10).
var handshakes = make(chan struct{}, 2)

func (c *cluster) newCredential(name, bearer string, cert *pki.Certificate) *credential {
	client := c.ca.HTTPClient(cert)
	client.Timeout = testTimeout
	transport := client.Transport.(*http.Transport)
	transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		handshakes <- struct{}{}
		defer func() { <-handshakes }()
		return (&tls.Dialer{Config: transport.TLSClientConfig}).DialContext(ctx, network, address)
	}
	return &credential{name, bearer, cert, client}
}

func (c *credential) Do(r *http.Request) (*http.Response, error) {
	if c.bearer != "" {
		r.Header.Set("Authorization", "Bearer "+c.bearer)
	}
	return c.http.Do(r)
}

func (c *credential) tokenID() string {
	id, _ := authn.TokenID(c.bearer)
	return id
}

// client calls one node with one credential.
type client struct {
	api.HistoryServiceClient
	api.LockServiceClient
	api.SessionServiceClient
	api.AdminServiceClient
	api.ClusterServiceClient
	api.AuthServiceClient
}

func (c *credential) at(node *serve.Server) client {
	url := node.ClientURL()
	return client{
		api.NewHistoryServiceClient(rpcclient.New(c, url)),
		api.NewLockServiceClient(rpcclient.New(c, url)), api.NewSessionServiceClient(rpcclient.New(c, url)), api.NewAdminServiceClient(rpcclient.New(c, url)),
		api.NewClusterServiceClient(rpcclient.New(c, url)), api.NewAuthServiceClient(rpcclient.New(c, url)),
	}
}

var hour = durationpb.New(time.Hour)

func (c client) open(ctx context.Context, metadata string) uint64 {
	return must(c.OpenSession(ctx, &v1.OpenSessionRequest{Ttl: hour, Metadata: metadata})).GetSessionId()
}

func (c *cluster) token(role string, ttl time.Duration) *credential {
	created := must(c.root.at(c.follower).CreateToken(c.t.Context(), &v1.CreateTokenRequest{Name: role, Ttl: durationpb.New(ttl)}))
	return c.newCredential(role+" token", created.GetSecret(), nil)
}

func (c *cluster) revoke(token *credential) *credential {
	must(c.root.at(c.leader).RevokeToken(c.t.Context(), &v1.RevokeTokenRequest{Id: token.tokenID()}))
	return token
}

func (c *cluster) certificate(role string, ttl time.Duration) *credential {
	return c.newCredential(role+" certificate", "", c.ca.Must(c.ca.IssueClient(pki.Request{Name: role, Validity: ttl})))
}

func (c *cluster) jwt(role string, ttl time.Duration) *credential {
	return c.newCredential(role+" JWT", c.issuer.sign(role, ttl), nil)
}

// validCredentials returns a credential of each kind for a role.
func (c *cluster) validCredentials(role string, ttl time.Duration) []*credential {
	return []*credential{c.token(role, ttl), c.certificate(role, ttl), c.jwt(role, ttl)}
}

// invalidCredentials returns credentials that would be an administrator's if they were accepted.
func (c *cluster) invalidCredentials() []*credential {
	forged := authn.TokenPrefix + c.token("admin", time.Hour).tokenID() + "_" + strings.Repeat("0", 64)
	invalid := []*credential{
		c.newCredential("no credential", "", nil),
		c.newCredential("forged admin token", authn.GenerateAdminToken(), nil),
		c.newCredential("forged token", forged, nil),
		c.newCredential("revoked token", c.revoke(c.token("admin", time.Hour)).bearer, nil),
		c.newCredential("expired token", c.token("admin", time.Second).bearer, nil),
		c.newCredential("forged JWT", newIssuer().sign("admin", time.Hour), nil),
		c.newCredential("expired JWT", c.issuer.sign("admin", -time.Hour), nil),
	}
	time.Sleep(time.Second) // the shortest lifetime of a token
	return invalid
}

// untrustedCertificates returns credentials that must fail the TLS handshake on every port.
func (c *cluster) untrustedCertificates() []*credential {
	foreign := pkitest.NewCA(c.t)
	return []*credential{
		c.newCredential("forged certificate", "", foreign.Client("admin")),
		c.newCredential("expired certificate", "", c.certificate("admin", -time.Hour).cert),
	}
}

// issuer signs JWTs. All issuers use the same name and key ID.
type issuer struct{ key jose.JSONWebKey }

const issuerURL = "https://issuer.example"

func newIssuer() *issuer {
	return &issuer{jose.JSONWebKey{Key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), KeyID: "k1", Algorithm: "ES256", Use: "sig"}}
}

func (i *issuer) provider(t *testing.T) config.OIDCProvider {
	path := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(path, must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{i.key.Public()}})), 0o600); err != nil {
		t.Fatal(err)
	}
	return config.OIDCProvider{Name: "ci", Issuer: issuerURL, Audience: "holdfast", GroupsClaim: "groups", JWKSFile: path}
}

func (i *issuer) sign(role string, ttl time.Duration) string {
	claims := map[string]any{"iss": issuerURL, "aud": "holdfast", "sub": role, "groups": []string{role, "unused"}, "exp": time.Now().Add(ttl).Unix()}
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: i.key}, nil))
	return must(must(signer.Sign(must(json.Marshal(claims)))).CompactSerialize())
}
