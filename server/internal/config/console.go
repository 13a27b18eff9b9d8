package config

import (
	"net/url"
	"regexp"
	"slices"
)

// Console configures the web console.
type Console struct {
	Enabled bool        `key:"enabled" default:"true" help:"serve the web console at /ui/ on the client port"`
	OIDC    ConsoleOIDC `key:"oidc" help:"single sign-on to the console"`
}

// ConsoleOIDC describes the console as a public client of an OIDC provider (HF-21.3).
type ConsoleOIDC struct {
	Provider string   `key:"provider" help:"name of the provider in auth.oidc with which users sign in (default: tokens only)"`
	ClientID string   `key:"client_id" help:"ID of a public OAuth client with PKCE (default: the provider's audience)"`
	Scopes   []string `key:"scopes" help:"scopes to request besides openid, such as email and groups"`
	Origins  []string `key:"origins" help:"origins of the provider's endpoints that differ from that of its issuer"`
}

// originPattern excludes everything that has a special meaning in a Content-Security-Policy header.
var originPattern = regexp.MustCompile(`^(https://[A-Za-z0-9.-]+|http://(localhost|127\.0\.0\.1))(:\d+)?$`)

// Provider returns the OIDC provider with the given name.
func (a Auth) Provider(name string) (OIDCProvider, bool) {
	if i := slices.IndexFunc(a.OIDC, func(p OIDCProvider) bool { return p.Name == name }); i >= 0 {
		return a.OIDC[i], true
	}
	return OIDCProvider{}, false
}

// AllOrigins returns the origin of issuer, followed by Origins.
func (o ConsoleOIDC) AllOrigins(issuer string) []string {
	if u, err := url.Parse(issuer); err == nil && u.Host != "" {
		issuer = u.Scheme + "://" + u.Host
	}
	return append([]string{issuer}, o.Origins...)
}

func (c *Config) validateConsole() error {
	o := c.Console.OIDC
	if o.Provider == "" && o.ClientID == "" && len(o.Scopes)+len(o.Origins) == 0 {
		return nil
	}
	provider, found := c.Auth.Provider(o.Provider)
	if !found {
		return Errorf("see docs/guides/access-control.md", "console.oidc.provider %q: must be the name of a provider in auth.oidc", o.Provider)
	}
	for _, origin := range o.AllOrigins(provider.Issuer) {
		if !originPattern.MatchString(origin) {
			return Errorf("check console.oidc.origins and the provider's issuer; http is allowed only on loopback",
				"console.oidc: %q must have the form https://host[:port]", origin)
		}
	}
	return nil
}
