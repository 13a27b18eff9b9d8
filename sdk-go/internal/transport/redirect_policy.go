package transport

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/hostpattern"
)

// RedirectPolicy decides which endpoints of another cluster a client may use (HF-11.32).
type RedirectPolicy struct {
	Endpoints    []string // the configured base URLs
	TrustedHosts []string
	TLS          *tls.Config // nil for the defaults
	Token        bool        // the client sends a bearer token
	InsecureAuth bool        // the token may be sent in plaintext
	CustomHTTP   bool        // the application's transport replaces TLS, and may add credentials
}

// Check returns why the base URL target must not be used, or nil. fromTLS is true if the cluster that
// named it is reached over https.
func (p RedirectPolicy) Check(target string, fromTLS bool) error {
	u, err := url.Parse(target)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" ||
		u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return fmt.Errorf("%q is not a base URL", target)
	case fromTLS && u.Scheme != "https":
		return fmt.Errorf("%s does not use TLS", target)
	case p.Token && !p.InsecureAuth && !credentials.Confidential(target):
		return fmt.Errorf("%s would receive the auth token in plaintext", target)
	case !p.trusts(u):
		return fmt.Errorf("%s is not a trusted host", target)
	}
	return nil
}

func (p RedirectPolicy) trusts(u *url.URL) bool {
	if len(p.TrustedHosts) > 0 {
		return slices.ContainsFunc(p.TrustedHosts, func(pattern string) bool { return hostpattern.Match(pattern, u) })
	}
	config := cmp.Or(p.TLS, &tls.Config{})
	anonymous := !p.Token && len(config.Certificates) == 0 && config.GetClientCertificate == nil
	ownCA := u.Scheme == "https" && config.RootCAs != nil && !config.InsecureSkipVerify
	return !p.CustomHTTP && (anonymous || ownCA) || slices.ContainsFunc(p.Endpoints, func(endpoint string) bool {
		configured, err := url.Parse(endpoint)
		return err == nil && strings.EqualFold(configured.Hostname(), u.Hostname())
	})
}
