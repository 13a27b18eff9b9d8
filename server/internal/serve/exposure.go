package serve

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/server/internal/config"
)

func (c Config) secured() bool { return c.TLS.Enabled() && c.Authenticate }

// runsInsecure reports whether Insecure has an effect.
func (c Config) runsInsecure() bool { return c.Insecure && !c.secured() }

// validateExposure keeps a node without TLS and authentication off the network (HF-13.2).
func (c Config) validateExposure() error {
	for _, host := range c.AllowHosts {
		if host != "*" && strings.ContainsAny(host, ":/*") {
			return config.Errorf("use a name without a port, such as locks.example.com, or * for all hosts",
				"--allow-host %q is not a host name", host)
		}
	}
	if c.secured() || c.Insecure {
		return nil
	}
	for _, address := range []string{c.ClientAddr, c.PeerAddr, c.AdminAddr, c.HealthAddr} {
		if address != "" && !isLoopback(address) {
			return config.Errorf("set --tls-dir and --admin-token-file (see docs/guides/security.md), "+
				"or pass --insecure to give full control to anyone who can reach the node",
				"refusing to listen on non-loopback address %s without TLS and authentication", address)
		}
	}
	return nil
}

// withHostCheck protects the listener at address from DNS rebinding (HF-13.3), in which a web page
// points its own host name at 127.0.0.1. IP addresses cannot be rebound, so they are always allowed.
//
// The names of a non-loopback listener are unknown, so it is checked only if AllowHosts is set.
func (c Config) withHostCheck(address string, next http.Handler) http.Handler {
	if c.Authenticate || slices.Contains(c.AllowHosts, "*") || !isLoopback(address) && len(c.AllowHosts) == 0 {
		return next
	}
	allowed := map[string]bool{"localhost": true, "": true} // HTTP/1.0 health checks send no Host
	for _, host := range c.AllowHosts {
		allowed[hostName(host)] = true
	}
	if advertised, err := url.Parse(c.AdvertiseClient); err == nil {
		allowed[hostName(advertised.Host)] = true
	}
	errorWriter := connecthttp.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if host := hostName(r.Host); !allowed[host] && !isIPAddress(host) {
			err := connect.Errorf(connect.CodePermissionDenied, "host %.64q is not allowed (hint: start the node with --allow-host)", host)
			_ = errorWriter.Write(w, r, err) // fails only if the client disconnected
			return
		}
		next.ServeHTTP(w, r)
	})
}

// hostName returns the canonical host of a Host header.
func hostName(header string) string {
	return strings.TrimSuffix(strings.ToLower((&url.URL{Host: header}).Hostname()), ".")
}

func isIPAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}
