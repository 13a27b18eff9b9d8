package authn

import (
	"context"
	"crypto"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

const maxCachedTokens = 16384

// signingAlgorithms excludes "none" and HMAC, with which a public key could be used to sign.
var signingAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// credentialTypes are the values of the typ header that ID tokens and access tokens (RFC 9068) use.
var credentialTypes = []string{"jwt", "at+jwt", "jose"}

// oidcVerifier verifies JWTs. It caches only successes, so forged tokens cannot evict valid ones.
type oidcVerifier struct {
	providers []*provider
	cache     *lru.Cache[Hash, verifiedToken]
	clock     *wallclock.Clock
}

type provider struct {
	ProviderConfig
	keys *keySource
}

// verifiedToken is a cache entry. It is valid only while keys is the current key set of source.
type verifiedToken struct {
	identity *auth.Identity
	source   *keySource
	keys     *keySet
}

func newOIDCVerifier(config Config, m *metrics) (*oidcVerifier, error) {
	cache, err := lru.New[Hash, verifiedToken](maxCachedTokens)
	if err != nil {
		return nil, err
	}
	v := &oidcVerifier{cache: cache, clock: config.Clock}
	for i, c := range config.Providers {
		if err := v.addProvider(c, config, m); err != nil {
			return nil, fmt.Errorf("auth.oidc[%d]: %w", i, err)
		}
	}
	return v, nil
}

func (v *oidcVerifier) addProvider(c ProviderConfig, config Config, m *metrics) error {
	if err := c.validate(); err != nil {
		return err
	}
	for i, other := range v.providers {
		if other.Name == c.Name {
			return fmt.Errorf("name is already used by auth.oidc[%d]", i)
		}
		if other.Issuer == c.Issuer && other.Audience == c.Audience {
			return fmt.Errorf("issuer and audience are the same as in auth.oidc[%d]", i)
		}
	}
	keys, err := newKeySource(c, config.KeyCache, config.Logger, m)
	if err != nil {
		return err
	}
	v.providers = append(v.providers, &provider{ProviderConfig: c, keys: keys})
	return nil
}

func (v *oidcVerifier) verify(ctx context.Context, bearer string, hash Hash, mayBlock bool) (*auth.Identity, error) {
	if cached, ok := v.cache.Get(hash); ok && cached.keys == cached.source.current.Load() {
		return cached.identity, checkExpiry(cached.identity.Expiry, cached.source.adjust(v.clock.Read()))
	}
	token, c, err := parseJWT(bearer)
	if err != nil {
		return nil, err
	}
	p, err := v.selectProvider(c)
	if err != nil {
		return nil, err
	}
	header, keys := token.Signatures[0].Header, p.keys.current.Load()
	if mayBlock && len(keys.candidates(header)) == 0 {
		refreshErr := p.keys.refresher.wait(ctx)
		keys = p.keys.current.Load()
		if refreshErr != nil && len(keys.candidates(header)) == 0 {
			return nil, unavailable("the token's signing key is unknown, and the provider's keys cannot be fetched")
		}
	}
	id, err := p.verify(token, c, keys, p.keys.adjust(v.clock.Read()))
	if err != nil {
		return nil, err
	}
	v.cache.Add(hash, verifiedToken{identity: id, source: p.keys, keys: keys})
	return id, nil
}

// parseJWT returns a token and its unverified claims. Every check uses this one decoding of the payload.
func parseJWT(bearer string) (*jose.JSONWebSignature, claims, error) {
	token, err := jose.ParseSignedCompact(bearer, signingAlgorithms)
	if err != nil { // the library's messages can quote parts of the token
		return nil, nil, invalid("the token is not a JWT with an RSA, ECDSA or Ed25519 signature")
	}
	c, err := parseClaims(token.UnsafePayloadWithoutVerification())
	if err != nil {
		return nil, nil, invalid("the token's claims are not a JSON object with unique names")
	}
	return token, c, nil
}

// selectProvider returns the first provider that matches a token's unverified issuer and audience.
func (v *oidcVerifier) selectProvider(c claims) (*provider, error) {
	mismatch := "issuer"
	for _, p := range v.providers {
		if c["iss"] != p.Issuer {
			continue
		}
		if list, _ := c["aud"].([]any); c["aud"] == p.Audience || slices.Contains(list, any(p.Audience)) {
			return p, nil
		}
		mismatch = "audience"
	}
	return nil, invalid("the token's %s does not match any configured OIDC provider", mismatch)
}

// verify checks everything but the issuer and the audience.
func (p *provider) verify(token *jose.JSONWebSignature, c claims, keys *keySet, now wallclock.Reading) (*auth.Identity, error) {
	header := token.Signatures[0].Header
	if !slices.ContainsFunc(keys.candidates(header), func(key crypto.PublicKey) bool {
		_, err := token.Verify(key)
		return err == nil
	}) {
		return nil, invalid("the token is not signed by a current key of its provider")
	}
	if err := checkCredential(header, c); err != nil {
		return nil, err
	}
	expiry, err := c.checkLifetime(now)
	if err != nil {
		return nil, err
	}
	return p.identity(c, expiry)
}

// checkCredential rejects the JWTs that a provider signs for other purposes, with the same key and
// audience. Logout tokens and other security event tokens (RFC 8417) need not declare a type, but
// always have an events claim.
func checkCredential(header jose.Header, c claims) error {
	if _, ok := c["events"]; ok {
		return invalid("the token has an events claim, so it is a logout or security event token and not a credential")
	}
	if value, ok := header.ExtraHeaders[jose.HeaderType]; ok {
		mediaType, _ := value.(string)
		if !slices.Contains(credentialTypes, strings.TrimPrefix(strings.ToLower(mediaType), "application/")) {
			return invalid("the token's typ header must be one of %s", strings.Join(credentialTypes, ", "))
		}
	}
	return nil
}
