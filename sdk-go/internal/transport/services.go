package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"sync"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

const maxResponseBytes = 64 << 20

var connectOptions = connect.WithClientOptions(
	connect.WithCodec(protoCodec{}),
	connect.WithReadMaxBytes(maxResponseBytes),
	connect.WithAcceptCompression("gzip", nil, nil), // disables gzip: messages are small
)

// Services provides the generated Connect clients for one connection pool. Each is created on first
// use, which keeps an idle session small. Services is safe for concurrent use.
type Services struct {
	client    *http.Client
	baseURL   string
	tls       *tls.Config // the configuration when the pool was created
	transport *Transport

	execute lazyClient[*connect.Client[v1.ExecuteRequest, v1.ExecuteResponse]]
	lock    lazyClient[holdfastv1connect.LockServiceClient]
	session lazyClient[holdfastv1connect.SessionServiceClient]
	cluster lazyClient[holdfastv1connect.ClusterServiceClient]
	admin   lazyClient[holdfastv1connect.AdminServiceClient]
}

func (t *Transport) newServices(ep *Endpoint, kind PoolKind) *Services {
	return &Services{baseURL: ep.URL, tls: t.tlsConfig(), transport: t, client: &http.Client{
		Transport: t.newRoundTripper(ep, kind),
		// A redirect could lead the token to another host or to plaintext (HF-11.14).
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Transport returns the transport of the cluster that the clients call.
func (s *Services) Transport() *Transport { return s.transport }

// Lock returns the LockService client.
func (s *Services) Lock() holdfastv1connect.LockServiceClient {
	return s.lock.get(s, holdfastv1connect.NewLockServiceClient)
}

// Execute sends a batch. Like probe, it does not create the clients of all other procedures of LockService, which
// would add a third to the memory of a session, and to the garbage collections of a process that has thousands.
func (s *Services) Execute(ctx context.Context, req *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	s.execute.once.Do(func() {
		s.execute.client = connect.NewClient[v1.ExecuteRequest, v1.ExecuteResponse](
			s, s.baseURL+holdfastv1connect.LockServiceExecuteProcedure, connectOptions)
	})
	return callUnary(ctx, s.execute.client, req)
}

// probe reads a lock from the node's own state. Probes are too rare to keep a client for them.
func (s *Services) probe(ctx context.Context, name string) (*v1.GetLockResponse, error) {
	client := connect.NewClient[v1.GetLockRequest, v1.GetLockResponse](
		s, s.baseURL+holdfastv1connect.LockServiceGetLockProcedure, connectOptions)
	return callUnary(ctx, client, &v1.GetLockRequest{Name: name, Stale: true})
}

func callUnary[Req, Res any](ctx context.Context, client *connect.Client[Req, Res], req *Req) (*Res, error) {
	resp, err := client.CallUnary(ctx, connect.NewRequest(req))
	if err != nil {
		return nil, err
	}
	return resp.Msg, nil
}

// Session returns the SessionService client.
func (s *Services) Session() holdfastv1connect.SessionServiceClient {
	return s.session.get(s, holdfastv1connect.NewSessionServiceClient)
}

// Cluster returns the ClusterService client.
func (s *Services) Cluster() holdfastv1connect.ClusterServiceClient {
	return s.cluster.get(s, holdfastv1connect.NewClusterServiceClient)
}

// Admin returns the AdminService client.
func (s *Services) Admin() holdfastv1connect.AdminServiceClient {
	return s.admin.get(s, holdfastv1connect.NewAdminServiceClient)
}

func (s *Services) closeIdle() { s.client.CloseIdleConnections() }

type lazyClient[T any] struct {
	once   sync.Once
	client T
}

func (l *lazyClient[T]) get(s *Services, newClient func(connect.HTTPClient, string, ...connect.ClientOption) T) T {
	l.once.Do(func() { l.client = newClient(s, s.baseURL, connectOptions) })
	return l.client
}

// protoCodec is the binary protobuf codec. Unlike Connect's default, it reports a request that cannot
// be encoded, such as one with invalid UTF-8, as the caller's mistake. Connect's CodeInternal would
// be retried and counted against the endpoint.
type protoCodec struct{}

func (protoCodec) Name() string { return "proto" }

func (c protoCodec) Marshal(message any) ([]byte, error) { return c.MarshalAppend(nil, message) }

func (protoCodec) MarshalAppend(dst []byte, message any) ([]byte, error) {
	data, err := proto.MarshalOptions{}.MarshalAppend(dst, message.(proto.Message))
	if err != nil {
		return nil, &apierror.Error{Reason: apierror.InvalidArgument, NotSent: true,
			Message: fmt.Sprintf("cannot encode the request: %v", err)}
	}
	return data, nil
}

// Unmarshal does not leave a failure to Connect, whose CodeInvalidArgument would mean that the request
// had no effect.
func (protoCodec) Unmarshal(data []byte, message any) error {
	if err := proto.Unmarshal(data, message.(proto.Message)); err != nil {
		return &apierror.Error{Reason: apierror.Internal, Message: "malformed response", Cause: err}
	}
	return nil
}
