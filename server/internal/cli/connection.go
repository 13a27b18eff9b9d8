package cli

import (
	"context"
	"net/url"
	"strings"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

// connConfig holds validated connection settings.
type connConfig struct {
	endpoints []string // base URLs
	tls       *credentials.TLSFiles
	token     credentials.TokenSource // nil if there is none
}

// connConfig validates --endpoints and loads the credentials.
func (a *app) connConfig() (conn connConfig, err error) {
	if conn.endpoints, err = baseURLs(a.endpoints); err != nil {
		return conn, err
	}
	if conn.tls, err = a.tls.load(conn.endpoints); err != nil {
		return conn, err
	}
	if err := credentials.ValidateTrustedHosts(a.auth.trustedHosts); err != nil {
		return conn, usageError("", "--trusted-hosts: %v", err)
	}
	conn.token, err = a.auth.load(conn.endpoints, a.stderr)
	return conn, err
}

// baseURLs validates endpoints. As in the SDKs, host:port is short for http://host:port.
func baseURLs(endpoints []string) ([]string, error) {
	if len(endpoints) == 0 {
		return nil, usageError("for example --endpoints "+defaultEndpoint, "no endpoints specified")
	}
	urls := make([]string, len(endpoints))
	for i, e := range endpoints {
		urls[i] = e
		if !strings.Contains(e, "://") {
			urls[i] = "http://" + e
		}
		u, err := url.Parse(urls[i])
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, usageError("endpoints are base URLs, for example "+defaultEndpoint,
				"invalid endpoint %q", e)
		}
	}
	return urls, nil
}

// connectionOptions translates the global flags for the SDK.
func (a *app) connectionOptions(conn connConfig) []holdfast.Option {
	opts := []holdfast.Option{
		holdfast.Endpoints(conn.endpoints...), holdfast.WithTLSFiles(a.tls.caFile, a.tls.certFile, a.tls.keyFile),
		holdfast.WithAuthTokenSource(conn.token), holdfast.WithTrustedHosts(a.auth.trustedHosts...),
		holdfast.WithCallTimeout(a.timeout),
	}
	if a.auth.insecure {
		opts = append(opts, holdfast.WithInsecureAuth())
	}
	if a.namespace != "" {
		opts = append(opts, holdfast.WithNamespace(a.namespace))
	}
	return opts
}

// connectSDK creates an SDK client for the commands that need a session: `lock` and `bench`. opts
// come last, so that a caller with its own transport can clear the TLS files.
func (a *app) connectSDK(ctx context.Context, conn connConfig, opts ...holdfast.Option) (*holdfast.Client, error) {
	return holdfast.New(ctx, append(a.connectionOptions(conn), opts...)...)
}

// client returns the client for individual RPCs, creating it on first use. Reusing it preserves what
// earlier calls have learned about the endpoints.
func (a *app) client() (*holdfast.RPCClient, error) {
	a.rpcMu.Lock()
	defer a.rpcMu.Unlock()
	if a.rpc != nil {
		return a.rpc, nil
	}
	conn, err := a.connConfig()
	if err != nil {
		return nil, err
	}
	a.rpc, err = holdfast.NewRPCClient(a.connectionOptions(conn)...)
	return a.rpc, err
}

// nodes returns the endpoints of the current cluster: those of --endpoints, unless a call was redirected.
func (a *app) nodes() ([]*nodeClient, error) {
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	var nodes []*nodeClient
	for _, n := range c.Nodes() {
		nodes = append(nodes, &nodeClient{n})
	}
	return nodes, nil
}

// certificateRequested reports whether a server has asked for a client certificate.
func (a *app) certificateRequested() bool {
	a.rpcMu.Lock()
	defer a.rpcMu.Unlock()
	return a.rpc != nil && a.rpc.CertificateRequested()
}

// close closes the connections and stops --auth-token-command.
func (a *app) close() {
	a.auth.close()
	a.rpcMu.Lock()
	defer a.rpcMu.Unlock()
	if a.rpc != nil {
		a.rpc.Close()
	}
}
