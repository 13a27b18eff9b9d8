package authn

import (
	"errors"
	"fmt"
	"net"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

const maxProviderNameBytes = 63

// ProviderConfig describes a trusted issuer of JWTs (HF-14.6). A claim is selected by its name, or
// by a JSON Pointer if it is nested, as in /kubernetes.io/namespace.
type ProviderConfig struct {
	// Name is the PROVIDER in oidc:PROVIDER:SUBJECT and group:PROVIDER:GROUP. Required.
	Name string
	// Issuer must equal the iss claim. Required.
	Issuer string
	// Audience must be listed in the aud claim. Required.
	Audience string
	// SubjectClaim selects the caller's name (default: sub).
	SubjectClaim string
	// GroupsClaim selects the caller's groups (default: none).
	GroupsClaim string
	// RequiredClaims maps claims to a value that each must equal or, if it is a list, contain.
	RequiredClaims map[string]string
	// CAFile is the CA bundle used to verify the provider (default: system roots).
	CAFile string
	// BearerTokenFile contains a token to send with discovery and key requests.
	BearerTokenFile string
	// JWKSURL is the location of the provider's keys (default: found by discovery).
	JWKSURL string
	// JWKSFile contains the provider's keys. With it, the node never contacts the provider.
	JWKSFile string
}

func (c ProviderConfig) validate() error {
	switch {
	case !isSimpleName(c.Name) || len(c.Name) > maxProviderNameBytes:
		return fmt.Errorf("name must be 1 to %d letters, digits, '.', '_' or '-'", maxProviderNameBytes)
	case c.Issuer == "":
		return errors.New("issuer is required")
	case c.Audience == "":
		return errors.New("audience is required, so that tokens issued for other services are rejected")
	case c.JWKSFile != "" && (c.JWKSURL != "" || c.CAFile != "" || c.BearerTokenFile != ""):
		return errors.New("jwks_file cannot be combined with jwks_url, ca_file or bearer_token_file")
	case c.JWKSFile != "":
		return nil
	case c.JWKSURL != "":
		return checkProviderURL("jwks_url", c.JWKSURL)
	}
	return checkProviderURL("issuer", c.Issuer)
}

// checkProviderURL rejects URLs at which an attacker on the network could substitute keys.
func checkProviderURL(field, raw string) error {
	if u, err := parse.URL(raw); err == nil {
		loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
		if u.Scheme == "https" || loopback {
			return nil
		}
	}
	return fmt.Errorf("%s must be an https URL without credentials (http is allowed only on loopback)", field)
}
