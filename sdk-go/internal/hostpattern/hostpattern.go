// Package hostpattern matches URLs against trusted hosts, which have the form HOST, HOST:PORT or *.DOMAIN (HF-11.32).
package hostpattern

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"
)

// syntax captures the host and the optional port of a trusted host.
var syntax = regexp.MustCompile(`^((?:\*\.)?[a-z0-9_-]+(?:\.[a-z0-9_-]+)*|\[[0-9a-f:]+\])(?::([1-9][0-9]{0,4}))?$`)

// Valid reports whether pattern is well formed.
func Valid(pattern string) bool { return syntax.MatchString(strings.ToLower(pattern)) }

// Match reports whether pattern is valid and covers the host and port of u.
func Match(pattern string, u *url.URL) bool {
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	want := syntax.FindStringSubmatch(strings.ToLower(pattern))
	if want == nil || want[2] != "" && want[2] != port {
		return false
	}
	host := strings.ToLower(u.Hostname())
	if domain, ok := strings.CutPrefix(want[1], "*"); ok {
		return strings.HasSuffix(host, domain) && !strings.Contains(host, ":") // an IPv6 zone can end in anything
	}
	return host == strings.Trim(want[1], "[]")
}
