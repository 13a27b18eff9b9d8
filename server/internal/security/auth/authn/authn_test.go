package authn

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// withCertificate returns a request whose verified certificate expires in one hour.
func withCertificate(commonName string, uris ...string) *http.Request {
	leaf := &x509.Certificate{Subject: pkix.Name{CommonName: commonName}, SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	for _, uri := range uris {
		leaf.URIs = append(leaf.URIs, must(url.Parse(uri)))
	}
	chain := []*x509.Certificate{leaf, {NotAfter: time.Now().Add(24 * time.Hour)}}
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.TLS = &tls.ConnectionState{PeerCertificates: chain[:1], VerifiedChains: [][]*x509.Certificate{chain}}
	return r
}

// HF-14.1
func TestBearerTokenNeverFallsBackToCertificate(t *testing.T) {
	admin := GenerateAdminToken()
	a := start(t, Config{AdminToken: admin})
	r := withCertificate("billing")
	accepts(t, a, r, "cert:billing")
	for _, header := range [][]string{
		{""}, {"Bearer"}, {"Bearer wrong"}, {"Bearer a.b.c"}, {"Bearer " + GenerateToken().Secret},
		{"Basic " + admin}, {admin}, {"Bearer " + admin, "Bearer " + admin},
	} {
		r.Header["Authorization"] = header
		rejects(t, a, r, ErrInvalid)
	}
	r.Header.Set("Authorization", "bearer "+admin)
	accepts(t, a, r, policy.AdminPrincipal)
	rejects(t, a, httptest.NewRequest(http.MethodPost, "https://node/", nil), ErrNoCredentials)
}

// HF-14.2
func TestCertificatePrincipal(t *testing.T) {
	a := start(t, Config{IsNodeCertificate: func(c *x509.Certificate) bool { return c.Subject.CommonName == "node" }})
	const id = "spiffe://example.org/ns/billing"
	accepts(t, a, withCertificate("billing", id), id)
	accepts(t, a, withCertificate("billing", "https://example.org"), "cert:billing")
	accepts(t, a, withCertificate(id), "cert:"+id)
	accepts(t, a, withCertificate(policy.AdminPrincipal), "cert:system:admin")
	unverified := withCertificate("billing")
	unverified.TLS.VerifiedChains = nil
	for name, r := range map[string]*http.Request{
		"unverified":    unverified,
		"node":          withCertificate("node", id),
		"no name":       withCertificate(""),
		"line break":    withCertificate("billing\nweb"),
		"long name":     withCertificate(strings.Repeat("a", maxSubjectBytes)),
		"two IDs":       withCertificate("billing", id, id+"2"),
		"relative path": withCertificate("billing", id+"/../web"),
		"query":         withCertificate("billing", id+"?a"),
		"no path":       withCertificate("billing", "spiffe://example.org"),
	} {
		t.Run(name, func(t *testing.T) { rejects(t, a, r, ErrInvalid) })
	}
}

// HF-14.2
func TestCertificateExpiresOnOpenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := start(t, Config{})
		r, shortCA := withCertificate("billing"), withCertificate("web")
		shortCA.TLS.VerifiedChains[0][1].NotAfter = time.Now().Add(time.Minute)
		time.Sleep(time.Minute)
		accepts(t, a, r, "cert:billing")
		rejects(t, a, shortCA, errExpired)
		time.Sleep(time.Hour)
		rejects(t, a, r, errExpired)
	})
}

// HF-14.5
func TestConfiguredAdmins(t *testing.T) {
	key := newSigningKey("a")
	a := start(t, Config{Admins: []string{"cert:ops", "group:corp:ops"}, Providers: []ProviderConfig{fileProvider(t, key)}})
	for r, want := range map[*http.Request][]string{
		withCertificate("ops"):                    {policy.AdminGroup},
		withCertificate("ops2"):                   nil,
		bearer(key.sign(claims{"groups": "ops"})): {"group:corp:ops", policy.AdminGroup},
		bearer(key.sign(claims{"sub": "ops"})):    nil,
	} {
		for range 2 { // the second result comes from the cache
			if id := must(a.Authenticate(r)); !slices.Equal(id.Groups, want) {
				t.Errorf("%s has groups %q, want %q", id.Principal, id.Groups, want)
			}
		}
	}
}

func TestInvalidConfig(t *testing.T) {
	valid := ProviderConfig{Name: "corp", Issuer: testIssuer, Audience: "holdfast"}
	with := func(change func(*ProviderConfig)) Config {
		p := valid
		change(&p)
		return Config{Providers: []ProviderConfig{p, valid}}
	}
	for want, config := range map[string]Config{
		"32 to 1024":                {AdminToken: strings.Repeat("a", 31)},
		"not an API token":          {AdminTokenFile: tempFile(t, GenerateToken().Secret)},
		"enclosed in quotes":        {AdminTokenFile: tempFile(t, `"`+GenerateAdminToken()+"\"\r\n")},
		"no such file":              {AdminTokenFile: "missing"},
		"not both":                  {AdminToken: GenerateAdminToken(), AdminTokenFile: "file"},
		"auth.admins[0]":            {Admins: []string{"billing"}},
		"looks like a list":         {Admins: []string{"cert:ops cert:sre"}},
		"auth.admins[1]":            {Admins: []string{"cert:ops", "cert:*"}},
		"[0]: name must":            with(func(p *ProviderConfig) { p.Name = "corp:eu" }),
		"[0]: audience is required": with(func(p *ProviderConfig) { p.Audience = "" }),
		"[0]: issuer must":          with(func(p *ProviderConfig) { p.Issuer = "http://example.org" }),
		"[0]: jwks_url must":        with(func(p *ProviderConfig) { p.JWKSURL = "http://example.org" }),
		"[0]: ca_file":              with(func(p *ProviderConfig) { p.CAFile = tempFile(t, "") }),
		"no public signing key":     with(func(p *ProviderConfig) { p.JWKSFile = tempFile(t, `{"keys":[{"kty":"oct","k":"YQ"}]}`) }),
		"[1]: name is already used": with(func(p *ProviderConfig) { p.Audience = "other" }),
		"[1]: issuer and audience":  with(func(p *ProviderConfig) { p.Name = "other" }),
	} {
		if err := config.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}
