package authn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/holdfast-dev/holdfast/server/internal/auth"
)

const maxCachedTokens = 16384

// signingAlgorithms excludes "none" and HMAC, with which a public key could be used to sign.
var signingAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// oidcVerifier verifies JWTs. It caches only successes, so forged tokens cannot evict valid ones.
type oidcVerifier struct {
	providers []*provider
	cache     *lru.Cache[Hash, verifiedToken]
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
	v := &oidcVerifier{cache: cache}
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
		return cached.identity, nil
	}
	p, header, err := v.selectProvider(bearer)
	if err != nil {
		return nil, err
	}
	keys := p.keys.current.Load()
	if mayBlock && len(keys.candidates(header)) == 0 {
		refreshErr := p.keys.refresher.wait(ctx)
		if keys = p.keys.current.Load(); refreshErr != nil && len(keys.candidates(header)) == 0 {
			return nil, unavailable("the token's signing key is unknown, and the provider's keys cannot be fetched")
		}
	}
	id, err := p.verify(ctx, bearer, header, keys)
	if err != nil {
		return nil, err
	}
	v.cache.Add(hash, verifiedToken{identity: id, source: p.keys, keys: keys})
	return id, nil
}

// selectProvider returns the first provider that matches the token's unverified issuer and audience.
func (v *oidcVerifier) selectProvider(bearer string) (*provider, jose.Header, error) {
	var claimed struct {
		Issuer   string       `json:"iss"`
		Audience jwt.Audience `json:"aud"`
	}
	token, err := jwt.ParseSigned(bearer, signingAlgorithms)
	if err != nil || token.UnsafeClaimsWithoutVerification(&claimed) != nil {
		return nil, jose.Header{}, invalid("the token is not a JWT with an RSA, ECDSA or Ed25519 signature")
	}
	mismatch := "issuer"
	for _, p := range v.providers {
		if p.Issuer != claimed.Issuer {
			continue
		}
		if slices.Contains(claimed.Audience, p.Audience) {
			return p, token.Headers[0], nil
		}
		mismatch = "audience"
	}
	return nil, jose.Header{}, invalid("the token's %s does not match any configured OIDC provider", mismatch)
}

func (p *provider) verify(ctx context.Context, bearer string, header jose.Header, keys *keySet) (*auth.Identity, error) {
	verifier := oidc.NewVerifier(p.Issuer, &oidc.StaticKeySet{PublicKeys: keys.candidates(header)}, &oidc.Config{
		ClientID:             p.Audience,
		SupportedSigningAlgs: []string{header.Algorithm}, // selectProvider has checked it
	})
	token, err := verifier.Verify(ctx, bearer)
	if e, ok := errors.AsType[*oidc.TokenExpiredError](err); ok {
		if e.Expiry.IsZero() {
			return nil, invalid("the token has no exp claim")
		}
		return nil, expired(e.Expiry)
	}
	var c claims
	if err != nil || token.Claims(&c) != nil {
		// The library's messages can quote parts of the token.
		return nil, invalid("the token is not signed by a current key of its provider, is malformed, or is not valid yet")
	}
	return p.identity(c, token.Expiry)
}
