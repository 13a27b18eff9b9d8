package crash

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// attemptTimeout limits one attempt, in addition to its wait limit.
const attemptTimeout = 3 * time.Second

// endpoint holds the RPC clients for one node.
type endpoint struct {
	locks    holdfastv1connect.LockServiceClient
	sessions holdfastv1connect.SessionServiceClient
	cluster  holdfastv1connect.ClusterServiceClient
}

func newEndpoints(urls []string) []*endpoint {
	client := &http.Client{Transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: time.Second}).DialContext,
		MaxIdleConnsPerHost: 64,
	}}
	all := make([]*endpoint, len(urls))
	for i, u := range urls {
		all[i] = &endpoint{
			locks:    holdfastv1connect.NewLockServiceClient(rpcclient.New(client, u)),
			sessions: holdfastv1connect.NewSessionServiceClient(rpcclient.New(client, u)),
			cluster:  holdfastv1connect.NewClusterServiceClient(rpcclient.New(client, u)),
		}
	}
	return all
}

// rawClient is a minimal client that does not use the SDK. It has one session and sends one request
// at a time, retrying with the same request ID. It is not safe for concurrent use.
type rawClient struct {
	endpoints []*endpoint
	current   int
	session   uint64
	request   uint64
	retries   int
}

// retry calls each node in turn until the call succeeds, fails permanently or ctx is done.
func retry[Res any](ctx context.Context, c *rawClient, wait time.Duration,
	do func(context.Context, *endpoint) (Res, error),
) (Res, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, wait+attemptTimeout)
		res, err := do(attempt, c.endpoints[c.current%len(c.endpoints)])
		cancel()
		if err == nil || ctx.Err() != nil || !isTransient(err) {
			return res, err
		}
		c.current++
		c.retries++
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func isTransient(err error) bool {
	switch reason(err) {
	case v1.ErrorReason_ERROR_REASON_NOT_LEADER, v1.ErrorReason_ERROR_REASON_NO_QUORUM,
		v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN, v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN,
		v1.ErrorReason_ERROR_REASON_RATE_LIMITED:
		return true
	case v1.ErrorReason_ERROR_REASON_UNSPECIFIED: // connection failure or timeout
		code := connect.CodeOf(err)
		return code == connect.CodeUnavailable || code == connect.CodeDeadlineExceeded ||
			code == connect.CodeCanceled || code == connect.CodeUnknown
	default:
		return false
	}
}

func reason(err error) v1.ErrorReason {
	var ce *connect.Error
	if errors.As(err, &ce) {
		for _, d := range ce.Details() {
			if v, err := connectproto.UnmarshalErrorDetail(d); err == nil {
				if e, ok := v.(*v1.Error); ok {
					return e.GetReason()
				}
			}
		}
	}
	return v1.ErrorReason_ERROR_REASON_UNSPECIFIED
}

func (c *rawClient) open(ctx context.Context, metadata string) error {
	request := &v1.OpenSessionRequest{Ttl: durationpb.New(sessionTTL), Metadata: metadata, Nonce: rand.Text()}
	res, err := retry(ctx, c, 0, func(ctx context.Context, e *endpoint) (*v1.OpenSessionResponse, error) {
		return e.sessions.OpenSession(ctx, request)
	})
	c.session = res.GetSessionId()
	return err
}

func (c *rawClient) close(ctx context.Context) error {
	_, err := retry(ctx, c, 0, func(ctx context.Context, e *endpoint) (*v1.CloseSessionResponse, error) {
		return e.sessions.CloseSession(ctx, &v1.CloseSessionRequest{SessionId: c.session})
	})
	if reason(err) == v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED {
		return nil // an earlier attempt closed it
	}
	return err
}

// nextID allocates a request ID and acknowledges all earlier requests.
func (c *rawClient) nextID() (id, acked uint64) {
	c.request++
	return c.request, c.request - 1
}

func (c *rawClient) acquire(ctx context.Context, names []string, mode v1.Mode, wait time.Duration,
) (*v1.AcquireResponse, error) {
	request := &v1.AcquireRequest{SessionId: c.session, Wait: durationpb.New(wait)}
	request.RequestId, request.Acked = c.nextID()
	for _, n := range names {
		request.Claims = append(request.Claims, &v1.Claim{Name: n, Mode: mode})
	}
	return retry(ctx, c, wait, func(ctx context.Context, e *endpoint) (*v1.AcquireResponse, error) {
		return e.locks.Acquire(ctx, request)
	})
}

func (c *rawClient) release(ctx context.Context, grant int64) (*v1.ReleaseResponse, error) {
	request := &v1.ReleaseRequest{SessionId: c.session, GrantId: grant}
	request.RequestId, request.Acked = c.nextID()
	return retry(ctx, c, 0, func(ctx context.Context, e *endpoint) (*v1.ReleaseResponse, error) {
		return e.locks.Release(ctx, request)
	})
}

func (c *rawClient) renew(ctx context.Context) error {
	_, err := retry(ctx, c, 0, func(ctx context.Context, e *endpoint) (*v1.RenewSessionResponse, error) {
		return e.sessions.RenewSession(ctx, &v1.RenewSessionRequest{SessionId: c.session})
	})
	return err
}

func (c *rawClient) get(ctx context.Context, name string) (*v1.Lock, error) {
	res, err := retry(ctx, c, 0, func(ctx context.Context, e *endpoint) (*v1.GetLockResponse, error) {
		return e.locks.GetLock(ctx, &v1.GetLockRequest{Name: name})
	})
	return res.GetLock(), err
}

// list returns all locks at or below prefix, using linearizable reads.
func (c *rawClient) list(ctx context.Context, prefix string) (map[string]*v1.Lock, error) {
	all := make(map[string]*v1.Lock)
	request := &v1.ListLocksRequest{Prefix: prefix, PageSize: 1000}
	for {
		res, err := retry(ctx, c, 0, func(ctx context.Context, e *endpoint) (*v1.ListLocksResponse, error) {
			return e.locks.ListLocks(ctx, request)
		})
		if err != nil {
			return nil, err
		}
		for _, l := range res.GetLocks() {
			all[l.GetName()] = l
		}
		request.PageToken = res.GetNextPageToken()
		if request.PageToken == "" {
			return all, nil
		}
	}
}

// checkHeld returns an error unless the grant holds l with the given token and a depth of 1.
func checkHeld(l *v1.Lock, grant, token int64) error {
	for _, h := range l.GetHolders() {
		if h.GetGrant().GetId() == grant {
			if h.GetGrant().GetToken() != token || h.GetGrant().GetDepth() != 1 {
				return fmt.Errorf("grant %d has token %d and depth %d, want %d and 1",
					grant, h.GetGrant().GetToken(), h.GetGrant().GetDepth(), token)
			}
			return nil
		}
	}
	return fmt.Errorf("grant %d is not among the %d holders of %s", grant, l.GetHoldersTotal(), l.GetName())
}
