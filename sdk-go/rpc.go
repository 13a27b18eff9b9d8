package holdfast

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// RPCClient sends any RPC of the generated API, in package holdfastv1connect, through the SDK's
// transport; see [Call]. It has no session. Use [Client] to hold locks.
//
// An RPCClient is safe for concurrent use.
type RPCClient struct {
	router  *transport.Router
	generic transport.Generic
	cancel  context.CancelFunc
}

// NewRPCClient returns a client without connecting. It uses the options for endpoints, credentials,
// TLS, trusted hosts, leader following and the HTTP transport, and ignores the others. It returns
// [ErrInvalidArgument] if an option is invalid.
func NewRPCClient(opts ...Option) (*RPCClient, error) {
	cfg := config{followLeader: true, clock: clock.System}
	for _, opt := range opts {
		opt(&cfg)
	}
	cfg.logger = cmp.Or(cfg.logger, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	c := &RPCClient{cancel: cancel}
	t, err := cfg.openTransport(ctx, nil, &c.generic)
	if err != nil {
		cancel()
		return nil, err
	}
	c.router = transport.NewRouter(t, "")
	return c, nil
}

// Close closes all connections. The client and its nodes must not be used afterwards.
func (c *RPCClient) Close() {
	c.cancel()
	c.router.Close()
}

// At returns a client for another cluster of a sharded deployment, given the ID and the endpoints that
// GetDirectory reports. It returns [ErrRedirectRefused] if c would not follow a redirect there (HF-11.32).
// The new client follows no redirects, and is closed together with c.
func (c *RPCClient) At(clusterID string, endpoints []string) (*RPCClient, error) {
	router, err := c.router.At(clusterID, endpoints)
	if err != nil {
		return nil, publicError(err)
	}
	return &RPCClient{router: router, cancel: func() {}}, nil
}

// Nodes returns the endpoints of the cluster that the next call goes to. These are the configured
// ones until a call is redirected. A DNS name has a node for each address, all with the same URL (HF-11.39),
// and the first call waits up to a second for them.
func (c *RPCClient) Nodes() []Node {
	var nodes []Node
	for _, n := range c.router.Current().Nodes() {
		nodes = append(nodes, Node{n})
	}
	return nodes
}

// CertificateRequested reports whether any server has asked for a client certificate. This helps to
// explain a failure, because a rejected certificate can look like any broken connection.
func (c *RPCClient) CertificateRequested() bool { return c.generic.CertificateRequested.Load() }

// ParseEndpoint returns the base URL of an endpoint of the form [http[s]://]HOST[:PORT][/PREFIX]. It
// returns [ErrInvalidArgument] for anything else (HF-11.34).
func ParseEndpoint(endpoint string) (string, error) {
	baseURL, err := transport.ParseEndpoint(endpoint)
	return baseURL, publicError(err)
}

// Node is the connection to one endpoint. It is safe for concurrent use.
type Node struct{ node transport.Node }

// Client returns the argument for the constructor of a generated client, such as
// holdfastv1connect.NewAuthServiceClient. Its calls go through [Node.Do], and accept responses of any size.
func (n Node) Client() *connect.Client {
	return connect.NewClient(connecthttp.NewTransport(n, n.URL(), connecthttp.WithReadMaxBytes(0)))
}

// URL returns the base URL of the endpoint.
func (n Node) URL() string { return n.node.URL() }

// Do implements connect.HTTPClient. It sends the request once over HTTP/1.1, with the client's
// credentials. The request's URL must start with that of the node.
func (n Node) Do(req *http.Request) (*http.Response, error) { return n.node.Do(req) }

// CallOptions controls [Call].
type CallOptions struct {
	// Idempotent allows repeating an attempt whose outcome is unknown. By default, Call repeats only
	// attempts that certainly had no effect.
	Idempotent bool
	// Only, if not nil, sends every attempt to this node, whatever its cluster and epoch.
	Only *Node
	// KeepTrying, if not nil, is called before each pause between attempts, with the error that Call
	// would return at that point. If it returns false, Call gives up.
	KeepTrying func(error) bool
}

// Call runs rpc, which must send one request to the given node, until it succeeds or ctx is done. There
// is no default timeout.
//
// Call tries each endpoint in turn, and pauses for 200ms when all have failed, or for as long as the server
// asks (HF-11.18) or the retry budget requires (HF-11.35). It abandons a node that stops responding
// (HF-11.7), refreshes a rejected credential (HF-11.16), and follows redirects to other clusters
// (HF-11.30). It also follows leader hints, but with a token only to configured endpoints (HF-14.9).
//
// For a server stream, rpc should receive until the stream ends and return the last message along with
// any error. It is then responsible for resuming at the right position when it is called again.
//
// Errors of rpc, usually wrapping a *connect.Error, are returned unchanged. After a timeout, Call returns
// the failure that best explains it, and after a cancellation context.Canceled. Failures in the client
// itself, such as [ErrRedirectRefused], are of type [*Error].
//
// Once an attempt may have changed state, a call that fails as unavailable, throttled or out of time
// returns a *connect.Error with the reason OUTCOME_UNKNOWN, whatever later attempts returned.
func Call[T any](ctx context.Context, c *RPCClient, opts CallOptions, rpc func(context.Context, Node) (T, error)) (T, error) {
	options := transport.InvokeOptions{Idempotent: opts.Idempotent}
	if opts.Only != nil {
		options.Only = &opts.Only.node
	}
	if opts.KeepTrying != nil {
		options.KeepTrying = func(err error) bool { return opts.KeepTrying(publicError(err)) }
	}
	resp, err := transport.Invoke(ctx, c.router, options, func(ctx context.Context, n transport.Node) (T, error) {
		return rpc(ctx, Node{n})
	})
	return resp, publicError(err)
}

// MayHaveExecuted takes the context that [Call] passed to its function, and reports whether an earlier
// attempt may have changed state. That is the case if it failed with OUTCOME_UNKNOWN, or timed out or
// lost its connection after it could have been sent (HF-11.7).
func MayHaveExecuted(ctx context.Context) bool { return transport.MayHaveExecuted(ctx) }
