package config

import (
	"cmp"
	"fmt"
	"net/url"
)

// Warnings describes settings that are valid, but are likely to lock clients out. It reads the TLS
// files if readFiles is set, and leaves errors in them to CheckFiles.
func (c *Config) Warnings(readFiles bool) (warnings []string) {
	if c.AuthEnabled() && !c.Auth.HasAdmin() {
		warnings = append(warnings, "neither --admin-token-file nor --auth-admins is set, so only roles in an existing policy give access")
	}
	if c.AuthEnabled() && c.Sharding.Name != "" && c.Sharding.TokenFile+c.Sharding.CertFile == "" {
		warnings = append(warnings, "neither --sharding-token-file nor --sharding-cert-file is set, so secured clusters will reject this cluster's calls")
	}
	if !readFiles || !c.TLS.Enabled() {
		return warnings
	}
	advertised, err := url.Parse(cmp.Or(c.Client.Advertise, "https://"+c.Client.Listen))
	if err != nil {
		return warnings
	}
	// This is not an error, because a proxy with its own certificate may serve the advertised URL.
	if store, _, err := c.TLS.Open(); err == nil && !store.CoversHost(advertised.Hostname()) {
		warnings = append(warnings, fmt.Sprintf(
			"the TLS certificate is not valid for the advertised host %s, so clients that connect to it directly will reject it",
			advertised.Hostname()))
	}
	return warnings
}
