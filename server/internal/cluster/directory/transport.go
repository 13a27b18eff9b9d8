package directory

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/proto"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1/directoryv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

const (
	// callTimeout bounds a call to one endpoint. It exceeds the 2 s for which a node waits for a leader.
	callTimeout      = 3 * time.Second
	maxResponseBytes = 8 << 20
)

// Credentials authenticate calls to other clusters. They are read on each use, so they can be rotated
// without a restart.
type Credentials interface {
	// Token returns the bearer token for a call, or "".
	Token() (string, error)
	// TLSConfig returns a new configuration, for one connection.
	TLSConfig() (*tls.Config, error)
}

// HTTPTransport calls the client ports of other clusters. It uses only the given endpoints, and follows
// neither leader hints nor HTTP redirects. It is safe for concurrent use.
type HTTPTransport struct {
	credentials Credentials
	pool        *http.Transport
	next        sync.Map // first endpoint of a cluster to the index of the endpoint to try next
}

// NewHTTPTransport returns a transport that connects with dial. The caller must close it.
func NewHTTPTransport(credentials Credentials, dial func(ctx context.Context, network, addr string) (net.Conn, error)) *HTTPTransport {
	return &HTTPTransport{credentials: credentials, pool: &http.Transport{
		IdleConnTimeout: time.Minute,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			return dial(ctx, network, addr)
		},
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			config, err := credentials.TLSConfig()
			if err != nil {
				return nil, err
			}
			config.ServerName, _, _ = net.SplitHostPort(addr) // the pool always adds a port
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			raw, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			conn := tls.Client(raw, config)
			if err := conn.HandshakeContext(ctx); err != nil {
				_ = raw.Close()
				return nil, err
			}
			return conn, nil
		},
	}}
}

// Close closes the idle connections.
func (t *HTTPTransport) Close() { t.pool.CloseIdleConnections() }

// Do implements connecthttp.HTTPClient.
func (t *HTTPTransport) Do(r *http.Request) (*http.Response, error) {
	token, err := t.credentials.Token()
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return t.pool.RoundTrip(r)
}

// Call implements Transport. It continues after a refusal, because the endpoint may belong to an earlier
// incarnation, but reports a refusal in preference to other errors.
func (t *HTTPTransport) Call(ctx context.Context, endpoints []string, req proto.Message) (proto.Message, error) {
	if len(endpoints) == 0 {
		return nil, errors.New("no endpoints are configured")
	}
	stored, _ := t.next.Load(endpoints[0])
	start, _ := stored.(int)
	var failure error
	for i := range endpoints {
		index := (start + i) % len(endpoints)
		resp, err := t.callEndpoint(ctx, endpoints[index], req)
		if err == nil {
			t.next.Store(endpoints[0], index)
			return resp, nil
		}
		t.next.Store(endpoints[0], index+1) // A caller with a short deadline must not retry the same endpoint forever.
		if isRefusal(err) {
			failure = apierror.Wrap(apierror.Detail(err))
		} else if failure == nil {
			failure = fmt.Errorf("%s: %w", endpoints[index], err)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return nil, failure
}

func (t *HTTPTransport) callEndpoint(ctx context.Context, endpoint string, req proto.Message) (proto.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	client := directoryv1connect.NewDirectoryServiceClient(rpcclient.New(t, endpoint, connecthttp.WithReadMaxBytes(maxResponseBytes)))
	switch req := req.(type) {
	case *dirv1.IdentifyRequest:
		return client.Identify(ctx, req)
	case *dirv1.CheckMembershipRequest:
		return client.CheckMembership(ctx, req)
	case *dirv1.InspectRequest:
		return client.Inspect(ctx, req)
	case *dirv1.ApplyRequest:
		return client.Apply(ctx, req)
	}
	return nil, fmt.Errorf("unsupported request %T", req)
}
