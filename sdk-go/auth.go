package holdfast

import (
	"context"
	"os"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

type authConfig struct {
	// newToken returns the token source, which may be nil. ctx ends when the client is closed.
	newToken func(ctx context.Context) (credentials.TokenSource, error)
	tlsFiles *tlsPaths
	insecure bool

	trustedHosts []string
}

type tlsPaths struct{ ca, cert, key string }

// WithAuthToken authenticates with a fixed API token or JWT (HF-11.14). The last of the
// WithAuthToken options applies. Without any, the client uses HOLDFAST_AUTH_TOKEN or
// HOLDFAST_AUTH_TOKEN_FILE. An empty token sends none and ignores these variables.
//
// New returns [ErrInvalidArgument] if the token is malformed, or if an endpoint neither uses https
// nor is a loopback address; see [WithInsecureAuth].
func WithAuthToken(token string) Option {
	if token == "" {
		return WithAuthTokenSource(nil)
	}
	return withToken(func(context.Context) (credentials.TokenSource, error) { return credentials.Static(token) })
}

// WithAuthTokenFile is like [WithAuthToken] for a file that may be replaced at any time, such as a
// Kubernetes projected token. Changes take effect within a second. The file must contain a token when
// New is called; if it is later missing or empty, the last token stays in use.
func WithAuthTokenFile(path string) Option {
	return withToken(func(context.Context) (credentials.TokenSource, error) { return credentials.File(path) })
}

// WithAuthTokenFunc is like [WithAuthToken] for a token that fn obtains. The client caches it, and
// calls fn again in the background after half of its lifetime (1 minute without an expiry). A slow or
// failing fn delays nothing while the cached token is valid. Without a valid token, calls wait up to
// 5s for fn and then return [ErrUnauthenticated].
func WithAuthTokenFunc(fn credentials.TokenFunc) Option {
	return withToken(func(ctx context.Context) (credentials.TokenSource, error) { return credentials.Callback(ctx, fn), nil })
}

// WithAuthTokenSource is like [WithAuthToken] for a source that is shared with other clients. If
// source is nil, the client sends no token.
func WithAuthTokenSource(source credentials.TokenSource) Option {
	return withToken(func(context.Context) (credentials.TokenSource, error) { return source, nil })
}

func withToken(newToken func(context.Context) (credentials.TokenSource, error)) Option {
	return func(c *config) { c.auth.newToken = newToken }
}

// WithInsecureAuth allows sending the token to http endpoints on other machines. Use it only if
// something else, such as a service mesh, encrypts the traffic.
func WithInsecureAuth() Option { return func(c *config) { c.auth.insecure = true } }

// WithTrustedHosts limits where the client follows its namespace to another cluster (HF-11.32). An
// entry is a host or "*.domain", with an optional port. The default is HOLDFAST_TRUSTED_HOSTS.
//
// Without entries, a client that has a token, a certificate or [WithTransport] trusts the hosts of its
// endpoints and, unless it has WithTransport, those that its own CA bundle verifies. Other clients
// trust any host. A redirect elsewhere, or from https to http, fails with [ErrRedirectRefused].
func WithTrustedHosts(hosts ...string) Option {
	return func(c *config) { c.auth.trustedHosts = append(c.auth.trustedHosts, hosts...) }
}

// WithTLSFiles configures TLS from PEM files: a CA bundle (default: system roots), a client
// certificate (default: none) and its private key (default: in certFile). When the files change, the
// client reconnects and keeps its locks (HF-11.15). Every endpoint must start with "https://".
//
// It cannot be combined with [WithTLS] or [WithTransport]. Without any of the three, the client uses
// HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY.
func WithTLSFiles(caFile, certFile, keyFile string) Option {
	return func(c *config) { c.auth.tlsFiles = &tlsPaths{caFile, certFile, keyFile} }
}

func (c *config) loadToken(ctx context.Context) (source credentials.TokenSource, err error) {
	if c.auth.newToken != nil {
		source, err = c.auth.newToken(ctx)
	} else {
		source, err = credentials.FromEnv()
	}
	if err != nil {
		return nil, &Error{Reason: ErrInvalidArgument, Field: "auth token", Message: "auth token", cause: err}
	}
	return source, nil
}

// loadTLSFiles returns nil if no files are configured.
func (c *config) loadTLSFiles() (*credentials.TLSFiles, error) {
	paths, custom := c.auth.tlsFiles, c.tls != nil || c.newTransport != nil
	if paths == nil && !custom && !transport.LocalPlaintext(c.endpoints) {
		paths = &tlsPaths{os.Getenv(credentials.EnvCAFile), os.Getenv(credentials.EnvCertFile), os.Getenv(credentials.EnvKeyFile)}
	}
	if paths == nil || *paths == (tlsPaths{}) {
		return nil, nil
	}
	if custom {
		return nil, &Error{Reason: ErrInvalidArgument, Field: "tls",
			Message: "tls: WithTLSFiles cannot be combined with WithTLS or WithTransport"}
	}
	files, err := credentials.LoadTLSFiles(paths.ca, paths.cert, paths.key)
	if err != nil {
		return nil, &Error{Reason: ErrInvalidArgument, Field: "tls", Message: "tls", cause: err}
	}
	return files, nil
}

// openTransport loads the credentials and creates the transport. ctx ends when the client is closed.
func (c *config) openTransport(ctx context.Context, onEpoch func(*v1.ClusterRef), generic *transport.Generic) (*transport.Transport, error) {
	token, err := c.loadToken(ctx)
	if err != nil {
		return nil, err
	}
	files, err := c.loadTLSFiles()
	if err != nil {
		return nil, err
	}
	hosts := c.auth.trustedHosts
	if len(hosts) == 0 {
		hosts = credentials.TrustedHostsFromEnv()
	}
	if err := credentials.ValidateTrustedHosts(hosts); err != nil {
		return nil, &Error{Reason: ErrInvalidArgument, Field: "trusted hosts", Message: "trusted hosts", cause: err}
	}
	t, err := transport.New(transport.Config{Endpoints: c.endpoints, FollowLeader: c.followLeader,
		Token: token, InsecureAuth: c.auth.insecure, TLS: c.tls, TLSFiles: files, TrustedHosts: hosts,
		NewRoundTripper: c.newTransport, Network: c.network, Dial: c.dial,
		Clock: c.clock, Logger: c.logger, OnEpoch: onEpoch, Generic: generic})
	return t, publicError(err)
}
