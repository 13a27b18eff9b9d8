package config

import "github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"

// Auth configures the authentication of clients.
type Auth struct {
	Enabled        *bool          `key:"enabled" help:"require clients to authenticate (default: true if TLS is configured)"`
	AdminTokenFile string         `key:"admin_token_file" flag:"admin-token-file" protects:"true" help:"file with the token of system:admin, reloaded when it changes"`
	AdminToken     string         `key:"admin_token" env:"ADMIN_TOKEN" secret:"true" help:"token of system:admin, instead of a file; at least 32 characters"`
	Admins         []string       `key:"admins" help:"principals and groups that may do everything, such as cert:ops or group:corp:sre"`
	OIDC           []OIDCProvider `key:"oidc" help:"trusted OIDC providers"`
}

// OIDCProvider has the same fields as authn.ProviderConfig.
type OIDCProvider struct {
	Name            string            `key:"name" help:"the PROVIDER in oidc:PROVIDER:SUBJECT and group:PROVIDER:GROUP (required)"`
	Issuer          string            `key:"issuer" help:"exact value of the iss claim, and the URL for discovery (required)"`
	Audience        string            `key:"audience" help:"value that the aud claim must contain (required)"`
	SubjectClaim    string            `key:"subject_claim" help:"name or JSON Pointer of the claim that identifies the caller (default: sub)"`
	GroupsClaim     string            `key:"groups_claim" help:"name or JSON Pointer of the claim that lists the caller's groups (default: none)"`
	RequiredClaims  map[string]string `key:"required_claims" help:"claims, and the value that each must equal or contain"`
	CAFile          string            `key:"ca_file" help:"CA bundle used to verify the provider (default: system roots)"`
	BearerTokenFile string            `key:"bearer_token_file" help:"file with a token to send to the provider, as the Kubernetes API server requires"`
	JWKSURL         string            `key:"jwks_url" help:"URL of the provider's signing keys (default: found by discovery)"`
	JWKSFile        string            `key:"jwks_file" help:"file with the provider's signing keys, for nodes that cannot reach it"`
}

// AuthEnabled reports whether clients must authenticate.
func (c *Config) AuthEnabled() bool {
	if c.Auth.Enabled != nil {
		return *c.Auth.Enabled
	}
	return c.TLS.Enabled()
}

// HasAdmin reports whether the settings name an administrator.
func (a Auth) HasAdmin() bool {
	return a.AdminTokenFile != "" || a.AdminToken != "" || len(a.Admins) > 0
}

// validateAuth rejects credentials that would have no effect, unless authentication is explicitly off.
func (c *Config) validateAuth() error {
	if c.Auth.Enabled == nil && !c.AuthEnabled() && (c.Auth.HasAdmin() || len(c.Auth.OIDC) > 0) {
		return Errorf("set --tls-dir, or --auth-enabled and --insecure if a service mesh provides TLS",
			"an admin token, auth.admins or auth.oidc is set, but authentication is off because TLS is not configured")
	}
	return nil
}

// Authenticator returns the part of the authenticator's configuration that comes from the settings.
func (a Auth) Authenticator() authn.Config {
	c := authn.Config{AdminToken: a.AdminToken, AdminTokenFile: a.AdminTokenFile, Admins: a.Admins}
	for _, provider := range a.OIDC {
		c.Providers = append(c.Providers, authn.ProviderConfig(provider))
	}
	return c
}

// CheckFiles checks the settings and the files that they refer to. It does not contact providers.
func (a Auth) CheckFiles() error {
	if err := a.Authenticator().Validate(); err != nil {
		return Errorf("see docs/guides/access-control.md", "%v", err)
	}
	return nil
}
