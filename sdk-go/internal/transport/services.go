package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

const maxResponseBytes = 64 << 20

var connectOptions = []connecthttp.Option{
	connecthttp.WithCodecs(protoCodec{connectproto.NewBinaryCodec()}),
	connecthttp.WithReadMaxBytes(maxResponseBytes),
	connecthttp.WithCompressors(), // none: messages are small
}

// Services provides the generated Connect clients for one connection pool. It is safe for concurrent use.
type Services struct {
	client    *http.Client
	rpc       *connect.Client
	tls       *tls.Config // the configuration when the pool was created
	transport *Transport
}

func (t *Transport) newServices(ep *Endpoint, kind PoolKind) *Services {
	s := &Services{tls: t.tlsConfig(), transport: t, client: &http.Client{
		Transport: t.newRoundTripper(ep, kind),
		// A redirect could lead the token to another host or to plaintext (HF-11.14).
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	s.rpc = connect.NewClient(connecthttp.NewTransport(s, ep.URL, connectOptions...))
	return s
}

// Transport returns the transport of the cluster that the clients call.
func (s *Services) Transport() *Transport { return s.transport }

// Lock returns the LockService client.
func (s *Services) Lock() holdfastv1connect.LockServiceClient {
	return holdfastv1connect.NewLockServiceClient(s.rpc)
}

// Session returns the SessionService client.
func (s *Services) Session() holdfastv1connect.SessionServiceClient {
	return holdfastv1connect.NewSessionServiceClient(s.rpc)
}

// Cluster returns the ClusterService client.
func (s *Services) Cluster() holdfastv1connect.ClusterServiceClient {
	return holdfastv1connect.NewClusterServiceClient(s.rpc)
}

// Admin returns the AdminService client.
func (s *Services) Admin() holdfastv1connect.AdminServiceClient {
	return holdfastv1connect.NewAdminServiceClient(s.rpc)
}

// probe reads a lock from the node's own state.
func (s *Services) probe(ctx context.Context, name string) (*v1.GetLockResponse, error) {
	return s.Lock().GetLock(ctx, &v1.GetLockRequest{Name: name, Stale: true})
}

func (s *Services) closeIdle() { s.client.CloseIdleConnections() }

// protoCodec is the binary protobuf codec. Unlike Connect's default, it reports a request that cannot
// be encoded, such as one with invalid UTF-8, as the caller's mistake. Connect's CodeInternal would
// be retried and counted against the endpoint.
type protoCodec struct{ connect.Codec }

func (c protoCodec) MarshalWrite(ctx context.Context, dst io.Writer, message any) error {
	if err := c.Codec.MarshalWrite(ctx, dst, message); err != nil {
		return &apierror.Error{Reason: apierror.InvalidArgument, NotSent: true,
			Message: fmt.Sprintf("cannot encode the request: %v", err)}
	}
	return nil
}

func (c protoCodec) UnmarshalRead(ctx context.Context, src io.Reader, message any) error {
	if err := c.Codec.UnmarshalRead(ctx, src, message); err != nil {
		return &apierror.Error{Reason: apierror.Internal, Message: "malformed response", Cause: err}
	}
	return nil
}
