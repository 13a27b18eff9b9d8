package cmdutil

import (
	"context"
	"errors"
	"log/slog"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// Connection holds validated connection settings.
type Connection struct {
	Endpoints []string // base URLs
	TLS       *credentials.TLSFiles
	Token     credentials.TokenSource // nil if there is none
}

// Connection validates --endpoints and loads the credentials.
func (env *Env) Connection() (conn Connection, err error) {
	if conn, err = env.connectionWithoutToken(); err == nil {
		conn.Token, err = env.auth.load(conn.Endpoints, env.Stderr)
	}
	return conn, err
}

func (env *Env) connectionWithoutToken() (conn Connection, err error) {
	if conn.Endpoints, err = baseURLs(env.Endpoints); err != nil {
		return conn, err
	}
	if conn.TLS, err = env.tls.load(conn.Endpoints); err != nil {
		return conn, err
	}
	if err := credentials.ValidateTrustedHosts(env.auth.trustedHosts); err != nil {
		return conn, exit.Usagef("", "--trusted-hosts: %v", err)
	}
	return conn, nil
}

// baseURLs validates endpoints. It accepts the same ones as the SDKs (HF-11.34).
func baseURLs(endpoints []string) ([]string, error) {
	if len(endpoints) == 0 {
		return nil, exit.Usagef("for example --endpoints "+defaultEndpoint, "no endpoints specified")
	}
	urls := make([]string, len(endpoints))
	for i, e := range endpoints {
		var err error
		urls[i], err = holdfast.ParseEndpoint(e)
		if invalid, ok := errors.AsType[*holdfast.Error](err); ok {
			return nil, exit.Usagef("endpoints are base URLs, for example "+defaultEndpoint, "invalid %s", invalid.Message)
		}
	}
	return urls, nil
}

// connectionOptions translates the global flags for the SDK.
func (env *Env) connectionOptions(conn Connection) []holdfast.Option {
	opts := []holdfast.Option{
		holdfast.Endpoints(conn.Endpoints...), holdfast.WithTLSFiles(env.tls.caFile, env.tls.certFile, env.tls.keyFile),
		holdfast.WithAuthTokenSource(conn.Token), holdfast.WithTrustedHosts(env.auth.trustedHosts...),
		holdfast.WithCallTimeout(env.Timeout), holdfast.WithLogger(slog.New(slog.DiscardHandler)),
	}
	if env.auth.insecure {
		opts = append(opts, holdfast.WithInsecureAuth())
	}
	if env.Namespace != "" {
		opts = append(opts, holdfast.WithNamespace(env.Namespace))
	}
	return opts
}

// DelegatingOptions returns the connection settings for a command that makes calls with the tokens of others.
// They have no token or client certificate, even if the environment has one.
func (env *Env) DelegatingOptions() (opts []holdfast.Option, err error) {
	env.tls.certFile, env.tls.keyFile = "", ""
	conn, err := env.connectionWithoutToken()
	if err != nil {
		return nil, err
	}
	return env.connectionOptions(conn), nil
}

// ConnectSDK creates an SDK client for the commands that need a session: `lock` and `bench`. opts
// come last, so that a caller with its own transport can clear the TLS files.
func (env *Env) ConnectSDK(conn Connection, opts ...holdfast.Option) (*holdfast.Client, error) {
	return holdfast.New(append(env.connectionOptions(conn), opts...)...)
}

// client returns the client for individual RPCs, creating it on first use. Reusing it preserves what
// earlier calls have learned about the endpoints.
func (env *Env) client() (*holdfast.RPCClient, error) {
	env.rpcMu.Lock()
	defer env.rpcMu.Unlock()
	if env.rpc != nil {
		return env.rpc, nil
	}
	conn, err := env.Connection()
	if err != nil {
		return nil, err
	}
	env.rpc, err = holdfast.NewRPCClient(env.connectionOptions(conn)...)
	return env.rpc, err
}

// Nodes returns the endpoints of the current cluster: those of --endpoints, unless a call was redirected.
func (env *Env) Nodes() ([]*Node, error) {
	c, err := env.client()
	if err != nil {
		return nil, err
	}
	var nodes []*Node
	for _, n := range c.Nodes() {
		nodes = append(nodes, newNode(n))
	}
	return nodes, nil
}

// certificateRequested reports whether a server has asked for a client certificate.
func (env *Env) certificateRequested() bool {
	env.rpcMu.Lock()
	defer env.rpcMu.Unlock()
	return env.rpc != nil && env.rpc.CertificateRequested()
}

// Close closes the connections and stops --auth-token-command.
func (env *Env) Close() {
	env.auth.close()
	env.rpcMu.Lock()
	defer env.rpcMu.Unlock()
	if env.rpc != nil {
		env.rpc.Close()
	}
}

// ProbeTimeout bounds a check of one endpoint.
const ProbeTimeout = 2 * time.Second

// ClusterCheckGrace limits how long an unresponsive endpoint delays an acquire.
const ClusterCheckGrace = 250 * time.Millisecond

// CheckOneCluster returns an error if the configured endpoints belong to different clusters
// (HF-11.13). It ignores endpoints that do not respond within ProbeTimeout, or within grace of the
// first response. Later calls use only the latest epoch that it finds (HF-11.22).
func (env *Env) CheckOneCluster(ctx context.Context, grace time.Duration) error {
	c, err := env.client()
	if err != nil {
		return err
	}
	c.Nodes() // resolves the names, which must not use up the timeout
	ctx, cancel := context.WithTimeout(ctx, min(ProbeTimeout, env.Timeout))
	defer cancel()
	err = c.CheckCluster(ctx, grace)
	if forked, ok := errors.AsType[*holdfast.Error](err); ok {
		return exit.Errorf(exit.Failed, "each cluster grants the same locks independently; "+forked.Hint, "%s", output.Printable(forked.Message))
	}
	return err
}
