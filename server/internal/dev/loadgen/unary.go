package loadgen

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

// Values of Config.Protocol.
const (
	ProtocolJSON    = "json"    // Connect with JSON
	ProtocolConnect = "connect" // Connect with protobuf
	ProtocolGRPC    = "grpc"
)

// UnaryReport holds the results of the Unary scenario.
type UnaryReport struct {
	Protocol  string  `json:"protocol"`
	HTTP      int     `json:"http"`
	PerSecond float64 `json:"calls_per_second"`
}

// httpVersion returns c.HTTP, which defaults to 2 for gRPC and 1 otherwise.
func (c Config) httpVersion() int {
	if c.HTTP != 0 {
		return c.HTTP
	}
	if c.Protocol == ProtocolGRPC {
		return 2
	}
	return 1
}

// stubs holds the generated API clients for one node.
type stubs struct {
	locks    holdfastv1connect.LockServiceClient
	sessions holdfastv1connect.SessionServiceClient
}

// tokenClient is a connect.HTTPClient that adds the bearer token, if any. It follows no redirects.
type tokenClient struct {
	transport http.RoundTripper
	token     credentials.TokenSource
}

func (c tokenClient) Do(req *http.Request) (*http.Response, error) {
	if c.token != nil {
		token, err := c.token.Token(req.Context())
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return c.transport.RoundTrip(req)
}

func newStubs(c Config, rt http.RoundTripper, endpoint string) stubs {
	h := tokenClient{transport: rt, token: c.Token}
	opts := []connect.ClientOption{connect.WithAcceptCompression("gzip", nil, nil)}
	switch c.Protocol {
	case ProtocolJSON:
		opts = append(opts, connect.WithProtoJSON())
	case ProtocolGRPC:
		opts = append(opts, connect.WithGRPC())
	}
	endpoint = strings.TrimRight(endpoint, "/")
	return stubs{holdfastv1connect.NewLockServiceClient(h, endpoint, opts...),
		holdfastv1connect.NewSessionServiceClient(h, endpoint, opts...)}
}

// unarySession is a session managed without the SDK. It has one call in flight at a time, so each
// request can acknowledge all earlier ones.
type unarySession struct {
	stubs
	id      uint64
	request uint64
	name    string
}

// runUnary sends one RPC per operation, with one session per worker. Calls go directly to the
// leader unless c.NoFollowLeader is set.
func runUnary(ctx context.Context, c Config) (*Report, error) {
	if err := checkFileLimit(c, openFilesLimit()); err != nil {
		return nil, err
	}
	observer, err := c.Connect(holdfast.WithLeaderFollowing(!c.NoFollowLeader))
	if err != nil {
		return nil, err
	}
	clients := &clientSet{observer: observer}
	defer clients.close()
	rt := newTransport(c.httpVersion(), c)
	defer rt.CloseIdleConnections()
	leader, err := leaderURL(ctx, observer, c)
	if err != nil {
		return nil, err
	}
	if leader == "" || c.NoFollowLeader {
		leader = c.Endpoints[0] // any node forwards to the leader
	}
	violations := &violationLog{}
	c.Clients, c.Outstanding = c.Clients*c.Outstanding, 1
	keys := newKeyspace(c, violations)
	all := make([]*unarySession, c.Clients)
	start := time.Now()
	err = forEach(ctx, len(all), sessionConcurrency, func(ctx context.Context, i int) error {
		all[i] = &unarySession{stubs: newStubs(c, rt, leader), name: keys.workerLock(i, 0)}
		return all[i].open(ctx, c)
	})
	defer closeUnary(all)
	if err != nil {
		return nil, err
	}
	c.notifyReady(Ready{Event: "open", Sessions: c.Clients, OpenSeconds: round3(time.Since(start).Seconds())})
	r := newRunner(ctx, c, violations, func(client, _ int) *worker {
		s := all[client]
		return &worker{client: client, checker: keys.newChecker(s.name), acquire: s.acquire}
	}).run(ctx)
	r.Depth = c.Depth
	r.Unary = &UnaryReport{Protocol: c.Protocol, HTTP: c.httpVersion(), PerSecond: r.PerSecond}
	keys.checkLeaks(r, observer)
	r.setViolations(violations)
	return r, nil
}

// open opens a session whose TTL outlasts the run, so that it needs no keepalives.
func (s *unarySession) open(ctx context.Context, c Config) error {
	res, err := s.sessions.OpenSession(ctx, &v1.OpenSessionRequest{Namespace: c.Namespace,
		Ttl: durationpb.New(c.TTL + c.WarmUp + c.Duration + drainTimeout), Metadata: c.Metadata})
	if err != nil {
		return err
	}
	s.id = res.GetSessionId()
	return nil
}

func closeUnary(all []*unarySession) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = forEach(ctx, len(all), sessionConcurrency, func(ctx context.Context, i int) error {
		if all[i] != nil && all[i].id != 0 {
			_, _ = all[i].sessions.CloseSession(ctx, &v1.CloseSessionRequest{SessionId: all[i].id}) // on failure, the session expires
		}
		return nil
	})
}

func (s *unarySession) acquire(ctx context.Context) (handle, error) {
	s.request++
	res, err := s.locks.Acquire(ctx, &v1.AcquireRequest{Name: s.name, SessionId: s.id, RequestId: s.request, Acked: s.request - 1})
	if err != nil {
		return nil, unaryError{err}
	}
	if res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		return nil, unaryError{fmt.Errorf("%s: %s", s.name, res.GetOutcome())}
	}
	return &unaryGrant{s: s, id: res.GetGrant().GetId(), token: res.GetGrant().GetToken()}, nil
}

// unaryGrant is the handle of a lock acquired by a unarySession.
type unaryGrant struct {
	s     *unarySession
	id    int64
	token int64
}

func (g *unaryGrant) Token() int64 { return g.token }

// Check always returns nil, because the session outlives the run.
func (g *unaryGrant) Check() error { return nil }

func (g *unaryGrant) Release(ctx context.Context) error {
	g.s.request++
	_, err := g.s.locks.Release(ctx, &v1.ReleaseRequest{GrantId: g.id, SessionId: g.s.id, RequestId: g.s.request,
		Acked: g.s.request - 1})
	if err != nil {
		return unaryError{err}
	}
	return nil
}

// unaryError wraps an RPC error so that reasonOf can classify it.
type unaryError struct{ error }

func (e unaryError) Unwrap() error { return e.error }

// ReasonName returns the Holdfast error reason, or else the Connect code.
func (e unaryError) ReasonName() string {
	var ce *connect.Error
	if !errors.As(e.error, &ce) {
		return "OTHER"
	}
	for _, d := range ce.Details() {
		if v, err := d.Value(); err == nil {
			if detail, ok := v.(*v1.Error); ok {
				return strings.TrimPrefix(detail.GetReason().String(), "ERROR_REASON_")
			}
		}
	}
	return strings.ToUpper(ce.Code().String())
}
