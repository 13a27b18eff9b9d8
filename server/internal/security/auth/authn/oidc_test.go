package authn

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/prometheus/client_golang/prometheus"
)

const (
	testIssuer    = "https://issuer.example.org"
	testPrincipal = "oidc:corp:billing"
)

type signingKey struct{ jose.JSONWebKey }

func newSigningKey(id string) signingKey {
	return signingKey{jose.JSONWebKey{KeyID: id, Algorithm: "ES256", Key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))}}
}

// sign returns a token for testPrincipal with some claims replaced. A nil value removes a claim.
func (k signingKey) sign(changes claims) string {
	c := claims{"iss": testIssuer, "aud": "holdfast", "sub": "billing", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, value any) bool { return value == nil })
	return k.signPayload(nil, string(must(json.Marshal(c))))
}

func (k signingKey) signPayload(header map[jose.HeaderKey]any, payload string) string {
	key := jose.SigningKey{Algorithm: jose.SignatureAlgorithm(k.Algorithm), Key: k.JSONWebKey}
	signer := must(jose.NewSigner(key, &jose.SignerOptions{ExtraHeaders: header}))
	return must(must(signer.Sign([]byte(payload))).CompactSerialize())
}

func jwks(keys ...signingKey) string {
	entries := []any{claims{"kty": "unsupported"}}
	for _, key := range keys {
		entries = append(entries, key.Public())
	}
	return string(must(json.Marshal(claims{"keys": entries})))
}

func fileProvider(t testing.TB, key signingKey) ProviderConfig {
	return ProviderConfig{Name: "corp", Issuer: testIssuer, Audience: "holdfast", GroupsClaim: "groups", JWKSFile: tempFile(t, jwks(key))}
}

// HF-14.6
func TestInvalidJWT(t *testing.T) {
	key, otherKey := newSigningKey("a"), newSigningKey("a")
	other := fileProvider(t, otherKey)
	other.Name, other.Issuer = "other", "https://other.example.org"
	a := start(t, Config{Providers: []ProviderConfig{other, fileProvider(t, key)}})
	valid := key.sign(claims{"aud": []string{"web", "holdfast"}})
	accepts(t, a, bearer(valid), testPrincipal)
	accepts(t, a, bearer(otherKey.sign(claims{"iss": other.Issuer})), "oidc:other:billing")
	parts := strings.Split(valid, ".")
	for name, token := range map[string]string{
		"key of another provider": otherKey.sign(nil),
		"edited payload":          parts[0] + "." + strings.Split(key.sign(claims{"sub": "web"}), ".")[1] + "." + parts[2],
		"unsigned":                base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + parts[1] + ".",
		"HMAC":                    signingKey{jose.JSONWebKey{KeyID: "a", Algorithm: "HS256", Key: []byte(jwks(key))}}.sign(nil),
		"wrong issuer":            key.sign(claims{"iss": testIssuer + "/"}),
		"wrong audience":          key.sign(claims{"aud": "web"}),
		"no audience":             key.sign(claims{"aud": nil}),
		"no expiry":               key.sign(claims{"exp": nil}),
		"expired":                 key.sign(claims{"exp": time.Now().Unix() - 1}),
		"not valid yet":           key.sign(claims{"nbf": time.Now().Unix() + 600}),
		"no subject":              key.sign(claims{"sub": nil}),
		"control character":       key.sign(claims{"sub": "a\x1b"}),
		"long subject":            key.sign(claims{"sub": strings.Repeat("a", maxSubjectBytes)}),
	} {
		t.Run(name, func(t *testing.T) { rejects(t, a, bearer(token), ErrInvalid) })
	}
}

// HF-14.6
func TestClaimsCannotForgeSubjects(t *testing.T) {
	key := newSigningKey("a")
	a := start(t, Config{Providers: []ProviderConfig{fileProvider(t, key)}})
	token := key.sign(claims{"sub": "system:admin", "groups": []string{"token:ops", "system:admins", "token:ops", "", "a\nb"}})
	id := accepts(t, a, bearer(token), "oidc:corp:system:admin")
	if want := []string{"group:corp:system:admins", "group:corp:token:ops"}; !slices.Equal(id.Groups, want) {
		t.Errorf("got groups %q, want %q", id.Groups, want)
	}
}

// HF-14.6
func TestRequiredClaims(t *testing.T) {
	key := newSigningKey("a")
	p := fileProvider(t, key)
	p.SubjectClaim, p.RequiredClaims = "email", map[string]string{"/kubernetes.io/namespace": "prod", "tenants": "9007199254740993"}
	a := start(t, Config{Providers: []ProviderConfig{p}})
	valid := claims{
		"email": "billing@example.org", "email_verified": true,
		"kubernetes.io": claims{"namespace": "prod"}, "tenants": []int64{1, 9007199254740993},
	}
	accepts(t, a, bearer(key.sign(valid)), "oidc:corp:billing@example.org")
	for _, change := range []claims{
		{"email_verified": false}, {"email_verified": nil}, {"tenants": int64(9007199254740992)},
		{"kubernetes.io": nil}, {"kubernetes.io": "prod"}, {"kubernetes.io": claims{"namespace": "test"}},
	} {
		c := maps.Clone(valid)
		maps.Copy(c, change)
		rejects(t, a, bearer(key.sign(c)), ErrInvalid)
	}
}

// HF-14.7
func TestKeyRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		oldKey, newKey := newSigningKey("old"), newSigningKey("new")
		oldToken, newToken := bearer(oldKey.sign(nil)), bearer(newKey.sign(nil))
		p := fileProvider(t, oldKey)
		a := start(t, Config{Providers: []ProviderConfig{p}})
		rejects(t, a, newToken, ErrInvalid)
		writeFile(t, p.JWKSFile, jwks(oldKey, newKey))
		accepts(t, a, newToken, testPrincipal)
		accepts(t, a, oldToken, testPrincipal)
		writeFile(t, p.JWKSFile, jwks(newKey))
		time.Sleep(time.Minute)
		rejects(t, a, oldToken, ErrInvalid)
		accepts(t, a, newToken, testPrincipal)
		time.Sleep(time.Hour)
		rejects(t, a, newToken, errExpired)
	})
}

// HF-14.7
func TestForgedKeyIDsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newSigningKey("a")
		a := start(t, Config{Providers: []ProviderConfig{fileProvider(t, key)}})
		begin := time.Now()
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() { rejects(t, a, bearer(newSigningKey(fmt.Sprint(i)).sign(nil)), ErrInvalid) })
			time.Sleep(100 * time.Millisecond)
			accepts(t, a, bearer(key.sign(nil)), testPrincipal)
		}
		if waited := time.Since(begin) - 10*time.Second; waited != 0 {
			t.Errorf("valid callers waited for %v", waited)
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(a.metrics.refreshes)
		if n := must(registry.Gather())[0].GetMetric()[0].GetCounter().GetValue(); n > 6 {
			t.Errorf("fetched the keys %v times in 10 s, want at most 6", n)
		}
		wg.Wait()
	})
}

type dirCache string

func (d dirCache) Load(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(string(d), name))
}

func (d dirCache) Store(name string, content []byte) error {
	return os.WriteFile(filepath.Join(string(d), name), content, 0o600)
}

// startAPIServer imitates a Kubernetes API server, which has a private CA and requires a token.
func startAPIServer(t *testing.T, serveKeys http.HandlerFunc) ProviderConfig {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer node-token":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/.well-known/openid-configuration":
			fmt.Fprintf(w, `{"issuer":"https://%s","jwks_uri":"https://%[1]s/openid/v1/jwks"}`, r.Host)
		default:
			serveKeys(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return ProviderConfig{
		Name: "corp", Issuer: server.URL, Audience: "holdfast", BearerTokenFile: tempFile(t, "node-token\n"),
		CAFile: tempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))),
	}
}

// HF-14.8
func TestRestartDuringOutage(t *testing.T) {
	key := newSigningKey("a")
	var down atomic.Bool
	p := startAPIServer(t, func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
		}
		fmt.Fprint(w, jwks(key))
	})
	config := Config{Providers: []ProviderConfig{p}, KeyCache: dirCache(t.TempDir())}
	token := bearer(key.sign(claims{"iss": p.Issuer}))
	first := start(t, config)
	accepts(t, first, token, testPrincipal)
	first.Close()

	down.Store(true)
	restarted := start(t, config)
	rejects(t, restarted, bearer(newSigningKey("b").sign(claims{"iss": p.Issuer})), ErrUnavailable)
	accepts(t, restarted, token, testPrincipal)

	config.Providers[0].JWKSURL = p.Issuer + "/elsewhere"
	rejects(t, start(t, config), token, ErrUnavailable)
}

func TestFetchKeys(t *testing.T) {
	p := startAPIServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/redirect":
			http.Redirect(w, r, "/keys", http.StatusFound)
		case "/large":
			fmt.Fprint(w, strings.Repeat(" ", maxProviderResponseBytes))
		}
		fmt.Fprint(w, jwks(newSigningKey("a")))
	})
	server := p.Issuer
	p.Issuer = "kubernetes/serviceaccount"
	for path, want := range map[string]string{"/keys": "<nil>", "/redirect": "HTTP status 302", "/large": "too large"} {
		p.JWKSURL = server + path
		if _, err := fetchKeys(t.Context(), p); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got error %v, want %s", path, err, want)
		}
	}
}

func BenchmarkCachedJWT(b *testing.B) {
	key := newSigningKey("a")
	a := start(b, Config{Providers: []ProviderConfig{fileProvider(b, key)}})
	request := bearer(key.sign(claims{"padding": strings.Repeat("a", 600)}))
	for b.Loop() {
		must(a.Authenticate(request))
	}
}
