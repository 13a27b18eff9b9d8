// Package credentials loads and refreshes the bearer tokens and TLS files of a Holdfast client
// (HF-11.14, HF-11.15). Most programs need only the options of package holdfast. This package is for
// those that also call the API directly, such as the CLI.
package credentials

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"strings"
)

// Environment variables that provide default credentials.
const (
	EnvToken     = "HOLDFAST_AUTH_TOKEN"
	EnvTokenFile = "HOLDFAST_AUTH_TOKEN_FILE"
	EnvCAFile    = "HOLDFAST_CACERT"
	EnvCertFile  = "HOLDFAST_CERT"
	EnvKeyFile   = "HOLDFAST_KEY"
)

const maxTokenBytes = 16 << 10

// TokenSource provides the value of the header "Authorization: Bearer". It is safe for concurrent
// use. Neither its errors nor its printed form contain the token.
type TokenSource interface {
	// Token returns the token to send. It blocks only if no unexpired token is cached.
	Token(ctx context.Context) (string, error)
	// Refresh is called after the server has rejected a token. It returns the newest token, which
	// is worth a retry if it differs from the rejected one.
	Refresh(ctx context.Context, rejected string) (string, error)
}

// MayBlock reports whether calls to source need a timeout. It is false for the sources that Static and File
// return, which ignore their context.
func MayBlock(source TokenSource) bool {
	switch source.(type) {
	case staticToken, fileToken:
		return false
	}
	return true
}

// Static returns a source of a fixed token. It returns an error if the token is malformed.
func Static(token string) (TokenSource, error) {
	token, err := parseToken(token)
	if err != nil {
		return nil, err
	}
	return staticToken(func() string { return token }), nil
}

// staticToken is a function so that printing it, or a struct that contains it, reveals nothing.
type staticToken func() string

func (s staticToken) Token(context.Context) (string, error)           { return s(), nil }
func (s staticToken) Refresh(context.Context, string) (string, error) { return s(), nil }

// File returns a source that reads the token from a file, again at most once a second and after each
// rejection. The file must contain a token now. If it is later missing, empty or malformed, the last
// token stays in use.
func File(path string) (TokenSource, error) {
	files, err := watchFiles([]string{path}, func(contents [][]byte) (string, error) {
		token, err := parseToken(string(contents[0]))
		if err != nil {
			return "", fmt.Errorf("%s: %w", path, err)
		}
		return token, nil
	})
	if err != nil {
		return nil, err
	}
	return fileToken(files.get), nil
}

type fileToken func(force bool) string

func (f fileToken) Token(context.Context) (string, error)           { return f(false), nil }
func (f fileToken) Refresh(context.Context, string) (string, error) { return f(true), nil }

// FromEnv returns the source that HOLDFAST_AUTH_TOKEN or HOLDFAST_AUTH_TOKEN_FILE specifies, or nil if
// both are empty. It is an error to set both.
func FromEnv() (TokenSource, error) {
	name, newSource := EnvToken, Static
	switch token, path := os.Getenv(EnvToken), os.Getenv(EnvTokenFile); {
	case token == "" && path == "":
		return nil, nil
	case token != "" && path != "":
		return nil, fmt.Errorf("set only one of %s and %s", EnvToken, EnvTokenFile)
	case path != "":
		name, newSource = EnvTokenFile, File
	}
	source, err := newSource(os.Getenv(name))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return source, nil
}

// parseToken trims surrounding white space and checks that the rest can be sent in a header.
func parseToken(text string) (string, error) {
	token := strings.Trim(text, " \t\r\n")
	if token == "" || len(token) > maxTokenBytes || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", errors.New(`a token must be 1 to 16384 printable ASCII characters, without spaces or a "Bearer" prefix`)
	}
	return token, nil
}

// Confidential reports whether a token sent to baseURL is hidden from the network, because the URL
// uses https or its host is "localhost" or a loopback address.
func Confidential(baseURL string) bool {
	u, err := url.Parse(baseURL)
	if err != nil {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || strings.EqualFold(u.Hostname(), "localhost") || ip.IsLoopback() && !ip.Is4In6()
}
