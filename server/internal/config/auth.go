package config

// Auth configures the authentication of clients.
type Auth struct {
	Enabled *bool `key:"enabled" help:"require clients to authenticate (default: true if TLS is configured)"`
}

// AuthEnabled reports whether clients must authenticate.
func (c *Config) AuthEnabled() bool {
	if c.Auth.Enabled != nil {
		return *c.Auth.Enabled
	}
	return c.TLS.Enabled()
}
