package config

// TLS configures TLS on all ports.
type TLS struct {
	Dir string `key:"dir" help:"directory with ca.crt, tls.crt and tls.key; enables TLS on all ports"`
}

// Enabled reports whether TLS is configured.
func (t TLS) Enabled() bool { return t.Dir != "" }
